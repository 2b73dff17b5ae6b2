package fit

import (
	"cmp"
	"slices"

	"muster/job"
)

// ChooseSpares returns a copy of the allocation of slot s in which the given number of shares are
// spares and follow the others. The workers keep their order.
//
// In order of importance, a spare is not named in --nodelist, is large enough to replace any worker,
// lacks the features of --prefer, and is in the leaf with the fewest of the job's nodes.
func (f *Finder) ChooseSpares(q *Query, s *Slot, alloc job.Allocation, spares int) job.Allocation {
	if spares == 0 {
		return alloc
	}
	leafOf := func(i int) int {
		if q.network == nil || q.Need.Contiguous {
			return -1
		}
		return q.network.leafOf[s.Nodes[i].Candidate]
	}
	named := map[string]bool{}
	for _, name := range q.request().Placement.Nodes {
		named[name] = true
	}
	inLeaf := map[int]int{}
	order := make([]int, len(s.Nodes))
	for i := range order {
		order[i] = i
		inLeaf[leafOf(i)]++
	}
	isFallback := func(i int) bool { return q.isFallback(f.host(s.Nodes[i].Candidate)) }
	slices.SortStableFunc(order, func(i, k int) int {
		a := &alloc.Nodes[i]
		b := &alloc.Nodes[k]
		return cmp.Or(
			falseFirst(!named[a.Name], !named[b.Name]),
			cmp.Compare(a.GPUs(), b.GPUs()),
			cmp.Compare(a.CPUs, b.CPUs),
			cmp.Compare(a.MemoryMB, b.MemoryMB),
			falseFirst(isFallback(i), isFallback(k)),
			cmp.Compare(inLeaf[leafOf(k)], inLeaf[leafOf(i)]),
		)
	})
	workers := max(1, len(order)-spares)
	slices.Sort(order[:workers])
	slices.Sort(order[workers:])

	shares := make([]job.Share, len(order))
	for rank, i := range order {
		shares[rank] = alloc.Nodes[i]
		shares[rank].Spare = rank >= workers
	}
	alloc.Nodes = shares
	alloc.BatchNode = shares[0].Node
	return alloc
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
