package fit

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// AssignRoles returns the allocation of slot s with its shares numbered by segment, and with the spares of
// request r marked and moved behind the others. The workers keep their order. It does not modify alloc's shares.
func (f *Finder) AssignRoles(q *Query, s *Slot, alloc job.Allocation, r *job.Request) job.Allocation {
	size := int(q.request().Placement.Segment) // with the segment's spares
	if r.Recovery.SpareNodes == 0 && (size <= 1 || size >= len(s.Nodes)) {
		return alloc
	}
	if size <= 1 {
		size = len(s.Nodes)
	}
	var workers, spares []job.Share
	for first := 0; first < len(s.Nodes); first += size {
		end := min(first+size, len(s.Nodes))
		isSpare := f.chooseSpares(q, s.Nodes[first:end], alloc.Nodes[first:end], int(r.Recovery.SpareNodes))
		for i, share := range alloc.Nodes[first:end] {
			share.Segment = uint32(first / size)
			share.AssignRole(isSpare.Has(i))
			if share.IsSpare() {
				spares = append(spares, share)
			} else {
				workers = append(workers, share)
			}
		}
	}
	alloc.Nodes = append(workers, spares...)
	alloc.BatchNode = workers[0].Node
	return alloc
}

// chooseSpares returns the indexes of the given number of spares among the nodes of a segment, and their shares.
//
// In order of importance, a spare is not named in --nodelist, is large enough to replace any worker,
// lacks the features of --prefer, is in the NVLink domain with the most nodes for each spare, and is in the leaf
// with the fewest of the job's nodes.
func (f *Finder) chooseSpares(q *Query, nodes []placement.Assignment, shares []job.Share, spares int) *bitset.Set {
	if spares == 0 {
		return nil
	}
	leafOf := func(i int) int {
		if q.network == nil || q.Need.Contiguous {
			return -1
		}
		return q.network.leafOf[nodes[i].Candidate]
	}
	named := map[string]bool{}
	for _, name := range q.request().Placement.Nodes {
		named[name] = true
	}
	inLeaf := map[int]int{}
	order := make([]int, len(nodes))
	for i := range order {
		order[i] = i
		inLeaf[leafOf(i)]++
	}
	covered := f.nodesPerSpare(q, nodes, shares)
	isFallback := func(i int) bool { return q.isFallback(f.host(nodes[i].Candidate)) }
	slices.SortStableFunc(order, func(i, k int) int {
		a := &shares[i]
		b := &shares[k]
		return cmp.Or(
			falseFirst(!named[a.Name], !named[b.Name]),
			cmp.Compare(a.GPUs(), b.GPUs()),
			cmp.Compare(a.CPUs, b.CPUs),
			cmp.Compare(a.MemoryMB, b.MemoryMB),
			falseFirst(isFallback(i), isFallback(k)),
			cmp.Compare(covered[i], covered[k]),
			cmp.Compare(inLeaf[leafOf(k)], inLeaf[leafOf(i)]),
		)
	})
	return bitset.Of(order[max(1, len(order)-spares):]...)
}

// nodesPerSpare returns, for each node, how many workers of its NVLink domain there would be for each spare if it
// and the domain's later nodes were spares, in thousandths. It is 0 for a node whose replacement can be anywhere.
func (f *Finder) nodesPerSpare(q *Query, nodes []placement.Assignment, shares []job.Share) []int {
	domainOf := func(i int) partition.Domain {
		return f.host(nodes[i].Candidate).Node.ConfiningDomain(q.request(), &shares[i])
	}
	total := map[partition.Domain]int{}
	for i := range nodes {
		total[domainOf(i)]++
	}
	covered := make([]int, len(nodes))
	spares := map[partition.Domain]int{}
	for i := range slices.Backward(nodes) {
		if d := domainOf(i); d != "" {
			spares[d]++
			covered[i] = 1000 * (total[d] - spares[d]) / spares[d]
		}
	}
	return covered
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}
