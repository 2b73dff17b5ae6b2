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

// Detect discovers the GPUs and NICs of a machine from sys, its /sys file system. NVLinks are not
// in sysfs and come from the GPU monitor's inventory, which may be nil. XGMI links come from the kfd
// driver's topology (Linux, Documentation/gpu/amdgpu). Detect returns nil, nil if the machine has
// neither GPUs nor NICs.
func Detect(sys fs.FS, inventory []gpumon.Device) (*Machine, error) {
	entries, err := fs.ReadDir(sys, "bus/pci/devices")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list PCI devices: %w", err)
	}
	r := &sysfsReader{sys: sys, ids: map[string]int{}, vendorCount: map[gres.Vendor]int{}}
	r.hasHostBridges = true
	for _, e := range entries { // sorted by bus ID
		r.addDevice(e.Name())
	}
	if len(r.gpus)+len(r.nics) == 0 {
		return nil, nil
	}
	r.applyInventory(inventory)
	r.addXGMILinks()
	m, err := r.machine()
	if err != nil {
		return nil, err
	}
	for _, gpu := range r.gpus {
		m.BusIDs = append(m.BusIDs, gpu.bus)
		m.Vendors = append(m.Vendors, gpu.vendor)
	}
	return m, nil
}

type sysfsReader struct {
	pciTree
	sys         fs.FS
	ids         map[string]int      // IDs of NUMA domains and bridges, by name
	vendorCount map[gres.Vendor]int // devices seen so far, by vendor
}

// readFile returns the trimmed content of a file, or "" if it cannot be read.
func (r *sysfsReader) readFile(name string) string {
	b, err := fs.ReadFile(r.sys, name)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

func (r *sysfsReader) addDevice(bus string) {
	dir := "bus/pci/devices/" + bus
	class := strings.TrimPrefix(r.readFile(dir+"/class"), "0x")
	vendor := r.readFile(dir + "/vendor")
	isDesktopGPU := strings.HasPrefix(class, "0300") && vendor == gres.NVIDIA.PCIID()
	isHygonDCU := strings.HasPrefix(class, "0b40") && vendor == gres.Hygon.PCIID() // classed as a co-processor
	// Huawei's Kunpeng CPUs have compression engines in the class of accelerators.
	isKunpengEngine := vendor == gres.Ascend.PCIID() && strings.HasPrefix(r.readFile(dir+"/device"), "0xa")
	gpu := isGPU(class) && !isKunpengEngine || isDesktopGPU || isHygonDCU
	if !gpu && !strings.HasPrefix(class, "02") {
		return
	}
	c := pciDevice{bus: strings.ToLower(bus), cpus: gres.ParseCPUList(r.readFile(dir + "/local_cpulist")), numa: -1}
	if n, err := strconv.Atoi(r.readFile(dir + "/numa_node")); err == nil && n >= 0 {
		c.numa = n
	}
	c.ancestors = append(c.ancestors, r.idFor("numa "+strconv.Itoa(c.numa)))
	for _, bridge := range r.bridges(dir, bus) {
		c.ancestors = append(c.ancestors, r.idFor(bridge))
	}
	if gpu {
		if device := r.readFile(dir + "/device"); device != "" {
			c.product = vendor + ":" + device
		}
		c.vendor = gres.VendorOfPCI(vendor)
		r.applyVendor(&c, dir)
		r.gpus = append(r.gpus, c)
		return
	}
	for _, kind := range []string{"infiniband", "net"} {
		if list, err := fs.ReadDir(r.sys, dir+"/"+kind); err == nil && len(list) > 0 {
			c.name = list[0].Name()
			c.rdma = kind == "infiniband"
			break
		}
	}
	if c.name != "" { // a NIC without a name has no driver
		r.nics = append(r.nics, c)
	}
}

// applyVendor sets a GPU's device file and visibility variable according to its PCI vendor. The
// file is either numbered in bus order or is the driver's DRM render node.
func (r *sysfsReader) applyVendor(c *pciDevice, dir string) {
	if c.vendor == gres.OtherVendor {
		return
	}
	c.visibleEnv = c.vendor.VisibleEnv()
	c.file = c.vendor.DeviceFile(r.vendorCount[c.vendor])
	r.vendorCount[c.vendor]++
	if c.file != "" {
		return
	}
	list, err := fs.ReadDir(r.sys, dir+"/drm")
	if err != nil {
		return
	}
	for _, e := range list {
		if strings.HasPrefix(e.Name(), "renderD") {
			c.file = "/dev/dri/" + e.Name()
		}
	}
}

// idFor returns the ID of a NUMA domain or bridge, assigning a new one on first use.
func (r *sysfsReader) idFor(name string) int {
	if r.ids[name] == 0 {
		r.ids[name] = len(r.ids) + 1
	}
	return r.ids[name]
}

// bridges returns the host bridge and PCI bridges above a device. They are the path elements of
// its sysfs link, such as pci0000:00/0000:00:01.0/0000:01:00.0.
func (r *sysfsReader) bridges(dir, bus string) []string {
	link, err := fs.ReadLink(r.sys, dir)
	if err != nil {
		return []string{"pci" + bus[:min(7, len(bus))]}
	}
	var out []string
	for _, part := range strings.Split(path.Dir(link), "/") {
		if strings.HasPrefix(part, "pci") || len(out) > 0 {
			out = append(out, part)
		}
	}
	return out
}

// kfdXGMI is the type of an XGMI link in the kfd driver's topology
// (HSA_IOLINKTYPE_XGMI of the kernel's kfd_crat.h).
const kfdXGMI = "11"

// addXGMILinks records the links between AMD GPUs.
func (r *sysfsReader) addXGMILinks() {
	const nodes = "class/kfd/kfd/topology/nodes"
	list, err := fs.ReadDir(r.sys, nodes)
	if err != nil {
		return
	}
	gpu := map[string]int{} // GPU index by kfd node number
	for _, e := range list {
		p := parseProperties(r.readFile(nodes + "/" + e.Name() + "/properties"))
		domain, _ := strconv.ParseUint(p["domain"], 10, 32)
		loc, err := strconv.ParseUint(p["location_id"], 10, 32)
		if err != nil || loc == 0 {
			continue
		}
		bus := fmt.Sprintf("%04x:%02x:%02x.%x", domain, loc>>8&255, loc>>3&31, loc&7)
		if at := slices.IndexFunc(r.gpus, func(c pciDevice) bool { return c.bus == bus }); at >= 0 {
			gpu[e.Name()] = at
		}
	}
	for _, e := range list {
		from, ok := gpu[e.Name()]
		links, err := fs.ReadDir(r.sys, nodes+"/"+e.Name()+"/io_links")
		if !ok || err != nil {
			continue
		}
		for _, l := range links {
			p := parseProperties(r.readFile(nodes + "/" + e.Name() + "/io_links/" + l.Name() + "/properties"))
			if to, ok := gpu[p["node_to"]]; ok && to != from && p["type"] == kfdXGMI {
				r.addLink(from, to, gres.NewLink(gres.XGMI, 1))
			}
		}
	}
}

// parseProperties parses lines of the form "name value".
func parseProperties(text string) map[string]string {
	out := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
			out[name] = value
		}
	}
	return out
}
