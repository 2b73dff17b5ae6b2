package exporter

import (
	"fmt"
	"strconv"
	"strings"

	"muster/noded/telemetry"
)

// emitDCGM sends a GPU's readings with the names, units and labels of dcgm-exporter. As there, each
// job on a GPU gets its own copy of the series.
func emitDCGM(root emitter, host string, gpu *telemetry.GPU, assignments []telemetry.Assignment) {
	s := &gpu.Sample
	index := strconv.Itoa(gpu.Number)
	busID := ""
	if s.BusID != "" {
		busID = "0000" + strings.ToUpper(s.BusID) // NVML prints the domain with eight digits
	}
	// Dashboards for older releases of dcgm-exporter use Hostname.
	whole := root.with("gpu", index, "UUID", s.UUID, "pci_bus_id", busID, "device", "nvidia"+index,
		"modelName", s.Model, "hostname", host, "Hostname", host)
	if len(assignments) == 0 {
		emitDCGMSensors(whole, gpu)
	}
	if len(assignments) == 0 || assignments[0].IsSlice {
		emitDCGMUsage(whole, gpu) // it is not measured for each slice
	}
	for _, a := range assignments {
		e := whole.with("hpc_job", fmt.Sprint(a.Job))
		if a.IsSlice {
			e = e.with("GPU_I_ID", strconv.Itoa(a.Instance), "GPU_I_PROFILE", a.Profile)
		} else {
			emitDCGMUsage(e, gpu)
		}
		emitDCGMSensors(e, gpu)
	}
}

func emitDCGMUsage(e emitter, gpu *telemetry.GPU) {
	const mebibyte = 1 << 20
	s := &gpu.Sample
	e.gauge("DCGM_FI_DEV_GPU_UTIL", "GPU utilization (in %).", number(s.Utilization))
	e.gauge("DCGM_FI_DEV_MEM_COPY_UTIL", "Memory utilization (in %).", number(s.MemoryUtilization))
	e.gauge("DCGM_FI_PROF_SM_ACTIVE", "Ratio of cycles in which an SM has a warp assigned.", scaled(s.SMActivity, 1, 100))
	e.gauge("DCGM_FI_PROF_SM_OCCUPANCY", "Ratio of warps resident on an SM.", scaled(s.SMOccupancy, 1, 100))
	e.gauge("DCGM_FI_PROF_PIPE_TENSOR_ACTIVE", "Ratio of cycles in which a tensor pipe is active.", scaled(s.TensorActivity, 1, 100))
	e.gauge("DCGM_FI_PROF_PCIE_RX_BYTES", "Data received over PCIe (in bytes per second).", number(s.PCIeReceiveRate))
	e.gauge("DCGM_FI_PROF_PCIE_TX_BYTES", "Data sent over PCIe (in bytes per second).", number(s.PCIeSendRate))
	e.gauge("DCGM_FI_PROF_NVLINK_RX_BYTES", "Data received over NVLink (in bytes per second).", number(s.LinkReceiveRate))
	e.gauge("DCGM_FI_PROF_NVLINK_TX_BYTES", "Data sent over NVLink (in bytes per second).", number(s.LinkSendRate))
	if s.MemoryUsed == nil {
		return
	}
	e.gauge("DCGM_FI_DEV_FB_USED", "Framebuffer memory used (in MiB).", new(float64(*s.MemoryUsed/mebibyte)))
	if s.MemoryTotal != nil {
		free := *s.MemoryTotal - min(*s.MemoryUsed, *s.MemoryTotal)
		e.gauge("DCGM_FI_DEV_FB_FREE", "Framebuffer memory free (in MiB).", new(float64(free/mebibyte)))
	}
}

func emitDCGMSensors(e emitter, gpu *telemetry.GPU) {
	s := &gpu.Sample
	e.gauge("DCGM_FI_DEV_GPU_TEMP", "GPU temperature (in C).", number(s.Temperature))
	e.gauge("DCGM_FI_DEV_MEMORY_TEMP", "Memory temperature (in C).", number(s.MemoryTemperature))
	e.gauge("DCGM_FI_DEV_POWER_USAGE", "Power draw (in W).", scaled(s.Power, 1, 1e3))
	e.counter("DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION", "Total energy consumption (in mJ).", number(s.Energy))
	e.gauge("DCGM_FI_DEV_SM_CLOCK", "SM clock frequency (in MHz).", number(s.SMClock))
	e.gauge("DCGM_FI_DEV_MEM_CLOCK", "Memory clock frequency (in MHz).", number(s.MemoryClock))
	e.gauge("DCGM_FI_DEV_XID_ERRORS", "Value of the last XID error encountered.", lastXid(gpu))
	e.counter("DCGM_FI_DEV_PCIE_REPLAY_COUNTER", "Total number of PCIe retries.", number(s.PCIeReplays))
	e.counter("DCGM_FI_DEV_ECC_SBE_VOL_TOTAL", "Total number of single-bit volatile ECC errors.", number(s.ECCCorrected))
	e.counter("DCGM_FI_DEV_ECC_DBE_VOL_TOTAL", "Total number of double-bit volatile ECC errors.", number(s.ECCUncorrected))
	e.counter("DCGM_FI_DEV_CORRECTABLE_REMAPPED_ROWS", "Number of remapped rows for correctable errors.", number(s.RowsCorrectable))
	e.counter("DCGM_FI_DEV_UNCORRECTABLE_REMAPPED_ROWS", "Number of remapped rows for uncorrectable errors.", number(s.RowsUncorrectable))
	if hasRowRemapping(s) {
		e.gauge("DCGM_FI_DEV_ROW_REMAP_FAILURE", "Whether remapping of rows has failed.", flag(s.RemapFailed))
	}
}
