package sched

import (
	"cmp"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/sched/limits"
	"muster/sched/queue"
	"muster/sched/view"
)

// A sweep can borrow any idle GPU, whereas an interactive job is confined to its account's guarantee. In the order of
// submission, the sweep would take each GPU that it frees until its last job had started. Interactive jobs therefore pass it.

// sweep stands for an account's waiting batch jobs up to some size, and for those that wait behind them. A larger job at the
// front has to gather resources, and interactive jobs could starve it.
type sweep struct {
	share   uint64   // of the largest running batch job or waiting interactive job; see quota.Ledger.Share
	planned job.Time // the first promised start of an interactive job, or Never

	// The positions in the queue of a run of entries of the same rank.
	interactive, batch []int
}

// putInteractiveFirst moves interactive jobs ahead of their account's sweep, unless the site ranks that higher. The entries
// of other accounts keep their positions.
func (s *claimSorter) putInteractiveFirst() {
	c := s.cycle
	s.findSweeps()
	if len(s.sweeps) == 0 {
		return
	}
	for i := range s.entries {
		e := &s.entries[i]
		p := &c.View.Pending[e.Index]
		w := s.sweeps[p.Info.Subject.Account]
		if w == nil || s.loanShare(e) == 0 {
			continue
		}
		if len(w.batch) > 0 && c.Order.Outranks(&s.entries[w.batch[0]], e) {
			w.reorder(s.entries)
		}
		switch {
		case p.Summary.Interactive:
			w.interactive = append(w.interactive, i)
		case len(w.batch) > 0 || s.isSweep(e):
			w.batch = append(w.batch, i)
		default:
			w.reorder(s.entries)
		}
	}
	for _, w := range s.sweeps { // order does not matter: their positions are disjoint
		w.reorder(s.entries)
	}
}

// findSweeps sets s.sweeps for the accounts with a waiting interactive job that fits into their guarantee.
func (s *claimSorter) findSweeps() {
	c := s.cycle
	s.sweeps = map[string]*sweep{}
	for i := range s.entries {
		e := &s.entries[i]
		if !c.View.Pending[e.Index].Summary.Interactive {
			continue
		}
		if share := s.loanShare(e); share > 0 && c.Guarantees.HasRoom(&s.job, limits.FarFuture, 0) {
			w := cmp.Or(s.sweeps[s.job.Account()], &sweep{planned: view.Never})
			w.share = max(w.share, share)
			w.planned = min(w.planned, s.promisedStart(s.job.ID()))
			s.sweeps[s.job.Account()] = w
		}
	}
	if len(s.sweeps) == 0 {
		return
	}
	seen := map[job.ID]bool{}
	for i := range c.View.Nodes {
		for _, a := range c.View.Nodes[i].Allocs {
			if w := s.sweeps[a.Record.Account]; w != nil && !a.Record.Request.Interactive && !seen[a.Job] {
				seen[a.Job] = true
				w.share = max(w.share, c.Guarantees.Ledger.Share(new(accounting.AllocationInUse(a.Record.Alloc))))
			}
		}
	}
}

// isSweep reports whether interactive jobs of its account may pass an entry.
func (s *claimSorter) isSweep(e *queue.Entry) bool {
	p := &s.cycle.View.Pending[e.Index]
	w := s.sweeps[p.Info.Subject.Account]
	if w == nil || p.Summary.Interactive {
		return false
	}
	// An array stays behind the jobs that have passed it, also at the moment when its last running task has ended.
	wasPassed := p.Summary.InArray && w.planned != view.Never && w.planned <= s.promisedStart(p.Summary.ID)
	return wasPassed || s.loanShare(e) <= w.share
}

func (s *claimSorter) promisedStart(id job.ID) job.Time {
	if promise := s.cycle.Promises.ByJob[id]; promise != nil {
		return promise.Old.Start
	}
	return view.Never
}

// reorder moves the interactive entries of the current run to its first positions, and begins the next run.
func (w *sweep) reorder(entries []queue.Entry) {
	positions := slices.Concat(w.interactive, w.batch)
	ordered := make([]queue.Entry, len(positions))
	for i, at := range positions {
		ordered[i] = entries[at]
	}
	slices.Sort(positions)
	for i, at := range positions {
		entries[at] = ordered[i]
	}
	w.interactive, w.batch = nil, nil
}
