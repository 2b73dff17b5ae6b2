package topo

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"sort"
	"strconv"
	"strings"

	"muster/gres"
)

// These types mirror the NCCL_TOPO_FILE format, which NCCL_TOPO_DUMP_FILE produces. RCCL's variant
// adds xgmi elements.

type ncclSystem struct {
	CPUs []ncclCPU `xml:"cpu"`
}

type ncclCPU struct {
	NUMA     string    `xml:"numaid,attr"`
	Affinity string    `xml:"affinity,attr"`
	PCI      []ncclPCI `xml:"pci"`
}

type ncclPCI struct {
	Bus   string    `xml:"busid,attr"`
	Class string    `xml:"class,attr"`
	PCI   []ncclPCI `xml:"pci"`
	GPU   *ncclGPU  `xml:"gpu"`
	Nets  []ncclNet `xml:"nic>net"`
}

type ncclGPU struct {
	Dev    string     `xml:"dev,attr"`
	NVLink []ncclLink `xml:"nvlink"`
	XGMI   []ncclLink `xml:"xgmi"`
}

type ncclLink struct {
	Target string `xml:"target,attr"`
	Count  uint8  `xml:"count,attr"`
	Class  string `xml:"tclass,attr"`
}

type ncclNet struct {
	Name string `xml:"name,attr"`
}

// ncclReader builds a pciTree from the elements of an NCCL topology.
type ncclReader struct {
	pciTree
	next int // last ID given to a NUMA domain or bridge
	gpu  []*ncclGPU
	dev  []int
}

func parseNCCL(text []byte) (*Machine, error) {
	var s ncclSystem
	if err := xml.NewDecoder(bytes.NewReader(text)).Decode(&s); err != nil {
		return nil, fmt.Errorf("parse NCCL topology: %w", err)
	}
	var r ncclReader
	for i := range s.CPUs {
		c := &s.CPUs[i]
		numa, err := strconv.Atoi(c.NUMA)
		if err != nil {
			numa = -1
		}
		r.next++
		if err := r.walk(c.PCI, []int{r.next}, &pciDevice{cpus: parseCPUMask(c.Affinity), numa: numa}); err != nil {
			return nil, err
		}
	}
	r.sortGPUs()
	r.addLinks()
	m, err := r.machineWithGPUs()
	if err != nil {
		return nil, fmt.Errorf("parse NCCL topology: %w", err)
	}
	return m, nil
}

func (r *ncclReader) walk(list []ncclPCI, ancestors []int, domain *pciDevice) error {
	if len(ancestors) > 64 {
		return fmt.Errorf("parse NCCL topology: bridges are nested more than 64 deep")
	}
	for i := range list {
		p := &list[i]
		c := pciDevice{bus: strings.ToLower(p.Bus), ancestors: ancestors, cpus: domain.cpus, numa: domain.numa}
		class := strings.TrimPrefix(strings.ToLower(p.Class), "0x")
		switch {
		case p.GPU != nil, isGPU(class):
			r.gpus = append(r.gpus, c)
			r.gpu = append(r.gpu, p.GPU)
			dev := len(r.dev)
			if p.GPU != nil {
				if n, err := strconv.Atoi(p.GPU.Dev); err == nil {
					dev = n
				}
			}
			r.dev = append(r.dev, dev)
		case strings.HasPrefix(class, "02"):
			// NCCL lists only the NICs that it uses for RDMA, whatever their PCI class.
			c.name = "NIC" + strconv.Itoa(len(r.nics))
			c.rdma = true
			if len(p.Nets) > 0 && p.Nets[0].Name != "" {
				c.name = p.Nets[0].Name
			}
			r.nics = append(r.nics, c)
		}
		if len(p.PCI) > 0 {
			r.next++
			below := append(append([]int(nil), ancestors...), r.next)
			if err := r.walk(p.PCI, below, domain); err != nil {
				return err
			}
		}
	}
	return nil
}

// isGPU reports whether a PCI class code denotes a GPU: a 3D controller, a non-VGA display
// controller or a processing accelerator.
func isGPU(class string) bool {
	return strings.HasPrefix(class, "0302") || strings.HasPrefix(class, "0380") || strings.HasPrefix(class, "12")
}

// sortGPUs orders the GPUs by device number.
func (r *ncclReader) sortGPUs() {
	sort.Stable(byDev{r})
}

type byDev struct{ *ncclReader }

func (b byDev) Len() int           { return len(b.dev) }
func (b byDev) Less(i, k int) bool { return b.dev[i] < b.dev[k] }
func (b byDev) Swap(i, k int) {
	b.gpus[i], b.gpus[k] = b.gpus[k], b.gpus[i]
	b.gpu[i], b.gpu[k] = b.gpu[k], b.gpu[i]
	b.dev[i], b.dev[k] = b.dev[k], b.dev[i]
}

// addLinks records the NVLink and XGMI connections. Links to PCI class 0680 go to an NVSwitch.
func (r *ncclReader) addLinks() {
	at := map[string]int{}
	for i := range r.gpus {
		at[r.gpus[i].bus] = i
	}
	switched := make([]int, len(r.gpus))
	for i, g := range r.gpu {
		if g == nil {
			continue
		}
		for _, l := range g.NVLink {
			if k, ok := at[strings.ToLower(l.Target)]; ok && k != i {
				r.addLink(i, k, gres.NewLink(gres.NV, l.Count))
			} else if strings.HasPrefix(strings.TrimPrefix(l.Class, "0x"), "0680") {
				switched[i] += int(l.Count)
			}
		}
		for _, l := range g.XGMI {
			if k, ok := at[strings.ToLower(l.Target)]; ok && k != i {
				r.addLink(i, k, gres.NewLink(gres.XGMI, l.Count))
			}
		}
	}
	r.pciTree.linkThroughSwitch(switched)
}

// linkThroughSwitch connects every pair of GPUs that have NVSwitch lanes, with the smaller of
// their lane counts.
func (t *pciTree) linkThroughSwitch(lanes []int) {
	for i := range lanes {
		for k := range i {
			if n := min(lanes[i], lanes[k], 255); n > 0 {
				t.addLink(i, k, gres.NewLink(gres.NV, uint8(n)))
			}
		}
	}
}
