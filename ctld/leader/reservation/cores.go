package reservation

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// freeResources returns the cores and GRES of a node that are available to the reservation: those
// not held by a concurrent reservation or by a job that may still be running when it starts.
func (s *Selector) freeResources(id job.NodeID) placement.Resources {
	n := s.snap.Node(id)
	if n == nil {
		return placement.Resources{}
	}
	h := lastingHost(n)
	free := h.Total()
	free.Devices = slices.Clone(free.Devices)
	pools := map[string]*placement.Resources{} // what each other reservation has left for its jobs
	for other := range s.snap.Reservations() {
		if !s.yieldsTo(other) {
			continue
		}
		for i, node := range other.Nodes {
			switch {
			case node != id:
			case i < len(other.Cores):
				part := h.ResourcesFor(int(other.Cores[i]), other.GRESOn(id))
				subtract(&free, &part)
				pools[other.Name] = &placement.Resources{Cores: part.Cores, Devices: make([]int64, len(h.Kinds))}
				copy(pools[other.Name].Devices, part.Devices)
			default:
				return placement.Resources{Devices: make([]int64, len(h.Kinds))}
			}
		}
	}
	var busy bitset.Set // jobs may share cores
	for j, share := range s.heldShares(id) {
		held := h.ResourcesOf(share)
		before := busy.Len()
		busy.Union(h.BlockedCores(share))
		held.Cores = busy.Len() - before
		subtract(cmp.Or(pools[j.Alloc.Reservation], &free), &held)
	}
	for _, pool := range pools { // their jobs may hold more than they have
		free.Cores += min(0, pool.Cores)
		for k, n := range pool.Devices {
			free.Devices[k] += min(0, n)
		}
	}
	return free
}

// subtract removes the cores and GRES of r from free.
func subtract(free, r *placement.Resources) {
	free.Cores -= r.Cores
	for k, n := range r.Devices {
		free.Devices[k] -= n
	}
}

// FreeCores returns the number of cores on a node that are available to the reservation.
func (s *Selector) FreeCores(id job.NodeID) int { return s.freeResources(id).Cores }

// allocateCores reserves d.Cores cores on the named nodes, on d.Nodes nodes, or on as many nodes
// as possible. Each node contributes at least one core and the first nodes supply the rest.
func (s *Selector) allocateCores(d *Demand) bool {
	v := s.value
	var nodes []*partition.Node
	if d.NodesNamed {
		for _, id := range v.Nodes {
			if n := s.snap.Node(id); n != nil {
				nodes = append(nodes, n)
			}
		}
	} else {
		nodes = s.pickForCores(cmp.Or(d.Nodes, d.Cores), d.Cores)
	}
	coresByNode, ok := s.distributeCores(nodes, d.Cores)
	if !ok || len(nodes) < d.Nodes {
		return false
	}
	if !d.NodesNamed {
		var names []string
		for _, n := range nodes {
			names = append(names, n.Name)
		}
		s.SetNodes(names)
	}
	v.Cores = nil
	v.CoreCount = uint32(d.Cores)
	v.GRES = nil
	for _, id := range v.Nodes {
		v.Cores = append(v.Cores, uint32(coresByNode[id]))
	}
	return true
}

// pickForCores returns the first count nodes that have a free core or, if those cannot supply total
// cores, the nodes that have the most.
func (s *Selector) pickForCores(count, total int) []*partition.Node {
	var nodes []*partition.Node
	free := map[job.NodeID]int{}
	for _, name := range s.PartitionNodes() {
		if n := s.snap.NodeByName(name); s.isSelectable(n) && s.hasFeatures(n) {
			if free[n.ID] = s.FreeCores(n.ID); free[n.ID] > 0 {
				nodes = append(nodes, n)
			}
		}
	}
	count = min(count, len(nodes))
	if _, ok := s.distributeCores(nodes[:count], total); !ok {
		slices.SortStableFunc(nodes, func(a, b *partition.Node) int { return cmp.Compare(free[b.ID], free[a.ID]) })
	}
	return nodes[:count]
}

// distributeCores spreads total cores over nodes and returns the count for each, or false if they
// have too few free.
func (s *Selector) distributeCores(nodes []*partition.Node, total int) (coresByNode map[job.NodeID]int, ok bool) {
	coresByNode = map[job.NodeID]int{}
	left := total
	for i, n := range nodes {
		share := min(s.FreeCores(n.ID), left-(len(nodes)-1-i))
		if share <= 0 {
			return nil, false
		}
		coresByNode[n.ID] = share
		left -= share
	}
	return coresByNode, left == 0
}
