package checks

import (
	"fmt"
	"time"

	"muster/gres/gpumon"
	"muster/health"
	"muster/noded/health/checks/report"
	"muster/noded/telemetry"
)

const (
	// A GPU saves power by slowing its link, also under a light load, and takes a moment to speed it up. The link must
	// be at full speed once the utilization has been at least loadedPercent for loadedTime.
	loadedPercent = 50
	loadedTime    = 5 * time.Second
	// fallbackGeneration is the highest generation that works without equalization, and thus the one to which a faulty
	// link falls back. Firmware often caps a link at a higher one without saying so.
	fallbackGeneration = 2
	// slowestFullState is the last performance state in which the link runs at full speed. CUDA programs get P2 on GeForce cards.
	slowestFullState = 2
	// displayNote explains why a slow link is only recorded. Nothing but a reboot would bring the GPU back into service.
	displayNote = "the GPU stays in service, because it drives a screen and cannot be reset"
)

// savesPower reports whether the GPU is in a state in which it slows or narrows its link, whatever its utilization is.
func savesPower(s *gpumon.Sample) bool { return valueOf(s.PerformanceState) > slowestFullState }

// probePCIeGeneration checks the speed of the PCIe link of a GPU that a job loads. gpus are all GPUs of the node.
func probePCIeGeneration(p *poll, gpu *telemetry.GPU, gpus []telemetry.GPU, hasJob bool) {
	s := &gpu.Sample
	current, supported := valueOf(s.PCIeGeneration), valueOf(s.PCIeMaxGeneration)
	if current == 0 || supported == 0 {
		return
	}
	expected := max(p.highest("pcie-generation/"+gpu.Name, current), fallbackGeneration+1)
	for i := range gpus {
		if peer := &gpus[i].Sample; peer.Model == s.Model && valueOf(peer.PCIeMaxGeneration) == supported {
			expected = max(expected, valueOf(peer.PCIeGeneration))
		}
	}
	if current >= supported {
		return
	}
	f := gpuFinding(gpu, health.CheckPCIeDegraded, info, fmt.Sprintf("PCIe link runs at generation %d instead of %d", current, supported))
	f.ErrorCode = health.CodePCIeGeneration
	if current < expected && !s.HasDisplay {
		f.Severity = degraded
	}
	baseline := "pcie-slow-resets/" + gpu.Name
	resets, wasSlow := p.reporter.Baseline(baseline)
	previous := p.previousSeverity(&f)
	stands := wasSlow && resets == valueOf(s.Resets) && previous != 0 && previous <= f.Severity // or the link has recovered
	switch {
	case hasJob && !savesPower(s) && valueOf(s.Utilization) >= loadedPercent && p.duration(&f) >= loadedTime:
		f.Evidence = fmt.Sprintf("at %d%% utilization", *s.Utilization)
		if s.HasDisplay {
			f.Evidence += "; " + displayNote
		}
		p.reporter.SetBaseline(baseline, report.Baseline{Value: valueOf(s.Resets), PerBoot: true})
		p.add(f)
	case stands: // no job can load a GPU that is out of service, so the next one after a reset or a reboot tests the link
		p.keep(func(old *health.Finding) bool { return old.Key() == f.Key() })
	}
}
