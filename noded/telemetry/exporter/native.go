package exporter

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"muster/api"
	"muster/gres"
	"muster/gres/gpumon"
	"muster/job"
	"muster/noded/data/cache"
	"muster/noded/telemetry"
)

func emitGPU(node emitter, gpu *telemetry.GPU, assignments []telemetry.Assignment) {
	s := &gpu.Sample
	e := node.with("gpu", strconv.Itoa(gpu.Number), "uuid", s.UUID)
	e.with("device", gpu.Name, "model", s.Model, "pci_bus_id", s.BusID, "gres", gpu.GRES).
		gauge("muster_gpu_info", "Identity of the GPU; always 1.", flag(true))
	e.gauge("muster_gpu_monitored", "Whether a monitor can read the GPU.", flag(s.Unmonitored == ""))
	if s.Unmonitored == "" || s.Lost != "" {
		e.gauge("muster_gpu_up", "Whether the GPU responds.", flag(s.Failure() == ""))
	}
	e.gauge("muster_gpu_last_xid", "Most recent Xid error since the GPU was reset or noded started; 0 if none.", lastXid(gpu))
	var jobs []job.ID
	for _, a := range assignments {
		if !slices.Contains(jobs, a.Job) { // a job can hold several slices
			jobs = append(jobs, a.Job)
			e.with("job_id", fmt.Sprint(a.Job)).gauge("muster_gpu_job_info", "A job that holds the GPU or a part of it; always 1.", flag(true))
		}
	}
	if s.Failure() != "" {
		return
	}
	e.gauge("muster_gpu_utilization_ratio", "Fraction of time during which a kernel was running.", scaled(s.Utilization, 1, 100))
	e.gauge("muster_gpu_memory_utilization_ratio", "Fraction of time during which memory was read or written.", scaled(s.MemoryUtilization, 1, 100))
	e.gauge("muster_gpu_sm_activity_ratio", "Fraction of the compute units that had work.", scaled(s.SMActivity, 1, 100))
	e.gauge("muster_gpu_sm_occupancy_ratio", "Resident warps, as a fraction of the most possible.", scaled(s.SMOccupancy, 1, 100))
	e.gauge("muster_gpu_tensor_activity_ratio", "Fraction of time during which the tensor cores worked.", scaled(s.TensorActivity, 1, 100))
	e.gauge("muster_gpu_memory_used_bytes", "GPU memory in use.", number(s.MemoryUsed))
	e.gauge("muster_gpu_memory_total_bytes", "GPU memory available to programs.", number(s.MemoryTotal))
	e.gauge("muster_gpu_temperature_celsius", "Temperature of the GPU.", number(s.Temperature))
	e.gauge("muster_gpu_memory_temperature_celsius", "Temperature of the GPU's memory.", number(s.MemoryTemperature))
	e.gauge("muster_gpu_slowdown_temperature_celsius", "Temperature at which the GPU reduces its clocks.", number(s.SlowdownTemperature))
	e.gauge("muster_gpu_power_watts", "Power draw.", scaled(s.Power, 1, 1e3))
	e.counter("muster_gpu_energy_joules_total", "Energy consumed.", scaled(s.Energy, 1, 1e3))
	e.gauge("muster_gpu_sm_clock_hertz", "Clock rate of the compute units.", scaled(s.SMClock, 1e6, 1))
	e.gauge("muster_gpu_memory_clock_hertz", "Clock rate of the memory.", scaled(s.MemoryClock, 1e6, 1))
	for _, reason := range gpumon.ThrottleReasons() {
		e.with("reason", string(reason)).gauge("muster_gpu_throttled", "Whether the clocks are reduced for this reason.", flag(slices.Contains(s.Throttle, reason)))
	}
	emitMemoryErrors(e, s)
	emitLinks(e, gpu)
}

func emitMemoryErrors(e emitter, s *gpumon.Sample) {
	for _, kind := range []struct {
		name         string
		errors, rows *uint64
	}{
		{"correctable", s.ECCCorrected, s.RowsCorrectable},
		{"uncorrectable", s.ECCUncorrected, s.RowsUncorrectable},
	} {
		typed := e.with("type", kind.name)
		typed.counter("muster_gpu_ecc_errors_total", "Memory errors since the GPU was reset.", number(kind.errors))
		typed.counter("muster_gpu_remapped_rows_total", "Memory rows that were remapped because of errors.", number(kind.rows))
	}
	if s.SRAMThresholdExceeded != nil {
		e.gauge("muster_gpu_sram_threshold_exceeded", "Whether the on-chip memory has had enough errors for a replacement.", flag(*s.SRAMThresholdExceeded))
	}
	if hasRowRemapping(s) {
		e.gauge("muster_gpu_row_remap_pending", "Whether a row remapping waits for a GPU reset.", flag(s.RemapPending))
		e.gauge("muster_gpu_row_remap_failed", "Whether a row remapping has failed.", flag(s.RemapFailed))
	}
}

func hasRowRemapping(s *gpumon.Sample) bool {
	return s.RowsUncorrectable != nil || s.RemapPending || s.RemapFailed
}

// lastXid returns nil for a device of another vendor than NVIDIA, which has no Xids.
func lastXid(gpu *telemetry.GPU) *float64 {
	if vendor := gpu.PCI.Vendor(); vendor != gres.NVIDIA && vendor != gres.OtherVendor {
		return nil
	}
	return new(float64(gpu.LastXid))
}

func emitLinks(e emitter, gpu *telemetry.GPU) {
	s := &gpu.Sample
	bus := cmp.Or(gpu.PCI, new(telemetry.PCIState))
	e.gauge("muster_gpu_pcie_lanes", "Current width of the PCIe link.", number(cmp.Or(s.PCIeWidth, bus.Width)))
	e.gauge("muster_gpu_pcie_max_lanes", "Largest possible width of the PCIe link.", number(cmp.Or(s.PCIeMaxWidth, bus.MaxWidth)))
	e.gauge("muster_gpu_pcie_generation", "Current generation of the PCIe link, which drops while the GPU is idle.", number(cmp.Or(s.PCIeGeneration, bus.Generation)))
	e.gauge("muster_gpu_pcie_max_generation", "Highest PCIe generation that both the GPU and its slot support.", number(cmp.Or(s.PCIeMaxGeneration, bus.MaxGeneration)))
	e.gauge("muster_gpu_pcie_receive_bytes_per_second", "Throughput to the GPU over PCIe.", number(s.PCIeReceiveRate))
	e.gauge("muster_gpu_pcie_transmit_bytes_per_second", "Throughput from the GPU over PCIe.", number(s.PCIeSendRate))
	e.gauge("muster_gpu_link_receive_bytes_per_second", "Throughput to the GPU on all links to other GPUs.", number(s.LinkReceiveRate))
	e.gauge("muster_gpu_link_transmit_bytes_per_second", "Throughput from the GPU on all links to other GPUs.", number(s.LinkSendRate))
	e.counter("muster_gpu_pcie_replays_total", "PCIe packets that were sent again.", number(s.PCIeReplays))
	e.counter("muster_gpu_link_receive_bytes_total", "Data received on all links to other GPUs.", number(s.LinkReceived))
	e.counter("muster_gpu_link_transmit_bytes_total", "Data sent on all links to other GPUs.", number(s.LinkSent))
	for _, link := range s.Links {
		l := e.with("link", strconv.Itoa(link.Index))
		l.gauge("muster_gpu_link_up", "Whether a link to other GPUs, such as an NVLink, is up.", flag(link.Up))
		l.counter("muster_gpu_link_errors_total", "Errors on a link to other GPUs.", number(link.Errors))
	}
	if s.Fabric != "" {
		isReady := s.Fabric == gpumon.FabricReady && len(s.FabricProblems()) == 0
		e.gauge("muster_gpu_fabric_ready", "Whether the GPU has joined its switched fabric, and the fabric has no problem.", flag(isReady))
	}
	for problem, isPresent := range s.FabricHealth {
		e.with("problem", string(problem)).gauge("muster_gpu_fabric_problem", "Whether the GPU's fabric has this problem.", flag(isPresent))
	}
}

func emitPorts(node emitter, ports []telemetry.Port) {
	for _, p := range ports {
		kind := "net"
		if p.RDMA {
			kind = "rdma"
		}
		e := node.with("port", p.Name, "type", kind)
		e.gauge("muster_port_up", "Whether the network interface or InfiniBand port is up.", flag(p.Up))
		if p.BitsPerSecond > 0 {
			e.gauge("muster_port_speed_bytes_per_second", "Negotiated speed of the port.", scaled(&p.BitsPerSecond, 1, 8))
		}
		e.counter("muster_port_receive_bytes_total", "Data received.", number(p.ReceivedBytes))
		e.counter("muster_port_transmit_bytes_total", "Data sent.", number(p.SentBytes))
		e.counter("muster_port_errors_total", "Receive, transmit and link errors.", number(p.Errors))
		e.counter("muster_port_link_downs_total", "Times that the link went down.", number(p.LinkDowns))
	}
}

func emitJobs(node emitter, jobs []api.JobLoad) {
	latest := map[job.ID]*api.JobLoad{} // two attempts of a job can overlap during cleanup
	for i := range jobs {
		j := &jobs[i]
		if other := latest[j.Job]; other == nil || j.Attempt > other.Attempt {
			latest[j.Job] = j
		}
	}
	for id, j := range latest {
		e := node.with("job_id", fmt.Sprint(id))
		e.counter("muster_job_cpu_seconds_total", "CPU time that the job has used on this node.", scaled(&j.CPUMicroseconds, 1, 1e6))
		e.gauge("muster_job_memory_bytes", "Resident memory of the job on this node.", scaled(&j.RSSKB, 1024, 1))
		e.counter("muster_job_read_bytes_total", "Data that the job has read on this node.", scaled(&j.ReadKB, 1024, 1))
		e.counter("muster_job_written_bytes_total", "Data that the job has written on this node.", scaled(&j.WrittenKB, 1024, 1))
	}
}

func emitCache(e emitter, stats cache.Stats) {
	if stats.MaxBytes == 0 {
		return // the cache has never been used
	}
	e.gauge("muster_cache_bytes", "Disk space that images, named containers and datasets occupy.", new(float64(stats.Bytes)))
	e.gauge("muster_cache_max_bytes", "Size bound of the node's cache.", new(float64(stats.MaxBytes)))
	e.counter("muster_cache_evictions_total", "Cache entries evicted to make room.", new(float64(stats.Evictions)))
}
