package job

import (
	"slices"

	"muster/internal/hostlist"
)

// Outputs show a job in one of two sizes, and never combine them in one group of fields:
//
//	Job.Listed          the nodes that work for it: NodeList, and the counts and per-node entries that go with that
//	Allocation.Charged  also its spares and the places of its failed nodes: AllocTRES, limits and bills

// Listed returns the part of a job's allocation that is in its NodeList: its workers, without the nodes that it has
// released by shrinking and, while it runs, without the nodes that have failed. Billing remains that of the whole. The job must
// have an allocation, and the result must not be modified.
func (j *Job) Listed() *Allocation {
	a := j.Alloc.without(func(s *Share) bool {
		return !s.HasRank() || s.IsPlaceholder() && j.State.IsActive()
	})
	if a == j.Alloc { // an imported job has only the totals
		return a
	}
	a.CPUs, a.MemoryMB = 0, 0
	for i := range a.Nodes {
		a.CPUs += a.Nodes[i].CPUs
		a.MemoryMB += a.Nodes[i].MemoryMB
	}
	return a
}

// Charged returns the part of an allocation that Resources adds up. The result must not be modified.
func (a *Allocation) Charged() *Allocation {
	return a.without(func(s *Share) bool { return !s.IsCharged() })
}

// without returns a copy of a that lacks the matching shares but still knows their names, or a itself if none matches.
func (a *Allocation) without(matches func(*Share) bool) *Allocation {
	rest := a
	for i := range a.Nodes {
		s := &a.Nodes[i]
		switch {
		case matches(s):
			if rest == a {
				rest = new(*a)
				rest.Nodes = slices.Clip(a.Nodes[:i])
				rest.Departed = slices.Clip(a.Departed)
			}
			rest.Departed = append(rest.Departed, DepartedNode{s.Node, s.Name})
		case rest != a:
			rest.Nodes = append(rest.Nodes, *s)
		}
	}
	return rest
}

// NodeList returns the nodes of Listed as a hostlist. It is sorted, as in Slurm, unless the job recovers in place: a replacement
// takes the rank of the failed node, and scripts derive ranks from the list.
func (j *Job) NodeList() string {
	shares := j.Listed().Nodes
	if len(shares) == 1 {
		return shares[0].Name
	}
	names := make([]string, len(shares))
	for i := range shares {
		names[i] = shares[i].Name
	}
	if !j.NodeFailAction().IsInPlace() {
		hostlist.Sort(names)
	}
	return hostlist.Compress(names)
}
