package fit

import (
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
)

// In a rail-optimized network, the GPUs with the same number on all nodes share a switch. A job on
// several nodes therefore gets the same device numbers on each, where it can.

// deviceSets holds the numbers of a node's busy devices, by kind. It may be shorter than Host.Kinds.
type deviceSets []*bitset.Set

func (d deviceSets) ofKind(k int) *bitset.Set {
	if k < len(d) {
		return d[k]
	}
	return nil
}

// freeOf returns the devices of a numbered kind that are not in d.
func (d deviceSets) freeOf(h *placement.Host, k int) *bitset.Set {
	free := h.Kinds[k].Index.Clone()
	free.Subtract(d.ofKind(k))
	return free
}

// busyDevicesOf is like busyDevices, for reading only.
func (al *allocator) busyDevicesOf(node int) deviceSets {
	if devices := al.nodes[node].devices; devices != nil {
		return devices
	}
	return al.view.Nodes[node].BusyDevices
}

// freeGPUs returns the numbers of a node's free accelerators.
func (al *allocator) freeGPUs(node int) *bitset.Set {
	h := al.view.Nodes[node].Host
	free := &bitset.Set{}
	for _, k := range h.Accelerators {
		if h.Kinds[k].Index != nil {
			free.Union(al.busyDevicesOf(node).freeOf(h, k))
		}
	}
	return free
}

// bestRails returns the numbers of the count best free GPUs for an assignment, or nil if its node
// is not known to have rails.
func (al *allocator) bestRails(a *placement.Assignment, count int) *bitset.Set {
	h := al.view.Nodes[a.Candidate].Host
	for _, k := range h.Accelerators {
		if layout := h.Kinds[k].Layout; a.Devices[k] > 0 && layout != nil && layout.HasRails() {
			return layout.Choose(&gres.Selection{Free: al.busyDevicesOf(a.Candidate).freeOf(h, k), Count: count, Fabric: true})
		}
	}
	return nil
}

// railVotes counts, by device number, the nodes of a job that can provide that GPU. Each node takes
// the GPUs with the most votes and withdraws its other votes, so that later nodes follow it.
type railVotes []int

// countRails returns the votes of a job's nodes, or nil if it has one node or no GPUs.
func (al *allocator) countRails(nodes []placement.Assignment) railVotes {
	first := &nodes[0]
	if len(nodes) == 1 || al.view.Nodes[first.Candidate].Host.CountAccelerators(&first.Resources) == 0 {
		return nil
	}
	var votes railVotes
	for i := range nodes {
		for gpu := range al.freeGPUs(nodes[i].Candidate).All {
			for len(votes) <= gpu {
				votes = append(votes, 0)
			}
			votes[gpu]++
		}
	}
	return votes
}

// withdraw removes a node's votes for the free GPUs that are not in its share.
func (votes railVotes) withdraw(al *allocator, node int, share *job.Share) {
	if votes == nil {
		return
	}
	h := al.view.Nodes[node].Host
	unused := al.freeGPUs(node)
	for _, d := range share.GRES {
		if len(h.Accelerators) > 0 && d.Name == h.Kinds[h.Accelerators[0]].Name {
			unused.Subtract(d.Index)
		}
	}
	for gpu := range unused.All {
		votes[gpu]--
	}
}
