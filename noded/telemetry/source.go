package telemetry

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"muster/gres"
	"muster/noded/host/inventory"
	"muster/noded/telemetry/builtin"
)

// pollInterval is the time between reads of sysfs, and the default time between samples of the GPUs.
const pollInterval = time.Second

// source describes where GPU samples come from. The zero value means that GPUs are not monitored.
type source struct {
	command []string        // a monitor program
	gpus    []inventory.GPU // if there is no program, the GPUs that the vendor's built-in monitor reads
	vendor  gres.Vendor     // the vendor that a shipped monitor is limited to
}

// chooseSource selects the monitor for the given GPUs. See Sampler.Configure for command.
func chooseSource(cfg Config, gpus []inventory.GPU, command []string) source {
	if slices.Equal(command, []string{"none"}) {
		return source{}
	}
	if len(command) > 0 && filepath.Base(command[0]) == "muster-nvml" { // with the site's options
		return source{command: command, vendor: gres.NVIDIA}
	}
	if len(command) > 0 {
		return source{command: command}
	}
	isDeclared := cfg.NVML == ""
	hasNVIDIA := slices.ContainsFunc(gpus, func(g inventory.GPU) bool { return g.Vendor == gres.NVIDIA })
	nvidia := source{command: []string{cfg.NVML}, vendor: gres.NVIDIA}
	if hasNVIDIA && !isDeclared { // also without the driver, whose absence muster-nvml then reports
		return nvidia
	}
	if at := slices.IndexFunc(gpus, func(g inventory.GPU) bool { return g.BusID != "" && builtin.Supports(g.Vendor) }); at >= 0 {
		return source{gpus: ofVendor(gpus, gpus[at].Vendor), vendor: gpus[at].Vendor}
	}
	_, err := os.Stat(filepath.Join(cfg.HostRoot, "proc/driver/nvidia/version"))
	if err == nil && !isDeclared && len(nvidia.monitored(gpus)) > 0 {
		return nvidia
	}
	return source{}
}

func (s source) isBuiltIn() bool { return len(s.gpus) > 0 }

func (s source) isNone() bool { return len(s.command) == 0 && !s.isBuiltIn() }

func (s source) equal(other source) bool {
	sameGPU := func(a, b inventory.GPU) bool { return a.Number == b.Number && a.BusID == b.BusID }
	return slices.Equal(s.command, other.command) && slices.EqualFunc(s.gpus, other.gpus, sameGPU) && s.vendor == other.vendor
}

// String returns the monitor's name for error messages.
func (s source) String() string {
	if len(s.command) > 0 {
		return filepath.Base(s.command[0])
	}
	return builtin.Name(s.vendor)
}

// monitored returns the GPUs that the source is expected to report.
func (s source) monitored(gpus []inventory.GPU) []inventory.GPU {
	switch {
	case s.isNone():
		return nil
	case s.vendor == gres.OtherVendor:
		return gpus
	}
	return ofVendor(gpus, s.vendor)
}

// ofVendor returns the GPUs that may be a vendor's, because the PCI bus does not show another.
func ofVendor(gpus []inventory.GPU, vendor gres.Vendor) []inventory.GPU {
	return slices.DeleteFunc(slices.Clone(gpus), func(g inventory.GPU) bool { return g.BusID != "" && g.Vendor != vendor })
}
