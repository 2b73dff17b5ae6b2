package sched

import (
	"slices"
	"sort"

	"muster/accounting"
	"muster/job"
	"muster/sched/limits"
)

// startOnFewer starts a job that can do with fewer nodes than were found for it in s, on as many as
// the limits of its association and QOS leave: -N1-4 under MaxNodes=2 runs on two. If it starts,
// s is where.
func (c *cycle) startOnFewer(j *job.Job, task uint32, t *trial, s *spot, p *pin) bool {
	narrow := c.narrowed(j, t, s)
	if narrow == nil {
		return false
	}
	fewer, ok := c.roomAtOnce(narrow, s.limit, p)
	if !ok {
		return false
	}
	if _, ok = c.startAt(j, task, narrow, &fewer, p); ok {
		*s = fewer
	}
	return ok
}

// roomAtOnce finds room now. A job with a promise searches where the promises of others are kept.
func (c *cycle) roomAtOnce(t *trial, limit job.Minutes, p *pin) (spot, bool) {
	search := func() (spot, bool) { return c.at(t, c.now, limit, false) }
	if p != nil {
		return c.carefully(search)
	}
	return search()
}

// onAtMost is a trial of the same request on no more than so many nodes.
func (f *finder) onAtMost(t *trial, nodes int) *trial {
	q := *t.class.Request
	q.Size.MaxNodes = uint32(nodes)
	q.Size.NodeCounts = slices.DeleteFunc(slices.Clone(q.Size.NodeCounts), func(n uint32) bool { return int(n) > nodes })
	narrow := f.newTrial(NewClass(&q), t.partAt, t.resv)
	narrow.patient = t.patient
	return narrow
}

// narrowed is the trial of a job on as many of the nodes of a spot as its limits leave; nil if these are all, or
// too few.
func (c *cycle) narrowed(j *job.Job, t *trial, s *spot) *trial {
	if c.ledger == nil || len(s.placed) <= t.least {
		return nil
	}
	payer, part := limits.SubjectOf(j), *s
	most := sort.Search(len(s.placed), func(n int) bool {
		part.placed = s.placed[:n+1]
		a := c.view.amounts(t, &part)
		use := accounting.EnforcedUse(j.Request, accounting.AllocationInUse(&a))
		if t.need.Tasks > 0 && !t.need.WholeNodes && j.Request.Size.MaxNodes == 0 { // without a range its tasks mostly take as much of fewer nodes
			use = limits.MinimumUsage(j)
			use.Nodes = uint64(n + 1)
		}
		return c.ledger.CheckMinimum(&payer, &use, t.part.Name, 0).Refused()
	})
	if most < t.least || most == len(s.placed) || most == int(t.class.Request.Size.MaxNodes) {
		return nil
	}
	return c.onAtMost(t, most)
}

// onFewer repeats a search for victims on fewer nodes, if the job's limits have refused it a spot for that reason.
func (pr *preemptor) onFewer(w waiter, refused, planned *spot, search func(waiter, *spot) (spot, bool)) (spot, bool) {
	if w.trial = pr.narrowed(w.job, w.trial, refused); w.trial == nil {
		return spot{}, false
	}
	return search(w, planned)
}
