package topo

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"muster/gres"
	"muster/gres/gpumon"
)

const pciDevices = "sys/bus/pci/devices/"

// Detect returns the topology of the host with the root directory root. monitored is as for [Host.Cards].
func Detect(root fs.FS, monitored []gpumon.Device) (*Machine, error) {
	h, err := Scan(root)
	if err != nil {
		return nil, err
	}
	return h.Machine(h.Cards(monitored, nil))
}

// Host is a scan of a host's PCI bus. It is not safe for concurrent use.
type Host struct {
	root      fs.FS
	functions []function // by address
	kfd       []kfdNode
	ids       map[string]int // IDs of NUMA domains and bridges, by name
}

// function is a network, graphics or accelerator function on the PCI bus.
type function struct {
	busID, class, device, product, driver string
	vendor                                gres.Vendor
}

// Scan reads the PCI bus of the host with the root directory root. It reads no file that a hung driver would block.
func Scan(root fs.FS) (*Host, error) {
	entries, err := fs.ReadDir(root, path.Clean(pciDevices))
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a virtual machine may have no bus
		return nil, fmt.Errorf("list PCI devices: %w", err)
	}
	h := &Host{root: root, ids: map[string]int{}}
	for _, e := range entries {
		dir := pciDevices + e.Name()
		vendor := h.read(dir + "/vendor")
		f := function{busID: e.Name(), class: strings.TrimPrefix(h.read(dir+"/class"), "0x"), vendor: gres.VendorOfPCI(vendor)}
		if !f.isNIC() && !f.isDisplay() && !f.isAccelerator() {
			continue
		}
		if f.device = h.read(dir + "/device"); f.device != "" {
			f.product = vendor + ":" + f.device
		}
		if link, err := fs.ReadLink(root, dir+"/driver"); err == nil {
			f.driver = path.Base(link)
		}
		h.functions = append(h.functions, f)
	}
	h.kfd = h.readKFD()
	return h, nil
}

// read returns the trimmed content of a file, or "" if it cannot be read.
func (h *Host) read(name string) string {
	b, _ := fs.ReadFile(h.root, name) // most files exist only for some models and drivers
	return strings.TrimSpace(string(b))
}

// names returns the entries of a directory that begin with prefix, or nil if it cannot be read.
func (h *Host) names(dir, prefix string) []string {
	entries, _ := fs.ReadDir(h.root, dir)
	var names []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) {
			names = append(names, e.Name())
		}
	}
	return names
}

// function returns the function with a PCI address, or the zero function.
func (h *Host) function(busID string) function {
	if at := slices.IndexFunc(h.functions, func(f function) bool { return f.busID == busID }); at >= 0 {
		return h.functions[at]
	}
	return function{}
}

func (f function) isNIC() bool     { return strings.HasPrefix(f.class, "02") }
func (f function) isDisplay() bool { return strings.HasPrefix(f.class, "03") }

// isAccelerator reports whether the function has a class other than that of a console. Hygon's are co-processors.
func (f function) isAccelerator() bool {
	return isGPU(f.class) || f.vendor == gres.Hygon && strings.HasPrefix(f.class, "0b40")
}

// isDesktopGPU reports whether a compute driver may yet take a console. AMD's lower IDs are those of old servers' onboard video.
func (f function) isDesktopGPU() bool {
	return f.vendor == gres.NVIDIA || f.vendor == gres.AMD && f.device >= "0x6600"
}

func (f function) isPassedThrough() bool {
	return strings.Contains(f.driver, "vfio") || f.driver == "pci-stub"
}

// isCPUEngine reports whether the function is one of the small accelerators in Intel's and Huawei's processors.
func (f function) isCPUEngine() bool {
	return f.vendor == gres.Intel && !f.isDisplay() || f.vendor == gres.Ascend && strings.HasPrefix(f.device, "0xa")
}

// isIntegrated reports whether f is the graphics of a processor. Intel's has a fixed address, and AMD's shares its slot with the
// security processor.
func (h *Host) isIntegrated(f function) bool {
	const amdProcessors = "0x1022"
	slot, _, _ := strings.Cut(f.busID, ".")
	return f.vendor == gres.Intel && slot == "0000:00:02" ||
		f.vendor == gres.AMD && f.isDisplay() && h.read(pciDevices+slot+".2/vendor") == amdProcessors
}

// Slot is the place of a function in the machine.
type Slot struct {
	BusID   string
	NUMA    int      // -1 if unknown
	CPUs    string   // the nearby ones, such as 0-3,8-11
	Bridges []string // from the host bridge down
}

func (h *Host) slot(busID string) Slot {
	dir := pciDevices + busID
	s := Slot{BusID: busID, NUMA: -1, CPUs: h.read(dir + "/local_cpulist")}
	if n, err := strconv.Atoi(h.read(dir + "/numa_node")); err == nil && n >= 0 {
		s.NUMA = n
	}
	link, err := fs.ReadLink(h.root, dir) // such as ../../../devices/pci0000:00/0000:00:01.0/0000:01:00.0
	if err != nil {
		s.Bridges = []string{"pci" + busID[:min(7, len(busID))]}
		return s
	}
	for _, part := range strings.Split(path.Dir(link), "/") {
		if strings.HasPrefix(part, "pci") || len(s.Bridges) > 0 {
			s.Bridges = append(s.Bridges, part)
		}
	}
	return s
}

// locate returns a device in a slot.
func (h *Host) locate(s Slot) pciDevice {
	d := pciDevice{bus: s.BusID, cpus: gres.ParseCPUList(s.CPUs), numa: s.NUMA}
	for _, name := range append([]string{"numa " + strconv.Itoa(s.NUMA)}, s.Bridges...) {
		if h.ids[name] == 0 {
			h.ids[name] = len(h.ids) + 1
		}
		d.ancestors = append(d.ancestors, h.ids[name])
	}
	return d
}

// nics returns up to limit NICs that have a driver. SR-IOV can create hundreds.
func (h *Host) nics(limit int) []pciDevice {
	var nics []pciDevice
	for _, f := range h.functions {
		if !f.isNIC() || len(nics) == limit {
			continue
		}
		rdma := h.names(pciDevices+f.busID+"/infiniband", "")
		if names := slices.Concat(rdma, h.names(pciDevices+f.busID+"/net", "")); len(names) > 0 {
			nic := h.locate(h.slot(f.busID))
			nic.name = names[0]
			nic.rdma = rdma != nil
			nics = append(nics, nic)
		}
	}
	return nics
}
