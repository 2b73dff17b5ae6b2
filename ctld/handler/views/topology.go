package views

import (
	"cmp"
	"slices"
	"strconv"

	v1 "muster/api/v1"
	"muster/gres"
	"muster/partition"
)

// linkMatrix addresses a node's GPUs and NICs by their rows in gres.Links: GPUs first, then NICs.
type linkMatrix struct {
	inventory *gres.Inventory
	gpus      []*gres.Device
}

// buildTopology derives the tree of NUMA domains and PCIe switches from a node's link matrix.
func buildTopology(n *partition.Node) v1.NodeTopology {
	m := linkMatrix{inventory: &n.GRES}
	for i := range n.GRES.Devices {
		if d := &n.GRES.Devices[i]; d.IsLinked() {
			m.gpus = append(m.gpus, d)
		}
	}
	rows := make([]int, m.size())
	for i := range rows {
		rows[i] = i
	}
	topology := v1.NodeTopology{Domains: []v1.TopologyDomain{}, Fabrics: []v1.TopologyFabric{}, OtherNICs: []v1.TopologyNIC{}}
	for _, group := range connectedGroups(rows, m.shareDomain) {
		if m.isGPU(group[0]) {
			topology.Domains = append(topology.Domains, m.domain(group, n.Size()))
		} else {
			topology.OtherNICs = append(topology.OtherNICs, m.branch(group).NICs...)
		}
	}
	for _, group := range connectedGroups(rows[:len(m.gpus)], m.shareFabric) {
		if len(group) > 1 {
			topology.Fabrics = append(topology.Fabrics, m.fabric(group))
		}
	}
	return topology
}

// deviceName names a GRES device, as in "gpu3".
func deviceName(gresName string, index int) string { return gresName + strconv.Itoa(index) }

// connectedGroups splits ascending rows into connected components, and sorts each.
func connectedGroups(rows []int, isConnected func(a, b int) bool) [][]int {
	var groups [][]int
	remaining := slices.Clone(rows)
	for len(remaining) > 0 {
		group := []int{remaining[0]}
		remaining = remaining[1:]
		for i := 0; i < len(group); i++ {
			unconnected := remaining[:0]
			for _, row := range remaining {
				if isConnected(group[i], row) {
					group = append(group, row)
				} else {
					unconnected = append(unconnected, row)
				}
			}
			remaining = unconnected
		}
		slices.Sort(group)
		groups = append(groups, group)
	}
	return groups
}

func (m linkMatrix) size() int          { return len(m.gpus) + len(m.inventory.NICs) }
func (m linkMatrix) isGPU(row int) bool { return row < len(m.gpus) }

func (m linkMatrix) link(a, b int) gres.Link {
	if len(m.inventory.Links) != m.size()*m.size() {
		return gres.NewLink(gres.Unknown, 0)
	}
	return m.inventory.Links[a*m.size()+b]
}

// shareDomain reports whether two devices are in one NUMA domain. An NVLink hides the PCIe path between
// two GPUs, so their cores decide in that case.
func (m linkMatrix) shareDomain(a, b int) bool {
	switch m.link(a, b).Path() {
	case gres.SYS:
		return false
	case gres.NODE, gres.PHB, gres.PXB, gres.PIX:
		return true
	}
	return m.isGPU(a) && m.isGPU(b) && m.gpus[a].Cores.Equal(m.gpus[b].Cores)
}

func (m linkMatrix) shareSwitch(a, b int) bool {
	path := m.link(a, b).Path()
	return path == gres.PXB || path == gres.PIX
}

func (m linkMatrix) shareFabric(a, b int) bool {
	path := m.link(a, b).Path()
	return path == gres.NV || path == gres.XGMI
}

func (m linkMatrix) domain(rows []int, hardware partition.Hardware) v1.TopologyDomain {
	domain := v1.TopologyDomain{NICs: []v1.TopologyNIC{}}
	if cores := m.gpus[rows[0]].Cores; !cores.Empty() {
		domain.Cores = gres.FormatIndex(cores)
		coresPerSocket := int(hardware.CoresPerSocket)
		if hardware.Sockets > 1 && coresPerSocket > 0 && cores.Next(0)/coresPerSocket == cores.Max()/coresPerSocket {
			domain.Socket = new(cores.Max() / coresPerSocket)
		}
	}
	for _, group := range connectedGroups(rows, m.shareSwitch) {
		branch := m.branch(group)
		if len(branch.GPUs) > 0 {
			domain.Branches = append(domain.Branches, branch)
		} else {
			domain.NICs = append(domain.NICs, branch.NICs...)
		}
	}
	return domain
}

func (m linkMatrix) branch(rows []int) v1.TopologyBranch {
	branch := v1.TopologyBranch{Switch: len(rows) > 1, NICs: []v1.TopologyNIC{}}
	for _, row := range rows {
		if m.isGPU(row) {
			gpu := m.gpus[row]
			branch.GPUs = append(branch.GPUs, v1.TopologyGPU{Name: deviceName(gpu.Name, gpu.Index), Type: gpu.Type})
			continue
		}
		nic := row - len(m.gpus)
		branch.NICs = append(branch.NICs, v1.TopologyNIC{Name: m.inventory.NICs[nic].Name, Role: m.inventory.NICRole(nic).String()})
	}
	return branch
}

func (m linkMatrix) fabric(rows []int) v1.TopologyFabric {
	fabric := v1.TopologyFabric{Kind: "NVLink", FullMesh: true}
	for i, a := range rows {
		fabric.GPUs = append(fabric.GPUs, deviceName(m.gpus[a].Name, m.gpus[a].Index))
		for _, b := range rows[:i] {
			if !m.shareFabric(a, b) {
				fabric.FullMesh = false
				continue
			}
			link := m.link(a, b)
			if link.Path() == gres.XGMI {
				fabric.Kind = "Infinity Fabric"
			}
			fabric.MinLinks = min(cmp.Or(fabric.MinLinks, link.Lanes()), link.Lanes())
			fabric.MaxLinks = max(fabric.MaxLinks, link.Lanes())
		}
	}
	return fabric
}
