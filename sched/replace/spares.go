package replace

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/fit"
)

// Replenish takes a free node outside the spare pools for a job that lacks a spare, and returns the job's
// share of it. check returns a reason if the job may not have a share.
func (p *Plan) Replenish(j *job.Job, check func(*fit.Query, *fit.Slot) job.PendingReason) (job.Share, bool) {
	c := p.chooser
	reason := job.ReasonResources.With("no suitable node is free until its time limit; a new spare never preempts, or delays a job ahead of it")
	s := c.finder.NewSubstitution(j)
	worker := slices.IndexFunc(j.Alloc.Nodes, func(s job.Share) bool { return s.IsWorking() })
	if s == nil || worker < 0 {
		c.note(j, reason)
		return job.Share{}, false
	}
	trial := withFailedNodes(j, nil, job.Recovery{Phase: job.RecoveryReplacing, Deadline: c.now + 1})
	if j.CanReuseNodes() {
		trial.Alloc.Recovery.Phase = job.RecoveryRestarting
	}
	options := slices.DeleteFunc(c.optionsFor(trial, s), func(o option) bool {
		n := c.node(o.node)
		return o.source == ownSpare || n.SparePool != "" || j.Alloc.IsStraggler(n.ID) || !j.MayAddSpare(n.ID)
	})
	m := match{vacancy: s.Vacancy(&j.Alloc.Nodes[worker])}
	m.option, m.found = c.best(m.vacancy, options, &bitset.Set{}, false)
	if m.found {
		reason = check(m.vacancy.SlotOn(m.node))
	}
	switch {
	case reason.IsSet():
		c.note(j, reason)
	case m.source == offNode:
		c.awaitBoot(trial, &m)
	default:
		return m.vacancy.Take(m.node)
	}
	return job.Share{}, false
}
