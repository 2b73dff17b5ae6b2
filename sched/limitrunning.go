package sched

import (
	"iter"
	"slices"

	"muster/job"
	"muster/sched/limits"
)

// payerHolds are the holds of a view, grouped by the counts that their jobs add to: a limit is about few of them,
// and only the records of these have to be looked at.
type payerHolds struct {
	groups [][]holdGroup // by the number of the payer; under 0 each hold is a group of its own
}

// holdGroup are the holds of one payer in one partition.
type holdGroup struct {
	partition string
	holds     []holdPlace
}

// holdPlace is a place in view.Nodes, and one in that node's Holds.
type holdPlace struct{ node, hold int32 }

// gather groups the holds of a view, in the memory of the one before.
func (p *payerHolds) gather(v *View) {
	for n := range p.groups {
		p.groups[n] = p.groups[n][:0]
	}
	for i := range v.Nodes {
		for k := range v.Nodes[i].Allocs {
			if h := &v.Nodes[i].Allocs[k]; h.Of != nil {
				g := p.groupOf(h)
				g.holds = append(g.holds, holdPlace{int32(i), int32(k)})
			}
		}
	}
}

func (p *payerHolds) groupOf(h *NodeAlloc) *holdGroup {
	for int(h.Subject) >= len(p.groups) {
		p.groups = append(p.groups, nil)
	}
	list := p.groups[h.Subject]
	for i := 0; h.Subject != 0 && i < len(list); i++ {
		if list[i].partition == h.Partition {
			return &list[i]
		}
	}
	list = slices.Grow(list, 1)[:len(list)+1]
	g := &list[len(list)-1]
	p.groups[h.Subject], g.partition, g.holds = list, h.Partition, g.holds[:0]
	return g
}

// endings is the limits.RunningFunc of a plan.
func (f *finder) endings() (all []limits.JobGroup) {
	f.payerHolds.gather(f.view)
	for _, list := range f.payerHolds.groups {
		for _, g := range list {
			first := g.holds[0]
			all = append(all, limits.JobGroup{Example: f.view.Nodes[first.node].Allocs[first.hold].Of, Ends: f.endsOf(g.holds)})
		}
	}
	return all
}

// endsOf goes through the jobs of some holds that count against limits, each once.
func (f *finder) endsOf(holds []holdPlace) iter.Seq2[*job.Job, job.Time] {
	return func(yield func(*job.Job, job.Time) bool) {
		for _, at := range holds {
			n := &f.view.Nodes[at.node]
			h := &n.Allocs[at.hold]
			if h.Of.State.IsActive() && firstHeld(h.Of.Alloc) == n.Host.Node.ID && !yield(h.Of, holdEnd(h.Until, f.now)) {
				return
			}
		}
	}
}

// firstHeld is the first node of an allocation that was not given back.
func firstHeld(a *job.Allocation) job.NodeID {
	return a.Nodes[max(0, slices.IndexFunc(a.Nodes, func(s job.Share) bool { return !s.Released }))].Node
}
