//go:build cgo

package main

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"muster/gres/gpumon"
	"muster/internal/english"
)

// features reports whether the library exports one of optionalFunctions.
// Older drivers lack some, and calling a missing function terminates the process.
type features func(function string) bool

// optionalFunctions lists the NVML functions that are called only if they exist. The
// prefix nvmlDeviceGet is omitted.
var optionalFunctions = []string{
	"ClockInfo", "ComputeRunningProcesses", "ComputeRunningProcesses_v2", "ComputeRunningProcesses_v3",
	"GraphicsRunningProcesses", "GraphicsRunningProcesses_v2", "GraphicsRunningProcesses_v3",
	"CurrPcieLinkWidth", "CurrentClocksEventReasons", "CurrentClocksThrottleReasons", "FieldValues",
	"GpuFabricInfo", "MaxPcieLinkWidth", "MemoryInfo", "MemoryInfo_v2", "MigMode", "NvLinkRemoteDeviceType",
	"NvLinkState", "PcieReplayCounter", "PowerUsage", "RemappedRows", "Temperature", "TemperatureThreshold",
	"TotalEccErrors", "TotalEnergyConsumption", "UtilizationRates", "VbiosVersion", "GpuFabricInfoV",
	"CurrPcieLinkGeneration", "MaxPcieLinkGeneration", "PcieThroughput", "SramEccErrorStatus", "nvmlSystemGetDriverVersion",
	"PerformanceState", "DisplayActive", "NumaNodeId", "RetiredPagesPendingStatus", "UnrepairableMemoryFlag_v1",
	"RepairStatus", "BankRemapperStatus_v1",
	"nvmlGpmQueryDeviceSupport", "nvmlGpmSampleAlloc", "nvmlGpmSampleGet", "nvmlGpmMetricsGet",
}

func detectFeatures(lib nvml.Interface) features {
	exported := map[string]bool{}
	for _, name := range optionalFunctions {
		symbol := name
		if !strings.HasPrefix(name, "nvml") {
			symbol = "nvmlDeviceGet" + name
		}
		exported[name] = lib.Extensions().LookupSymbol(symbol) == nil
	}
	return func(function string) bool { return exported[function] }
}

// gpu is one physical GPU. Only one call of sample may run at a time.
type gpu struct {
	index  int
	device nvml.Device   // nil if the GPU was lost from the start
	info   gpumon.Device // read at the start, since a lost GPU answers no query
	err    error         // why device is nil
	has    features
	links  []gpumon.Link // its NVLinks, whether they are up or not

	isNUMANode bool
	faults     []gpumon.Fault // found at the start

	driver, firmware string // versions; "" if unknown

	gpm                    *gpm // nil if the GPU lacks it
	linkReceived, linkSent counterRate

	recovery gpumon.Recovery // the last recovery action that the driver reported
	resets   uint64
}

// isLost reports whether an NVML error means that the GPU cannot be used.
func isLost(r nvml.Return) bool {
	return r == nvml.ERROR_GPU_IS_LOST || r == nvml.ERROR_RESET_REQUIRED || r == nvml.ERROR_GPU_NOT_FOUND
}

// identity returns a sample without readings.
func (g *gpu) identity() gpumon.Sample {
	return gpumon.Sample{Index: g.index, UUID: g.info.UUID, BusID: g.info.BusID, Model: g.info.Model, Driver: g.driver, Firmware: g.firmware}
}

// reading is a sample under construction.
type reading struct {
	sample          gpumon.Sample
	lost            nvml.Return // the first error for which isLost holds, or SUCCESS
	hasUnknownError bool
}

// ok reports whether a query succeeded. Most failures only mean that the model lacks the sensor.
func (r *reading) ok(result nvml.Return) bool {
	if isLost(result) && r.lost == nvml.SUCCESS {
		r.lost = result
	}
	if result == nvml.ERROR_UNKNOWN {
		r.hasUnknownError = true
	}
	return result == nvml.SUCCESS
}

// uint64, uint32 and int return the result of a query, or nil if it failed.
func (r *reading) uint64(value uint64, result nvml.Return) *uint64 {
	if !r.ok(result) {
		return nil
	}
	return &value
}

func (r *reading) uint32(value uint32, result nvml.Return) *uint64 {
	return r.uint64(uint64(value), result)
}

func (r *reading) int(value int, result nvml.Return) *uint64 { return r.uint64(uint64(value), result) }

// sample queries all readings of the GPU.
func (g *gpu) sample() gpumon.Sample {
	r := &reading{sample: g.identity()}
	if g.device == nil {
		r.sample.Lost = g.err.Error()
		return r.sample
	}
	r.sample.IsNUMANode = g.isNUMANode
	r.sample.Faults = g.faults
	g.readActivity(r) // first, because it can take 40 ms, and errors should be current
	g.readUsage(r)
	g.readSensors(r)
	g.readErrors(r)
	g.readRepairs(r)
	// The modes explain the state of the links, and can change while that is read.
	g.readModes(r)
	g.readLinks(r)
	g.readFabric(r)
	g.readModes(r)
	g.readDisplay(r)
	g.readFields(r)
	g.deriveLinkRates(&r.sample, time.Now())
	_, result := g.device.GetPciInfo() // the only query that every driver has
	r.ok(result)
	// A GPU off the bus can also fail with an unknown error. A single broken sensor does not count.
	hasBasicReadings := r.sample.MemoryUsed != nil || r.sample.Temperature != nil
	if r.hasUnknownError && !hasBasicReadings && r.lost == nvml.SUCCESS {
		r.lost = nvml.ERROR_UNKNOWN
	}
	if r.lost != nvml.SUCCESS {
		r.sample = g.identity()
		r.sample.Lost = r.lost.Error()
	}
	r.sample.Recovery = g.recovery
	r.sample.Resets = new(g.resets)
	return r.sample
}

// readModes reads the performance state and the MIG mode. Of several calls, the slowest state counts, and MIG if any saw it.
func (g *gpu) readModes(r *reading) {
	s := &r.sample
	if g.has("PerformanceState") {
		state, result := g.device.GetPerformanceState()
		if r.ok(result) && state != nvml.PSTATE_UNKNOWN && (s.PerformanceState == nil || uint64(state) > *s.PerformanceState) {
			s.PerformanceState = new(uint64(state))
		}
	}
	if g.has("MigMode") {
		if mode, _, result := g.device.GetMigMode(); r.ok(result) && (s.MIG == nil || !*s.MIG) {
			s.MIG = new(mode == nvml.DEVICE_MIG_ENABLE)
		}
	}
}

func (g *gpu) readDisplay(r *reading) {
	if g.has("DisplayActive") {
		state, result := g.device.GetDisplayActive()
		r.sample.HasDisplay = r.ok(result) && state == nvml.FEATURE_ENABLED
	}
}

func (g *gpu) readUsage(r *reading) {
	d := g.device
	s := &r.sample
	if g.has("UtilizationRates") {
		if rates, result := d.GetUtilizationRates(); r.ok(result) {
			s.Utilization = new(min(uint64(rates.Gpu), 100))
			s.MemoryUtilization = new(min(uint64(rates.Memory), 100))
		}
	}
	if g.has("MemoryInfo_v2") { // unlike version 1, it does not count the driver's reserve as used
		if memory, result := d.GetMemoryInfo_v2(); r.ok(result) {
			s.MemoryUsed = &memory.Used
			s.MemoryTotal = new(memory.Total - min(memory.Reserved, memory.Total))
		}
	}
	if s.MemoryUsed == nil && g.has("MemoryInfo") {
		if memory, result := d.GetMemoryInfo(); r.ok(result) {
			s.MemoryUsed = &memory.Used
			s.MemoryTotal = &memory.Total
		}
	}
	// A process that both renders and computes is in both lists, with the same memory.
	for _, list := range []struct {
		function string
		get      func() ([]nvml.ProcessInfo, nvml.Return)
	}{{graphicsProcesses, d.GetGraphicsRunningProcesses}, {"ComputeRunningProcesses", d.GetComputeRunningProcesses}} {
		if !g.has(list.function) && !g.has(list.function+"_v2") && !g.has(list.function+"_v3") {
			continue
		}
		if processes, result := list.get(); r.ok(result) {
			s.Processes = addProcesses(s.Processes, processes, list.function == graphicsProcesses)
		}
	}
}

const graphicsProcesses = "GraphicsRunningProcesses"

// addProcesses appends the processes that are not listed yet.
func addProcesses(listed []gpumon.Process, processes []nvml.ProcessInfo, isGraphics bool) []gpumon.Process {
	for _, info := range processes {
		p := gpumon.Process{PID: int(info.Pid), IsGraphics: isGraphics}
		if info.UsedGpuMemory != math.MaxUint64 { // NVML_VALUE_NOT_AVAILABLE
			p.MemoryUsed = info.UsedGpuMemory
		}
		if !slices.ContainsFunc(listed, func(other gpumon.Process) bool { return other.PID == p.PID }) {
			listed = append(listed, p)
		}
	}
	return listed
}

func (g *gpu) readSensors(r *reading) {
	d := g.device
	s := &r.sample
	if g.has("Temperature") {
		s.Temperature = r.uint32(d.GetTemperature(nvml.TEMPERATURE_GPU))
	}
	if g.has("TemperatureThreshold") {
		// From Ada on, nvidia-smi shows this threshold as a margin, such as -2 C, which is no temperature to compare with.
		const lowest, highest = 50, 150
		if limit, result := d.GetTemperatureThreshold(nvml.TEMPERATURE_THRESHOLD_SLOWDOWN); r.ok(result) && limit >= lowest && limit <= highest {
			s.SlowdownTemperature = new(uint64(limit))
		}
	}
	if g.has("PowerUsage") {
		s.Power = r.uint32(d.GetPowerUsage())
	}
	if g.has("TotalEnergyConsumption") {
		s.Energy = r.uint64(d.GetTotalEnergyConsumption())
	}
	if g.has("ClockInfo") {
		s.SMClock = r.uint32(d.GetClockInfo(nvml.CLOCK_SM))
		s.MemoryClock = r.uint32(d.GetClockInfo(nvml.CLOCK_MEM))
	}
	switch {
	case g.has("CurrentClocksEventReasons"):
		s.Throttle = throttleReasons(r.uint64(d.GetCurrentClocksEventReasons()))
	case g.has("CurrentClocksThrottleReasons"): // its name before driver 535
		s.Throttle = throttleReasons(r.uint64(d.GetCurrentClocksThrottleReasons()))
	}
}

// throttleReasons converts NVML's bit mask, which may be nil.
func throttleReasons(mask *uint64) []gpumon.ThrottleReason {
	if mask == nil {
		return nil
	}
	const hardwareCauses = nvml.ClocksThrottleReasonHwThermalSlowdown | nvml.ClocksThrottleReasonHwPowerBrakeSlowdown
	var reasons []gpumon.ThrottleReason
	if *mask&nvml.ClocksEventReasonSwPowerCap != 0 {
		reasons = append(reasons, gpumon.ThrottlePowerCap)
	}
	if *mask&nvml.ClocksEventReasonSwThermalSlowdown != 0 {
		reasons = append(reasons, gpumon.ThrottleSoftwareThermal)
	}
	if *mask&nvml.ClocksThrottleReasonHwThermalSlowdown != 0 {
		reasons = append(reasons, gpumon.ThrottleThermal)
	}
	if *mask&nvml.ClocksThrottleReasonHwPowerBrakeSlowdown != 0 {
		reasons = append(reasons, gpumon.ThrottlePowerBrake)
	}
	if *mask&nvml.ClocksThrottleReasonHwSlowdown != 0 && *mask&hardwareCauses == 0 {
		reasons = append(reasons, gpumon.ThrottleHardware)
	}
	return reasons
}

func (g *gpu) readErrors(r *reading) {
	d := g.device
	s := &r.sample
	if g.has("TotalEccErrors") {
		s.ECCCorrected = r.uint64(d.GetTotalEccErrors(nvml.MEMORY_ERROR_TYPE_CORRECTED, nvml.VOLATILE_ECC))
		s.ECCUncorrected = r.uint64(d.GetTotalEccErrors(nvml.MEMORY_ERROR_TYPE_UNCORRECTED, nvml.VOLATILE_ECC))
	}
	if g.has("RemappedRows") {
		if correctable, uncorrectable, pending, failed, result := d.GetRemappedRows(); r.ok(result) {
			s.RowsCorrectable = new(uint64(correctable))
			s.RowsUncorrectable = new(uint64(uncorrectable))
			s.RemapPending = pending
			s.RemapFailed = failed
		}
	}
	if g.has("RetiredPagesPendingStatus") { // before Ampere
		state, result := d.GetRetiredPagesPendingStatus()
		s.RetirementPending = r.ok(result) && state == nvml.FEATURE_ENABLED
	}
	if g.has("UnrepairableMemoryFlag_v1") {
		status, result := d.GetUnrepairableMemoryFlag_v1()
		s.MemoryUnrepairable = r.ok(result) && status.BUnrepairableMemory != 0
	}
	if g.has("SramEccErrorStatus") {
		if status, result := d.GetSramEccErrorStatus(); r.ok(result) {
			s.SRAMThresholdExceeded = new(status.BThresholdExceeded != 0)
		}
	}
}

// codeRepairPending is the code of the fault that readRepairs reports.
const codeRepairPending = 1

// readRepairs reports the faulty parts, other than rows and pages, that stay in use until a reset puts spares in their place.
func (g *gpu) readRepairs(r *reading) {
	var parts []string
	if g.has("RepairStatus") {
		status, result := g.device.GetRepairStatus()
		if r.ok(result) && status.BChannelRepairPending != 0 {
			parts = append(parts, "a memory channel")
		}
		if r.ok(result) && status.BTpcRepairPending != 0 {
			parts = append(parts, "a compute unit")
		}
	}
	if g.has("BankRemapperStatus_v1") {
		if status, result := g.device.GetBankRemapperStatus_v1(); r.ok(result) && status.BPending != 0 {
			parts = append(parts, "a memory bank")
		}
	}
	if parts != nil {
		fault := gpumon.Fault{Code: codeRepairPending, Severity: "degraded", Text: "a reset must replace " + english.List(parts)}
		r.sample.Faults = append(slices.Clip(r.sample.Faults), fault)
	}
}

func (g *gpu) readLinks(r *reading) {
	d := g.device
	s := &r.sample
	if g.has("CurrPcieLinkWidth") && g.has("MaxPcieLinkWidth") {
		s.PCIeWidth = r.int(d.GetCurrPcieLinkWidth())
		s.PCIeMaxWidth = r.int(d.GetMaxPcieLinkWidth())
	}
	if g.has("CurrPcieLinkGeneration") && g.has("MaxPcieLinkGeneration") {
		s.PCIeGeneration = r.int(d.GetCurrPcieLinkGeneration())
		// Not GetGpuMaxPcieLinkGeneration, which ignores the slot: a healthy GB200 supports 6 and runs at 5.
		s.PCIeMaxGeneration = r.int(d.GetMaxPcieLinkGeneration())
	}
	if g.has("PcieReplayCounter") {
		s.PCIeReplays = r.int(d.GetPcieReplayCounter())
	}
	for _, link := range g.links {
		if state, result := d.GetNvLinkState(link.Index); r.ok(result) {
			link.Up = state == nvml.FEATURE_ENABLED
			s.Links = append(s.Links, link)
		}
	}
}

// linkErrorFields lists the error counters of an NVLink. A GPU supports either the first three (up
// to Hopper) or the last two (from Blackwell).
var linkErrorFields = []uint32{
	nvml.FI_DEV_NVLINK_ERROR_DL_REPLAY, nvml.FI_DEV_NVLINK_ERROR_DL_RECOVERY, nvml.FI_DEV_NVLINK_ERROR_DL_CRC,
	nvml.FI_DEV_NVLINK_COUNT_RCV_ERRORS, nvml.FI_DEV_NVLINK_COUNT_LINK_RECOVERY_EVENTS,
}

// readFields queries, in one call, the readings that NVML provides as field values.
func (g *gpu) readFields(r *reading) {
	if !g.has("FieldValues") {
		return
	}
	const allLinks = ^uint32(0) // the scope that sums over all NVLinks
	s := &r.sample
	fields := []nvml.FieldValue{{FieldId: nvml.FI_DEV_MEMORY_TEMP}, {FieldId: nvml.FI_DEV_GET_GPU_RECOVERY_ACTION}}
	if len(s.Links) > 0 {
		fields = append(fields,
			nvml.FieldValue{FieldId: nvml.FI_DEV_NVLINK_THROUGHPUT_DATA_RX, ScopeId: allLinks},
			nvml.FieldValue{FieldId: nvml.FI_DEV_NVLINK_THROUGHPUT_DATA_TX, ScopeId: allLinks})
	}
	for _, link := range s.Links {
		for _, id := range linkErrorFields {
			fields = append(fields, nvml.FieldValue{FieldId: id, ScopeId: uint32(link.Index)})
		}
	}
	if !r.ok(g.device.GetFieldValues(fields)) {
		return
	}
	for _, field := range fields {
		value, ok := fieldNumber(field)
		if !ok {
			continue
		}
		switch field.FieldId {
		case nvml.FI_DEV_MEMORY_TEMP:
			s.MemoryTemperature = new(value)
		case nvml.FI_DEV_GET_GPU_RECOVERY_ACTION:
			g.setRecovery(nvml.DeviceGpuRecoveryAction(value))
		case nvml.FI_DEV_NVLINK_THROUGHPUT_DATA_RX:
			s.LinkReceived = new(value << 10) // from KiB
		case nvml.FI_DEV_NVLINK_THROUGHPUT_DATA_TX:
			s.LinkSent = new(value << 10)
		default:
			addLinkErrors(s.Links, int(field.ScopeId), value)
		}
	}
}

func addLinkErrors(links []gpumon.Link, index int, count uint64) {
	at := slices.IndexFunc(links, func(l gpumon.Link) bool { return l.Index == index })
	if at < 0 {
		return
	}
	if links[at].Errors == nil {
		links[at].Errors = new(uint64)
	}
	*links[at].Errors += count
}

// fieldNumber returns the value of a field, if the query succeeded and it is an unsigned integer.
func fieldNumber(field nvml.FieldValue) (uint64, bool) {
	if nvml.Return(field.NvmlReturn) != nvml.SUCCESS {
		return 0, false
	}
	switch nvml.ValueType(field.ValueType) {
	case nvml.VALUE_TYPE_UNSIGNED_INT:
		return uint64(binary.NativeEndian.Uint32(field.Value[:])), true
	case nvml.VALUE_TYPE_UNSIGNED_LONG, nvml.VALUE_TYPE_UNSIGNED_LONG_LONG:
		return binary.NativeEndian.Uint64(field.Value[:]), true
	}
	return 0, false
}

// setRecovery records the driver's recovery action. NVML has no reset counter, but a required
// reset or reboot that is no longer required has taken place.
func (g *gpu) setRecovery(action nvml.DeviceGpuRecoveryAction) {
	switch action {
	case nvml.GPU_RECOVERY_ACTION_NONE:
		if g.recovery != "" {
			g.resets++
		}
		g.recovery = ""
	case nvml.GPU_RECOVERY_ACTION_GPU_RESET, nvml.GPU_RECOVERY_ACTION_DRAIN_AND_RESET, nvml.GPU_RECOVERY_ACTION_BUS_RESET:
		g.recovery = gpumon.RecoveryReset
	case nvml.GPU_RECOVERY_ACTION_NODE_REBOOT, nvml.GPU_RECOVERY_ACTION_SYSTEM_REBOOT:
		g.recovery = gpumon.RecoveryReboot
	}
}
