package topo

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/gres"
	"muster/gres/gpumon"
)

// AMD's, Hygon's and Intel's drivers give each device a DRM render node. AMD's compute driver, kfd, lists its devices in sysfs
// (Linux, drivers/gpu/drm/amd/amdkfd/kfd_topology.c).
const (
	renderDir = "/dev/dri/"
	kfdNodes  = "sys/class/kfd/kfd/topology/nodes"
	kfdXGMI   = 11 // CRAT_IOLINK_TYPE_XGMI in kfd_crat.h
	// kfdHopWeight is KFD_CRAT_XGMI_WEIGHT in kfd_crat.h, the weight of each XGMI link on the way between two whole GPUs.
	kfdHopWeight = 15
)

// kfdNode is a GPU, or a partition of one.
type kfdNode struct {
	name       string
	busID      string
	file       string // "" if it is unknown
	properties map[string]uint64
}

// readKFD returns the nodes in kfd's order.
func (h *Host) readKFD() []kfdNode {
	var nodes []kfdNode
	for _, name := range h.names(kfdNodes, "") {
		n := kfdNode{name: name, properties: h.readProperties(kfdNodes + "/" + name)}
		location := n.properties["location_id"]
		if location == 0 && n.properties["simd_count"] == 0 { // a CPU
			continue
		}
		slot := fmt.Sprintf("%04x:%02x:%02x.", n.properties["domain"], location>>8&255, location>>3&31)
		// A partition has its number in place of the function's.
		n.busID = cmp.Or(h.function(fmt.Sprint(slot, location&7)).busID, slot+"0")
		if minor := n.properties["drm_render_minor"]; minor > 0 {
			n.file = fmt.Sprint(renderDir, "renderD", minor)
		}
		nodes = append(nodes, n)
	}
	slices.SortStableFunc(nodes, func(a, b kfdNode) int { return cmp.Compare(len(a.name), len(b.name)) })
	return nodes
}

// readProperties parses the lines of the form "name number" in a directory of kfd.
func (h *Host) readProperties(dir string) map[string]uint64 {
	properties := map[string]uint64{}
	for line := range strings.Lines(h.read(dir + "/properties")) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if n, err := strconv.ParseUint(value, 10, 64); err == nil {
			properties[name] = n
		}
	}
	return properties
}

// renderDevices returns the devices of a card whose driver uses render nodes, and otherwise nil.
func (h *Host) renderDevices(f function) []gpumon.Device {
	if f.vendor != gres.AMD && f.vendor != gres.Hygon && f.vendor != gres.Intel || f.driver == "radeon" {
		return nil
	}
	nodes := slices.DeleteFunc(slices.Clone(h.kfd), func(n kfdNode) bool { return n.busID != f.busID || n.file == "" })
	if len(nodes) == 0 {
		file := h.drmFile(pciDevices+f.busID, "renderD")
		isSkippedByKFD := f.vendor == gres.AMD && !f.isAccelerator() && len(h.kfd) > 0
		if file == "" || isSkippedByKFD {
			return nil
		}
		nodes = []kfdNode{{file: file}}
	}
	model := h.productName(f, nodes[0]) + partitionMode(nodes)
	var devices []gpumon.Device
	for _, n := range nodes {
		devices = append(devices, gpumon.Device{BusID: f.busID, File: n.file, Model: model})
	}
	return devices
}

// productName returns the name of a card, or "". Desktop cards and virtual functions show none, so those are looked up in
// libdrm's table, or else named after their instruction set.
func (h *Host) productName(f function, n kfdNode) string {
	dir := pciDevices + f.busID
	if name := h.read(dir + "/product_name"); name != "" || f.vendor != gres.AMD {
		return name
	}
	key := strings.ToUpper(strings.ReplaceAll(f.device+",\t"+h.read(dir+"/revision")+",\t", "0x", ""))
	for _, table := range []string{"opt/amdgpu/share/libdrm/amdgpu.ids", "usr/share/libdrm/amdgpu.ids"} {
		for line := range strings.Lines(h.read(table)) {
			if name, ok := strings.CutPrefix(line, key); ok {
				return strings.TrimSpace(name)
			}
		}
	}
	if v := n.properties["gfx_target_version"]; v != 0 {
		return fmt.Sprintf("gfx%d%x%x", v/10000, v/100%100, v%100)
	}
	return ""
}

// partitionMode returns a suffix that names the mode of a card with the given nodes, or "" if the card is whole. The driver's own
// file cannot be read during a reset.
func partitionMode(nodes []kfdNode) string {
	modes := []string{1: "", 2: " DPX", 3: " TPX", 4: " QPX"}
	if len(nodes) >= len(modes) || len(nodes) > 1 && nodes[0].properties["num_xcc"] == 1 {
		return " CPX"
	}
	return modes[len(nodes)]
}

// partitionDirs returns the devices that amdgpu has reserved for partitions. They exist in every mode.
func (h *Host) partitionDirs() []string {
	const platform = "sys/devices/platform"
	var dirs []string
	for _, name := range h.names(platform, "amdgpu_xcp") {
		dirs = append(dirs, platform+"/"+name)
	}
	return dirs
}

// drmFile returns the file of a kind, "renderD" or "card", that belongs to the device in dir, or "".
func (h *Host) drmFile(dir, kind string) string {
	if names := h.names(dir+"/drm", kind); names != nil {
		return renderDir + names[0]
	}
	return ""
}

// primaryNodes returns Machine.PrimaryNodes.
func (h *Host) primaryNodes() map[string]string {
	dirs := h.partitionDirs()
	for _, f := range h.functions { // including those of other containers, whose files are denied
		dirs = append(dirs, pciDevices+f.busID)
	}
	nodes := map[string]string{}
	for _, dir := range dirs {
		if render := h.drmFile(dir, "renderD"); render != "" {
			nodes[render] = h.drmFile(dir, "card")
		}
	}
	return nodes
}

// addXGMILinks records the direct links between AMD's GPUs. Those within a card count double, so that a job's partitions share one.
//
// kfd lists a link between any two GPUs of a hive, although on an MI250 some reach each other only through others, and some have
// several links (kfd_fill_gpu_xgmi_link_to_gpu in kfd_crat.c).
func (h *Host) addXGMILinks(t *pciTree) {
	indexes := map[string]int{} // by the name of the node
	for _, n := range h.kfd {
		if at := slices.IndexFunc(t.gpus, func(d pciDevice) bool { return d.bus == n.busID && (n.file == "" || d.file == n.file) }); at >= 0 {
			indexes[n.name] = at
		}
	}
	for name, from := range indexes {
		dir := kfdNodes + "/" + name + "/io_links"
		for _, link := range h.names(dir, "") {
			p := h.readProperties(dir + "/" + link)
			isIndirect := p["weight"] > kfdHopWeight && p["weight"]%kfdHopWeight == 0 // partitions of two cards have 41
			switch to, ok := indexes[strconv.FormatUint(p["node_to"], 10)]; {
			case !ok || to == from || p["type"] != kfdXGMI || isIndirect:
			case t.gpus[from].bus == t.gpus[to].bus:
				t.addLink(from, to, gres.NewLink(gres.XGMI, 2))
			default:
				bonded := p["max_bandwidth"] / max(p["min_bandwidth"], 1) // the lowest is that of one link; both may be 0
				t.addLink(from, to, gres.NewLink(gres.XGMI, uint8(min(max(bonded, 1), math.MaxUint8))))
			}
		}
	}
}
