package checks

import (
	"fmt"
	"slices"

	"muster/gres"
	"muster/gres/gpumon"
	"muster/health"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/noded/health/checks/report"
	"muster/noded/telemetry"
)

// probeMonitor checks that the GPU monitor works, and that it can read all GPUs.
func probeMonitor(p *poll, snapshot *telemetry.Snapshot) {
	unmonitored := map[string][]string{} // by reason
	for i := range snapshot.GPUs {
		if gpu := &snapshot.GPUs[i]; gpu.GRES != "" && gpu.Sample.Unmonitored != "" {
			unmonitored[gpu.Sample.Unmonitored] = append(unmonitored[gpu.Sample.Unmonitored], gpu.Name)
		}
	}
	for reason, names := range unmonitored {
		// Without indexes, the jobs on these GPUs are not told.
		p.add(health.Finding{
			Check: health.CheckUnmonitored, Device: hostlist.Compress(names), Severity: info,
			Summary: "unmonitored: " + english.Truncate(reason, 120), Evidence: reason,
		})
	}
	if snapshot.MonitorError != "" {
		// Not broken: running jobs may be unaffected.
		p.add(health.Finding{
			Check:    health.CheckGPUMonitor,
			Severity: degraded,
			Summary:  "GPU monitor failed: " + english.Truncate(snapshot.MonitorError, 100),
			Evidence: snapshot.MonitorError,
		})
	}
}

// reportResets reports the GPUs whose reset counters have risen.
func reportResets(p *poll, gpus []telemetry.GPU, errors *gpuErrors) {
	for i := range gpus {
		gpu := &gpus[i]
		if gpu.Sample.Resets != nil && p.increase("gpu-resets/"+gpu.Name, *gpu.Sample.Resets) > 0 {
			f := health.Finding{Device: gpu.Name, Evidence: "reported by the GPU monitor"}
			errors.add(report.Occurrence{Finding: f, Reset: true}, fromMonitor)
		}
	}
}

// probeGPUs checks the samples of the GPUs that can be allocated to jobs.
func probeGPUs(p *poll, gpus []telemetry.GPU, hasJob func(*telemetry.GPU) bool) {
	unlinked := unlinkedByMIG(p, gpus)
	for i := range gpus {
		gpu := &gpus[i]
		switch {
		case gpu.GRES == "" || !gpu.HasMonitor():
		case gpu.Sample.Lost != "":
			f := gpuFinding(gpu, health.CheckGPULost, broken, "GPU is lost")
			f.Evidence = gpu.Sample.Lost
			f.NeedsReboot = true
			p.add(f)
			p.keepDevice(gpu.Name)
		case gpu.Sample.Unresponsive != "":
			f := gpuFinding(gpu, health.CheckGPUHang, degraded, "GPU does not respond")
			f.Evidence = gpu.Sample.Unresponsive
			f.NeedsReboot = true
			p.add(f)
			p.keepDevice(gpu.Name)
		case gpu.Sample.Unmonitored != "":
			p.keepDevice(gpu.Name)
		default:
			probeFaults(p, gpu)
			probeMemory(p, gpu)
			probeMemoryWear(p, gpu)
			probeSlowdown(p, gpu)
			probePCIeGeneration(p, gpu, gpus, hasJob(gpu))
			probePCIe(p, gpu, gpus, hasJob(gpu))
			probeLinks(p, gpu, gpus, unlinked)
			if !gpu.InMIGMode() { // the driver leaves the fabric for MIG
				probeFabric(p, gpu)
			}
			probeDriverState(p, gpu)
		}
	}
}

func gpuFinding(gpu *telemetry.GPU, check health.Check, severity health.Severity, summary string) health.Finding {
	return onGPU(gpu, health.Finding{Check: check, Severity: severity, Summary: summary})
}

// valueOf returns a reading, or 0 if it was not measured.
func valueOf(reading *uint64) uint64 {
	if reading == nil {
		return 0
	}
	return *reading
}

// probeFaults reports the faults that the vendor's software lists.
func probeFaults(p *poll, gpu *telemetry.GPU) {
	for _, fault := range gpu.Sample.Faults {
		p.add(onGPU(gpu, classifyVendorEvent(gpumon.Event{Code: fault.Code, Severity: fault.Severity, Text: fault.Text})))
	}
}

func probeMemory(p *poll, gpu *telemetry.GPU) {
	s := &gpu.Sample
	// A failed query does not clear the errors, but a reset or a reboot does, after which ECC may be off.
	baseline := "ecc-resets/" + gpu.Name
	if resets, wasRead := p.reporter.Baseline(baseline); s.ECCUncorrected == nil && wasRead && resets == valueOf(s.Resets) {
		p.keep(func(f *health.Finding) bool {
			return f.Device == gpu.Name && f.Check == health.CheckECC && f.ErrorCode == 0
		})
	}
	if count := valueOf(s.ECCUncorrected); count > 0 {
		p.reporter.SetBaseline(baseline, report.Baseline{Value: valueOf(s.Resets), PerBoot: true})
		f := gpuFinding(gpu, health.CheckECC, broken, "uncorrectable ECC error")
		f.Evidence = fmt.Sprintf("%d uncorrectable errors since the last reset", count)
		// GPUs that remap rows also contain errors: only the process that owned the memory fails
		// (Xid 94). If that did not work, Xid 95 follows.
		if s.RemapPending {
			f.Severity = degraded
		}
		p.add(f)
	}
	var f health.Finding
	switch {
	case s.RemapFailed:
		f = gpuFinding(gpu, health.CheckRowRemap, broken, "memory row remapping failed")
	case s.MemoryUnrepairable:
		f = gpuFinding(gpu, health.CheckRowRemap, broken, "GPU has memory that cannot be repaired")
	case s.RetirementPending && !s.RemapPending:
		p.add(gpuFinding(gpu, health.CheckRowRemap, degraded, "memory page retirement needs a GPU reset"))
		return
	case s.RemapPending:
		f = gpuFinding(gpu, health.CheckRowRemap, degraded, "memory row remapping needs a GPU reset")
	default:
		return
	}
	f.Evidence = fmt.Sprintf("rows remapped for correctable errors: %d, for uncorrectable errors: %d",
		valueOf(s.RowsCorrectable), valueOf(s.RowsUncorrectable))
	p.add(f)
}

// maxCorrectedErrors is the number of corrected memory errors from which a GPU is reset, so that it can remap rows. Such
// errors occur only under load, so their rate cannot keep a GPU out of service: it drops as soon as the jobs have left.
// A GPU that has thousands per second also stalls its driver (NVIDIA/DCGM#313).
const maxCorrectedErrors = 1_000_000

// probeMemoryWear checks the memory errors that have not harmed a job, but predict that one will.
func probeMemoryWear(p *poll, gpu *telemetry.GPU) {
	s := &gpu.Sample
	if s.ECCCorrected != nil {
		f := gpuFinding(gpu, health.CheckECC, info, "corrected ECC errors are rising")
		f.ErrorCode = health.CodeCorrected
		p.addIfRising(*s.ECCCorrected, f)
	}
	if count := valueOf(s.ECCCorrected); count >= maxCorrectedErrors {
		f := gpuFinding(gpu, health.CheckECC, degraded, "too many corrected ECC errors")
		f.ErrorCode = health.CodeManyCorrected
		f.Evidence = fmt.Sprintf("%d corrected errors since the last reset", count)
		p.add(f)
	}
	if s.SRAMThresholdExceeded != nil && *s.SRAMThresholdExceeded {
		f := gpuFinding(gpu, health.CheckECC, degraded, "SRAM error threshold exceeded")
		f.ErrorCode = health.CodeSRAMThreshold
		f.Evidence = "a reset does not clear this; ask the vendor to replace the GPU"
		p.add(f)
	}
}

func probeSlowdown(p *poll, gpu *telemetry.GPU) {
	s := &gpu.Sample
	limit := valueOf(s.SlowdownTemperature)
	isTooHot := limit > 0 && valueOf(s.Temperature) >= limit
	var f health.Finding
	var isUnexplained bool
	switch {
	case isTooHot || slices.Contains(s.Throttle, gpumon.ThrottleThermal):
		f = gpuFinding(gpu, health.CheckThermal, degraded, "GPU is slowed down by heat")
	case slices.Contains(s.Throttle, gpumon.ThrottlePowerBrake):
		f = gpuFinding(gpu, health.CheckGPUSlowdown, degraded, "GPU is slowed down by the power brake")
	case slices.Contains(s.Throttle, gpumon.ThrottleHardware):
		f = gpuFinding(gpu, health.CheckGPUSlowdown, degraded, "GPU is slowed down by its hardware")
		isUnexplained = true
	case slices.Contains(s.Throttle, gpumon.ThrottleSoftwareThermal):
		f = gpuFinding(gpu, health.CheckThermal, info, "the driver lowers the clock to hold the temperature")
		f.ErrorCode = health.CodeMild
	default:
		return
	}
	f.Evidence = fmt.Sprintf("%d C (slowdown at %d C), clock %d MHz, throttle reasons %v",
		valueOf(s.Temperature), limit, valueOf(s.SMClock), s.Throttle)
	if !isUnexplained || p.last == nil || p.previousSeverity(&f) != 0 {
		p.addConfirmed(f)
		return
	}
	// NVML also gives this reason during a change of the performance state, so it must last within one state.
	inState := f
	inState.ErrorCode = uint32(valueOf(s.PerformanceState))
	if p.duration(&inState) >= confirmDelay {
		p.add(f)
	}
}

// minBusyPercent is the utilization from which a GPU must use all its PCIe lanes. An idle one may turn some off.
const minBusyPercent = 10

// probePCIe checks the width of the GPU's PCIe link. A monitor that gives no utilization leaves no way to tell
// whether the GPU is idle, so its link is judged at any time.
func probePCIe(p *poll, gpu *telemetry.GPU, all []telemetry.GPU, hasJob bool) {
	s := &gpu.Sample
	if s.PCIeReplays != nil {
		f := gpuFinding(gpu, health.CheckPCIeErrors, degraded, "PCIe replays are rising")
		f.ErrorCode = health.CodePCIeReplays
		p.addIfRising(*s.PCIeReplays, f)
	}
	width := valueOf(s.PCIeWidth)
	if width == 0 {
		return
	}
	supported := valueOf(s.PCIeMaxWidth)
	if gpu.PCI != nil && valueOf(gpu.PCI.MaxWidth) >= width && supported > 0 { // a monitor may not know the slot
		supported = min(supported, *gpu.PCI.MaxWidth)
	}
	ofPeers := usualWidth(p, gpu, all)
	expected := max(p.highest(pcieWidthBaseline+gpu.Name, width), ofPeers)
	if supported > 0 { // the slot may be narrower, or the GPU may have been replaced by a narrower model
		expected = min(expected, supported)
	}
	expected = max(expected, uint64(p.config.Checks.MinPCIeWidth))
	f := gpuFinding(gpu, health.CheckPCIeDegraded, degraded, fmt.Sprintf("PCIe link is x%d instead of x%d", width, expected))
	f.Evidence = fmt.Sprintf("width x%d, GPU supports x%d", width, supported)
	// No job can load a GPU that is out of service, so the finding stands only until a reset or a reboot. The next
	// job then tests the link.
	baseline := "pcie-narrow-resets/" + gpu.Name
	resets, wasNarrow := p.reporter.Baseline(baseline)
	stands := p.previousSeverity(&f) != 0 && wasNarrow && resets == valueOf(s.Resets)
	isOnlyRecorded := s.HasDisplay && width >= uint64(p.config.Checks.MinPCIeWidth)
	isBusy := !savesPower(s) && (s.Utilization == nil || hasJob && *s.Utilization >= minBusyPercent)
	switch {
	case width < expected && isBusy && isOnlyRecorded:
		f.Evidence += "; " + displayNote
	case width < expected && (isBusy || stands) && !isOnlyRecorded:
		p.reporter.SetBaseline(baseline, report.Baseline{Value: valueOf(s.Resets), PerBoot: true})
		p.addConfirmed(f)
		return
	case width < expected:
		f.Summary = fmt.Sprintf("PCIe link is x%d while the GPU is idle", width)
	// The slot may have fewer lanes by design, which a virtual machine does not show. Half of them is common in clouds.
	case width < supported/2 && ofPeers == 0 && p.config.Checks.MinPCIeWidth == 0:
		f.Summary = fmt.Sprintf("PCIe link has always been x%d", width)
	default:
		return
	}
	f.ErrorCode = health.CodeMild
	f.Severity = info
	p.addConfirmed(f)
}

// probeLinks checks the links that have ever been up. The others may not be connected, so they are only compared
// with those of identical GPUs. unlinked is the result of unlinkedByMIG.
func probeLinks(p *poll, gpu *telemetry.GPU, all []telemetry.GPU, unlinked []*telemetry.GPU) {
	if len(gpu.Sample.Links) == 0 || slices.Contains(unlinked, gpu) {
		return
	}
	excused := linksTo(p, gpu, unlinked)
	name := linksUpBaseline + gpu.Name
	wereUp, _ := p.reporter.Baseline(name) // one bit per link
	var down []int
	var errorCount uint64
	for _, link := range gpu.Sample.Links {
		errorCount += valueOf(link.Errors)
		bit := uint64(1) << uint(link.Index)
		if link.Up {
			wereUp |= bit
		} else if wereUp&^excused&bit != 0 {
			down = append(down, link.Index)
		}
	}
	p.reporter.SetBaseline(name, report.Baseline{Value: wereUp})
	p.addLinkErrors(errorCount, gpuFinding(gpu, health.CheckLinkErrors, degraded, "NVLink errors are rising"))
	switch {
	case !hasUsableLinks(gpu):
	case len(down) == 0 && len(unlinked) > 0 && (excused != 0 || hasDirectLinks(gpu)): // some may end at such a GPU
	case len(down) == 0:
		compareLinks(p, gpu, all)
	default:
		f := gpuFinding(gpu, health.CheckNVLinkDown, broken, "NVLink is down")
		if gpu.PCI.Vendor() == gres.AMD {
			f.Summary = "XGMI link is down"
		}
		f.Evidence = fmt.Sprintf("links %v of %d are down", down, len(gpu.Sample.Links))
		p.add(f)
	}
}

// probeDriverState checks the recovery action that the driver reports for the GPU.
func probeDriverState(p *poll, gpu *telemetry.GPU) {
	s := &gpu.Sample
	if s.Recovery != "" {
		f := gpuFinding(gpu, health.CheckGPURecovery, degraded, fmt.Sprintf("the driver asks for a %s", s.Recovery))
		f.NeedsReboot = s.Recovery == gpumon.RecoveryReboot
		p.add(f)
	}
}
