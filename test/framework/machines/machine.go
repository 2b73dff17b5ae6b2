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
		m.Links["/sys/bus/pci/drivers/"+d.Driver+"/"+d.Bus] = dir
	}
	return dir
}

// NVIDIAVersionFile holds the version of NVIDIA's kernel module. If that is not the one which AddNVIDIA writes, the stand-in
// libraries fail to initialize, as the real ones do after an upgrade.
const NVIDIAVersionFile = "/proc/driver/nvidia/version"

const nvidiaGPUs = "/proc/driver/nvidia/gpus/"

// CUDAFile may hold the result of cuInit, and the seconds that it takes.
const CUDAFile = "/proc/driver/nvidia/cuda"

// UnloadNVIDIA is a command that fails if rmmod would, because a process has initialized the driver.
const UnloadNVIDIA = "flock --nonblock /proc/driver/nvidia true"

// The major numbers are in the range for local use, so that a test host's real drivers do not answer.
const (
	nvidiaMajor     = 120
	drmMajor        = 122
	capabilityMajor = 123
	ascendMajor     = 124
)

// AddNVIDIA adds a GPU that NVIDIA's driver has bound. The stand-in libraries read it from /proc/driver.
func (m *Machine) AddNVIDIA(d PCIDevice, model string, minor uint32) {
	d.Vendor, d.Driver = 0x10de, "nvidia"
	m.AddPCI(d)
	m.Files[NVIDIAVersionFile] = "NVRM version: NVIDIA UNIX x86_64 Kernel Module  570.86.15\n"
	m.Files[gpuFile(d.Bus, "information")] = fmt.Sprintf(
		"Model: \t\t %s\nGPU UUID: \t GPU-%08x-0000-0000-0000-000000000000\nBus Location: \t %s\nDevice Minor: \t %d\n", model, minor, d.Bus, minor)
	m.Files[processesFile(d.Bus)] = ""
	m.Devices[fmt.Sprintf("/dev/nvidia%d", minor)] = Device{Major: nvidiaMajor, Minor: minor}
	m.Devices["/dev/nvidiactl"] = Device{Major: nvidiaMajor, Minor: 255}
}

// ProcessType is the list of NVML in which a process appears.
type ProcessType string

// Types of processes.
const (
	Compute  ProcessType = "C"
	Graphics ProcessType = "G"
	Unlisted ProcessType = "U" // only its memory shows
)

// UseGPU returns a shell command after which the shell's process, and whatever it executes, holds memory of the NVIDIA
// GPU at a PCI address until it ends. Any user can run it.
func UseGPU(bus string, mebibytes int, t ProcessType) string {
	return fmt.Sprintf("read -r pid _ </proc/self/stat; echo $pid %d %s >>%s", mebibytes, t, processesFile(bus)) // systemd would expand $$
}

func processesFile(bus string) string { return gpuFile(bus, "processes") }

func gpuFile(bus, name string) string { return nvidiaGPUs + bus + "/" + name }

// SetMIG puts an NVIDIA GPU into MIG mode, with an instance for each profile. The capabilities are numbered as in NVIDIA's MIG user guide.
func (m *Machine) SetMIG(bus string, minor uint32, profiles ...string) *Machine {
	var list strings.Builder
	for i, profile := range profiles {
		instance := uint32(i + 1)
		capability := 3 + 135*minor + 9*instance
		fmt.Fprintln(&list, instance, capability, profile)
		m.Files[fmt.Sprintf("/proc/driver/nvidia/capabilities/gpu%d/mig/gi%d/access", minor, instance)] = fmt.Sprintln("DeviceFileMinor:", capability)
		m.Devices[fmt.Sprint("/dev/nvidia-caps/nvidia-cap", capability)] = Device{Major: capabilityMajor, Minor: capability}
	}
	m.Files[gpuFile(bus, "mig")] = list.String()
	return m
}

// AddRenderNode gives the device in dir a DRM render node, and the primary node that goes with it.
func (m *Machine) AddRenderNode(dir string, minor uint32) {
	m.Files[fmt.Sprintf("%s/drm/renderD%d/uevent", dir, minor)] = ""
	m.Files[fmt.Sprintf("%s/drm/card%d/uevent", dir, minor-127)] = ""
	m.Devices[fmt.Sprint("/dev/dri/card", minor-127)] = Device{Major: drmMajor, Minor: minor - 127}
	m.Devices[fmt.Sprint("/dev/dri/renderD", minor)] = Device{Major: drmMajor, Minor: minor}
}

// AddAMD adds a GPU that amdgpu has bound, and whose partitions kfd lists with the render nodes from minor on. target is the
// version of its instruction set. It returns the GPU's directory.
func (m *Machine) AddAMD(d PCIDevice, target, minor, partitions uint32) string {
	d.Vendor, d.Driver = 0x1002, "amdgpu"
	dir := m.AddPCI(d)
	m.AddRenderNode(dir, minor)
	m.Files[dir+"/gpu_busy_percent"] = "0\n"
	m.Devices["/dev/kfd"] = Device{Major: drmMajor}
	var bus uint32
	fmt.Sscanf(d.Bus, "0000:%x", &bus)
	for k := range partitions {
		m.Files[kfdNode(minor+k)+"/properties"] = fmt.Sprintf(
			"simd_count 152\ngfx_target_version %d\nlocation_id %d\ndomain 0\ndrm_render_minor %d\nnum_xcc %d\n", target, bus<<8+k, minor+k, 8/partitions)
	}
	return dir
}

// kfdNode returns the directory of the node with a render node, whose minor number it also has.
func kfdNode(minor uint32) string { return fmt.Sprint("/sys/class/kfd/kfd/topology/nodes/", minor) }
