// Package machines imitates GPU servers, so that tests can set them up with muster init and muster join.
//
// A [Host] has private mount, network and UTS namespaces, with a made-up /sys, /dev and /proc/driver, and stand-ins for
// NVIDIA's libraries. Muster's programs and the cgroups are real. No driver is behind the device files, so opening one fails
// with EPERM if a cgroup denies it, and otherwise with ENXIO. The CPUs are those of the test's host.
package machines

import (
	"fmt"
	"path"
	"strings"
)

// Machine is what a server shows of its hardware. All paths are absolute, and below /sys, /dev, /proc/driver or Tools.
type Machine struct {
	Files   map[string]string // content, by path; those in Tools are executable
	Links   map[string]string // target, by path
	Devices map[string]Device // character devices, by path
}

// Device is the number of a character device.
type Device struct{ Major, Minor uint32 }

// New returns a machine without devices.
func New() *Machine {
	return &Machine{Files: map[string]string{}, Links: map[string]string{}, Devices: map[string]Device{}}
}

// PCIDevice is a function on the PCI bus.
type PCIDevice struct {
	Bus                   string   // such as 0000:18:00.0
	Bridges               []string // the addresses above it, from the root port down
	Vendor, Device, Class uint32
	NUMA                  int    // -1 if the firmware names none
	CPUs                  string // local_cpulist
	Driver                string // "" if none is bound
}

// AddPCI adds a device to the bus, and returns its directory.
func (m *Machine) AddPCI(d PCIDevice) string {
	chain := append(d.Bridges[:len(d.Bridges):len(d.Bridges)], d.Bus)
	dir := path.Join("/sys/devices/pci"+chain[0][:len("0000:00")], path.Join(chain...))
	m.Links["/sys/bus/pci/devices/"+d.Bus] = "../../.." + strings.TrimPrefix(dir, "/sys")
	m.Files[dir+"/vendor"] = fmt.Sprintf("0x%04x\n", d.Vendor)
	m.Files[dir+"/device"] = fmt.Sprintf("0x%04x\n", d.Device)
	m.Files[dir+"/class"] = fmt.Sprintf("0x%06x\n", d.Class)
	m.Files[dir+"/numa_node"] = fmt.Sprintln(d.NUMA)
	m.Files[dir+"/local_cpulist"] = d.CPUs + "\n"
	if d.Driver != "" {
		m.Files["/sys/bus/pci/drivers/"+d.Driver+"/uevent"] = ""
		m.Links[dir+"/driver"] = "/sys/bus/pci/drivers/" + d.Driver
	}
	return dir
}

// NVIDIAVersionFile holds the version of NVIDIA's kernel module. If that is not the one which AddNVIDIA writes, the stand-in
// libraries fail to initialize, as the real ones do after an upgrade.
const NVIDIAVersionFile = "/proc/driver/nvidia/version"

// nvidiaMajor is in the range for local use, so that a test host's real driver does not answer.
const nvidiaMajor = 120

// AddNVIDIA adds a GPU that NVIDIA's driver has bound. The stand-in libraries read it from /proc/driver.
func (m *Machine) AddNVIDIA(d PCIDevice, model string, minor uint32) {
	d.Vendor, d.Driver = 0x10de, "nvidia"
	m.AddPCI(d)
	m.Files[NVIDIAVersionFile] = "NVRM version: NVIDIA UNIX x86_64 Kernel Module  570.86.15\n"
	m.Files["/proc/driver/nvidia/gpus/"+d.Bus+"/information"] = fmt.Sprintf(
		"Model: \t\t %s\nGPU UUID: \t GPU-%08x-0000-0000-0000-000000000000\nBus Location: \t %s\nDevice Minor: \t %d\n", model, minor, d.Bus, minor)
	m.Devices[fmt.Sprintf("/dev/nvidia%d", minor)] = Device{nvidiaMajor, minor}
	m.Devices["/dev/nvidiactl"] = Device{nvidiaMajor, 255}
	m.Devices["/dev/nvidia-uvm"] = Device{nvidiaMajor + 1, 0}
}

// Workstation returns a machine with that many RTX 4090 cards.
func Workstation(gpus int) *Machine {
	m := New()
	for i := range gpus {
		d := PCIDevice{Bus: fmt.Sprintf("0000:%02x:00.0", i+1), Bridges: []string{fmt.Sprintf("0000:00:01.%d", i)}, Device: 0x2684, Class: 0x030000, NUMA: -1}
		m.AddNVIDIA(d, "NVIDIA GeForce RTX 4090", uint32(i))
	}
	return m
}
