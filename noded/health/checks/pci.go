package checks

import (
	"slices"
	"time"

	"muster/health"
	"muster/noded/health/checks/report"
	"muster/noded/telemetry"
)

// silenceTimeout is how long a device may not respond on the PCI bus before it counts as lost. A driver that resets
// the device silences it for a few seconds.
const silenceTimeout = 20 * time.Second

// pciDevices is the directory with a link to each device on the PCI bus.
const pciDevices = "sys/bus/pci/devices"

// pciPresentBaseline is the prefix of a baseline that exists if an accelerator has been at an address in this boot.
const pciPresentBaseline = "pci-present/"

// probePCI checks what can be known about an accelerator of any vendor, also without a GPU monitor. isOnBus reports
// whether a PCI address has a device.
func probePCI(p *poll, s *telemetry.Snapshot, hasJob func(*telemetry.GPU) bool, isOnBus func(address string) bool) {
	onBus := withBusReadings(s.GPUs)
	for i := range s.GPUs {
		gpu := &s.GPUs[i]
		if gpu.GRES == "" {
			continue
		}
		if gpu.PCI == nil {
			p.keepDevice(gpu.Name)
			continue
		}
		p.reporter.SetBaseline(pciPresentBaseline+gpu.Sample.BusID, report.Baseline{PerBoot: true})
		lost := gpuFinding(gpu, health.CheckGPULost, broken, "GPU is lost")
		lost.NeedsReboot = true
		switch {
		case gpu.PCI.Gone:
			lost.Evidence = telemetry.GoneFromBus
			p.add(lost)
		case gpu.PCI.Silent:
			lost.Evidence = "does not respond on the PCI bus"
			p.addAfter(silenceTimeout, lost)
			hang := gpuFinding(gpu, health.CheckGPUHang, degraded, "GPU does not respond")
			hang.Evidence = lost.Evidence
			hang.NeedsReboot = true
			p.add(hang)
		case needsLinkCheck(s, gpu):
			probePCIe(p, &onBus[i], onBus, hasJob(gpu))
			probePCIeGeneration(p, &onBus[i], onBus, hasJob(gpu))
		}
	}
	// A daemon that starts after the loss does not know the device.
	for _, address := range p.reporter.BaselineNames(pciPresentBaseline) {
		isKnown := slices.ContainsFunc(s.GPUs, func(gpu telemetry.GPU) bool { return gpu.Sample.BusID == address })
		if !isKnown && !isOnBus(address) {
			p.add(health.Finding{
				Check: health.CheckGPULost, Device: address, Severity: broken, NeedsReboot: true,
				Summary: "GPU is lost", Evidence: telemetry.GoneFromBus,
			})
		}
	}
}

// needsLinkCheck reports whether a GPU's PCIe link must be checked from sysfs, because its monitor leaves that out.
// A monitor that has failed or is starting does not show whether the GPU is idle, and may have narrowed its link.
func needsLinkCheck(s *telemetry.Snapshot, gpu *telemetry.GPU) bool {
	if !gpu.HasMonitor() {
		return true
	}
	isSampled := s.MonitorError == "" && !s.GPUsAt.IsZero() && gpu.Sample.Lost == "" && gpu.Sample.Unresponsive == ""
	return isSampled && gpu.Sample.PCIeWidth == nil
}

// withBusReadings returns a copy of gpus whose samples have the state of the PCIe links from sysfs.
func withBusReadings(gpus []telemetry.GPU) []telemetry.GPU {
	gpus = slices.Clone(gpus)
	for i := range gpus {
		if s, bus := &gpus[i].Sample, gpus[i].PCI; bus != nil {
			s.PCIeWidth = bus.Width
			s.PCIeMaxWidth = bus.MaxWidth
			s.PCIeGeneration = bus.Generation
			s.PCIeMaxGeneration = bus.MaxGeneration
			s.PCIeReplays = nil // checked with the monitor's other readings
		}
	}
	return gpus
}
