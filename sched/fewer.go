package sched

import (
	"slices"
	"sort"

	"muster/job"
	"muster/sched/limits"
)

// startOnFewer starts a job that can do with fewer nodes than were found for it in s, on as many as
// the node limits of its association and QOS leave: -N1-4 under MaxNodes=2 runs on two. If it starts,
// s is where.
func (c *cycle) startOnFewer(j *job.Job, task uint32, t *trial, s *spot, p *pin) bool {
	if c.ledger == nil || len(s.placed) <= t.least {
		return false
	}
	payer, use := limits.PayerOf(j), limits.Least(j)
	most := sort.Search(len(s.placed), func(n int) bool {
		use.Nodes = uint64(n + 1)
		return c.ledger.Bars(&payer, &use, t.part.Name, 0).Is()
	})
	if most < t.least || most == len(s.placed) {
		return false
	}
	q := *t.class.Request
	q.Size.MaxNodes = uint32(most)
	q.Size.NodeCounts = slices.DeleteFunc(slices.Clone(q.Size.NodeCounts), func(n uint32) bool { return int(n) > most })
	narrow := c.newTrial(NewClass(&q), t.partAt, t.resv)
	narrow.patient = t.patient
	fewer, ok := c.roomForFewer(narrow, s.limit, p)
	if !ok {
		return false
	}
	if _, ok = c.startAt(j, task, narrow, &fewer, p); ok {
		*s = fewer
	}
	return ok
}

// roomForFewer finds room now. A job with a promise searches where the promises of others are kept.
func (c *cycle) roomForFewer(t *trial, limit job.Minutes, p *pin) (spot, bool) {
	search := func() (spot, bool) { return c.at(t, c.now, limit, false) }
	if p != nil {
		return c.carefully(search)
	}
	return search()
}
