// Package topo discovers and parses the topology of a node's GPUs and NICs.
//
// [Detect] reads it from the host, where the drivers list the devices and the PCI bus locates them.
// [Parse] reads it from the output of
// `nvidia-smi topo -m`, an NCCL topology file or hwloc XML. Both return a [Machine], which
// [Machine.Write] prints in nvidia-smi's format.
package topo

import (
	"bytes"
	"errors"
	"fmt"

	"muster/gres"
	"muster/gres/gpumon"
	"muster/internal/bitset"
	"muster/internal/textfile"
)

// maxDevices limits the total number of GPUs and NICs in a topology.
const maxDevices = 256

// Machine is the topology of one node. Device.Cores holds the operating system's numbers of the
// nearby CPUs, or nil if they are unknown.
type Machine struct {
	gres.Inventory
	NUMA        []int         // NUMA domain of each GPU; -1 if unknown
	BusIDs      []string      // PCI address of each GPU; set only by Detect
	Vendors     []gres.Vendor // vendor of each GPU; set only by Detect
	LacksSlices []bool        // whether each GPU is in MIG mode without instances; set only by Detect
	Slices      map[int]Slice // MIG slices, by GPU index
	// Withheld lists further device files through which the GPUs' library would find a device, now or after a card is
	// partitioned. A job may open one only if it holds that device.
	Withheld []string
	// Foreign lists the files of devices that belong to other containers; see Grant.Exposed. No job may open them.
	Foreign []string
	// PrimaryNodes maps render nodes to the other DRM file of the same device, such as /dev/dri/card1.
	PrimaryNodes map[string]string
}

// Slice locates a MIG slice on its GPU.
type Slice struct {
	ParentFile string // device file of the GPU
	Instance   int    // GPU instance ID
}

// MaxBytes bounds the size of a topology file. The largest known one has 0.2 MB.
const MaxBytes = 16 << 20

// Parse detects the format of a topology description and parses it. It accepts the output of
// `nvidia-smi topo -m`, an NCCL or RCCL topology file, and hwloc XML.
func Parse(text []byte) (*Machine, error) {
	head := text[:min(len(text), 4096)]
	switch {
	case bytes.Contains(head, []byte("<system")):
		return parseNCCL(text)
	case bytes.Contains(head, []byte("<topology")):
		return parseHwloc(text)
	case bytes.Contains(text, []byte("GPU0")):
		return parseMatrix(textfile.Plain(string(text)))
	}
	return nil, errors.New("unknown topology format; want the output of nvidia-smi topo -m, an NCCL topology file or hwloc XML")
}

// pciDevice is a GPU or NIC with its position in the PCI tree.
type pciDevice struct {
	name        string
	bus         string // PCI bus ID in lower case
	ancestors   []int  // IDs of its ancestors, from the NUMA domain down to the nearest bridge
	cpus        *bitset.Set
	numa        int
	model       string
	uuid        string
	file        string // device file
	parentFile  string // for a MIG slice, the device file of its GPU
	instance    int    // for a MIG slice, its GPU instance ID
	vendor      gres.Vendor
	visibleEnv  string // see gres.Device.VisibleEnv
	rdma        bool
	lacksSlices bool
	peers       []gpumon.Peer
}

// pciTree is the intermediate form shared by all readers. A device's ancestors[0] is its NUMA
// domain and, if hasHostBridges is set, ancestors[1] is its host bridge.
type pciTree struct {
	gpus, nics     []pciDevice
	hasHostBridges bool
	peer           map[[2]int]gres.Link // direct GPU-to-GPU links, stored in both directions
}

// machine converts the tree into a Machine with a link matrix.
func (t *pciTree) machine() (*Machine, error) {
	if len(t.gpus)+len(t.nics) > maxDevices {
		return nil, fmt.Errorf("the topology has more than %d devices", maxDevices)
	}
	m := &Machine{}
	for i := range t.gpus {
		g := &t.gpus[i]
		m.Devices = append(m.Devices, gres.Device{Name: gres.GPU, Type: g.model, Index: i, UUID: g.uuid, Cores: g.cpus, File: g.file, VisibleEnv: g.visibleEnv})
		m.NUMA = append(m.NUMA, g.numa)
		if g.parentFile != "" {
			if m.Slices == nil {
				m.Slices = map[int]Slice{}
			}
			m.Slices[i] = Slice{ParentFile: g.parentFile, Instance: g.instance}
		}
	}
	for i := range t.nics {
		c := &t.nics[i]
		m.NICs = append(m.NICs, gres.NIC{Name: c.name, RDMA: c.rdma})
	}
	all := append(append([]pciDevice(nil), t.gpus...), t.nics...)
	for i := range all {
		for k := range all {
			l, known := t.peer[[2]int{i, k}]
			if !known {
				l = gres.NewLink(t.path(&all[i], &all[k], i == k), 0)
			}
			m.Links = append(m.Links, l)
		}
	}
	m.InferRoles()
	return m, nil
}

// path classifies the connection between two devices by their lowest common ancestor. A PCIe
// switch appears as an upstream and a downstream bridge, so devices at most one bridge below a
// common bridge share a switch.
func (t *pciTree) path(a, b *pciDevice, same bool) gres.Path {
	common := 0
	for common < len(a.ancestors) && common < len(b.ancestors) && a.ancestors[common] == b.ancestors[common] {
		common++
	}
	switch {
	case same:
		return gres.Self
	case common == 0:
		return gres.SYS
	case common == 1 && t.hasHostBridges:
		return gres.NODE
	case common == 1, common == 2 && t.hasHostBridges:
		return gres.PHB
	case len(a.ancestors)-common <= 1 && len(b.ancestors)-common <= 1:
		return gres.PIX
	}
	return gres.PXB
}

// machineWithGPUs is like machine but returns an error if the tree has no GPU.
func (t *pciTree) machineWithGPUs() (*Machine, error) {
	if len(t.gpus) == 0 {
		return nil, errors.New("the topology contains no device with a GPU's PCI class; use the output of nvidia-smi topo -m, of lstopo with I/O devices, or a file created with NCCL_TOPO_DUMP_FILE")
	}
	return t.machine()
}

// addLink records a direct link between two GPUs.
func (t *pciTree) addLink(a, b int, l gres.Link) {
	if t.peer == nil {
		t.peer = map[[2]int]gres.Link{}
	}
	t.peer[[2]int{a, b}] = l
	t.peer[[2]int{b, a}] = l
}

// parseCPUMask parses a kernel CPU mask: comma-separated 32-bit hexadecimal words, most
// significant first. It returns nil if the mask is invalid or empty.
func parseCPUMask(text string) *bitset.Set {
	out := &bitset.Set{}
	words := bytes.Split([]byte(text), []byte(","))
	if len(words) > 512 {
		return nil
	}
	for i, w := range words {
		w = bytes.TrimPrefix(bytes.TrimSpace(w), []byte("0x"))
		if len(w) > 8 {
			return nil
		}
		var v uint32
		if len(w) > 0 {
			if _, err := fmt.Sscanf(string(w), "%x", &v); err != nil {
				return nil
			}
		}
		for b := range 32 {
			if v>>b&1 == 1 {
				out.Add(32*(len(words)-1-i) + b)
			}
		}
	}
	if out.Empty() {
		return nil
	}
	return out
}
