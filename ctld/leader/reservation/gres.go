package reservation

import (
	"cmp"
	"slices"
	"strings"

	"muster/gres"
	"muster/partition"
	"muster/partition/placement"
)

// MatchesGRES reports whether a GRES kind satisfies the name and optional type of a requested
// item. As for jobs, an item without a type does not match MIG slices.
func MatchesGRES(k *gres.Kind, it *gres.Item) bool {
	return k.Name == it.Name && (it.Type == "" && !k.Slice || strings.EqualFold(k.Type, it.Type))
}

// nodeShare holds the cores and GRES that one node contributes to a reservation.
type nodeShare struct {
	node        *partition.Node
	cores, free int
	devices     gres.Spec
	freeDevices []int64 // indexed like node.GRES.Kinds
}

// allocateGRES reserves the GRES in d on the named nodes, on d.Nodes nodes as evenly as they have room, or by filling
// one node after another until the demand is met.
func (s *Selector) allocateGRES(d *Demand) bool {
	v := s.value
	count := d.Nodes
	names := s.PartitionNodes()
	if d.NodesNamed {
		count = len(v.Nodes)
		names = nil
		for _, id := range v.Nodes {
			names = append(names, s.snap.Node(id).Name)
		}
	} else if len(d.GRESPerNode) > 0 {
		count = max(1, count)
	}
	if s.allocateGRESOn(names, count, d) {
		return true
	}

	// The first nodes may have too little, although others have enough.
	most := map[string]uint64{}
	for _, name := range names {
		n := s.snap.NodeByName(name)
		free := s.freeResources(n.ID)
		for i := range d.GRES {
			most[name] += takeGRES(new(gres.Spec), n.GRES.Kinds(), free.Devices, &d.GRES[i], d.GRES[i].Count)
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(most[b], most[a]) })
	return s.allocateGRESOn(names, count, d)
}

// allocateGRESOn takes the first count of the named nodes that can contribute, or as many as it needs if count is 0.
func (s *Selector) allocateGRESOn(names []string, count int, d *Demand) bool {
	v := s.value
	left := slices.Clone(d.GRES)
	var shares []nodeShare
	for _, name := range names {
		if n := s.snap.NodeByName(name); d.NodesNamed || s.isSelectable(n) && s.hasFeatures(n) {
			if p, ok := s.takeShare(n, d, left, count-len(shares)); ok {
				shares = append(shares, p)
			} else if d.NodesNamed {
				return false
			}
		}
		if count > 0 && len(shares) == count {
			break
		}
		if count == 0 && isSatisfied(left) {
			break
		}
	}
	for k := range shares { // what a later node lacked of its even part
		for i := range left {
			p := &shares[k]
			left[i].Count -= takeGRES(&p.devices, p.node.GRES.Kinds(), p.freeDevices, &left[i], left[i].Count)
		}
	}
	enoughNodes := len(shares) >= max(1, count)
	if !isSatisfied(left) || !enoughNodes || !spreadCores(shares, d.Cores) {
		return false
	}
	names = nil
	for _, p := range shares {
		names = append(names, p.node.Name)
	}
	s.SetNodes(names)
	v.Cores = nil
	v.CoreCount = 0
	v.GRES = nil
	for _, id := range v.Nodes {
		p := &shares[slices.IndexFunc(shares, func(p nodeShare) bool { return p.node.ID == id })]
		v.Cores = append(v.Cores, uint32(p.cores))
		v.CoreCount += uint32(p.cores)
		for _, it := range p.devices {
			v.GRES = append(v.GRES, partition.ReservedGRES{Node: id, Item: it})
		}
	}
	return true
}

// isSatisfied reports whether no GRES in list remain to be allocated.
func isSatisfied(list gres.Spec) bool {
	return !slices.ContainsFunc(list, func(it gres.Item) bool { return it.Count > 0 })
}

// takeShare computes a node's contribution and subtracts it from left, the GRES still to be
// allocated on the given number of nodes (0 means any number). It returns false if the node has
// too little free.
func (s *Selector) takeShare(n *partition.Node, d *Demand, left gres.Spec, nodes int) (p nodeShare, ok bool) {
	free := s.freeResources(n.ID)
	p = nodeShare{node: n, cores: d.CoresPerNode, free: free.Cores, freeDevices: free.Devices}
	switch whole := placement.NewHost(n).Cores; {
	case len(d.GRESPerNode) > 0:
		p.cores = max(1, p.cores)
	case d.Cores == 0 && free.Cores < whole:
		return p, false
	case d.Cores == 0:
		p.cores = whole
	}
	if free.Cores < max(1, p.cores) {
		return p, false
	}
	kinds := n.GRES.Kinds()
	for _, it := range d.GRESPerNode {
		if takeGRES(&p.devices, kinds, free.Devices, &it, it.Count) < it.Count {
			return p, false
		}
	}
	for i := range left {
		limit := left[i].Count
		if nodes > 0 {
			limit = (limit + uint64(nodes) - 1) / uint64(nodes)
		}
		left[i].Count -= takeGRES(&p.devices, kinds, free.Devices, &left[i], limit)
	}
	return p, len(p.devices) > 0
}

// takeGRES moves up to limit devices that match it from free, which is indexed like kinds, into
// to. It returns how many it moved.
func takeGRES(to *gres.Spec, kinds []gres.Kind, free []int64, it *gres.Item, limit uint64) (got uint64) {
	for k := range kinds {
		if !MatchesGRES(&kinds[k], it) {
			continue
		}
		if n := min(limit-got, uint64(max(0, free[k]))); n > 0 {
			at := slices.IndexFunc(*to, func(x gres.Item) bool { return x.Name == kinds[k].Name && x.Type == kinds[k].Type })
			if at < 0 {
				at = len(*to)
				*to = append(*to, gres.Item{Name: kinds[k].Name, Type: kinds[k].Type})
			}
			(*to)[at].Count += n
			free[k] -= int64(n)
			got += n
		}
	}
	return got
}

// spreadCores distributes total cores over the shares, evenly where they have room, and reports whether
// they fit. A total of 0 leaves the shares unchanged.
func spreadCores(shares []nodeShare, total int) bool {
	if total == 0 {
		return true
	}
	left := total
	freeLater := 0 // on the nodes after the current one
	for _, p := range shares {
		freeLater += p.free
	}
	for i := range shares {
		p := &shares[i]
		nodes := len(shares) - i
		freeLater -= p.free
		p.cores = min(p.free, max((left+nodes-1)/nodes, left-freeLater))
		left -= p.cores
		if p.cores == 0 {
			return false
		}
	}
	return left == 0
}

// canSupply reports whether a node has the given cores and GRES available for the reservation.
func (s *Selector) canSupply(n *partition.Node, cores uint32, devices gres.Spec) bool {
	free := s.freeResources(n.ID)
	kinds := n.GRES.Kinds()
	for _, it := range devices {
		k := slices.IndexFunc(kinds, func(k gres.Kind) bool { return k.Name == it.Name && k.Type == it.Type })
		if k < 0 || free.Devices[k] < int64(it.Count) {
			return false
		}
	}
	return free.Cores >= int(cores)
}
