package cycle

import (
	"cmp"
	"iter"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/fit"
	"muster/sched/profile"
	"muster/sched/view"
)

// WithWholeShare returns other slots for a job whose due promise has a short default share, or nil if there are no better
// ones. They take nothing that is promised to a job behind, for which nodes may have been drained or jobs preempted.
func (ps *Promises) WithWholeShare(j *Candidate, due []fit.Slot) []fit.Slot {
	c := ps.cycle
	if len(due) != 1 || !c.Finder.HasShortShare(j.Queries[0], &due[0]) {
		return nil
	}
	s := due[0]
	own := s.NodeSet()
	var promised bitset.Set
	for p, end := range ps.behind(j) {
		if p.Start >= s.End {
			continue
		}
		claim := profile.Claim{Start: max(p.Start, c.Now), End: end}
		for i := range p.Nodes {
			switch node, ok := c.Finder.NodeIndex(p.Nodes[i].Node); {
			case !ok:
			case !own.Has(node):
				promised.Add(node)
			case len(p.Nodes[i].Devices) == len(c.View.Nodes[node].Host.Kinds):
				claim.Nodes = append(claim.Nodes, placement.Assignment{Candidate: node, NodeShare: p.Nodes[i].NodeShare})
			}
		}
		if claim.Nodes != nil {
			c.Profile.Reserve(claim)
			defer c.Profile.Release(claim)
		}
	}
	if !c.Finder.SeekWholeShare(j.Queries[0].Excluding(&promised), &s) {
		return nil
	}
	return []fit.Slot{s}
}

// behind yields the promises, one for each task, that the cycle has yet to book after the job's next task, and their ends.
func (ps *Promises) behind(j *Candidate) iter.Seq2[*view.Promise, job.Time] {
	c := ps.cycle
	return func(yield func(*view.Promise, job.Time) bool) {
		for i := range c.View.Promises {
			first := &c.View.Promises[i]
			isOwn := first.Job == j.ID()
			if !isOwn && (len(c.Timetable.ByJob[first.Job]) > 0 || ps.ByJob[first.Job].started) {
				continue
			}
			for k := range 1 + len(first.NextTasks) {
				p := first
				if k > 0 {
					p = &first.NextTasks[k-1]
				}
				if isOwn && p.Task <= j.Task {
					continue
				}
				if !yield(p, view.EndOf(max(p.Start, c.Now), cmp.Or(p.Limit, ps.limitOf(first)))) {
					return
				}
			}
		}
	}
}

// limitOf returns the full time limit of a promise's job. It is job.Unlimited if the job or its partition is gone.
func (ps *Promises) limitOf(p *view.Promise) job.Minutes {
	v := ps.cycle.View
	if ps.limits == nil {
		ps.limits = map[job.ID]job.Minutes{}
		for i := 0; i < len(v.Pending) && len(ps.limits) < len(v.Promises); i++ {
			components := v.Pending[i].Components
			if components == nil {
				components = v.Pending[i : i+1]
			}
			for k := range components {
				if state := ps.ByJob[components[k].Summary.ID]; state != nil {
					if part := v.PartitionNamed(state.Old.Partition); part != nil {
						ps.limits[state.Old.Job] = part.TimeLimitFor(components[k].Class.Request)
					}
				}
			}
		}
	}
	return cmp.Or(ps.limits[p.Job], job.Unlimited)
}
