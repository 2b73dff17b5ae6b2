package replace

import (
	"slices"

	"muster/job"
	"muster/sched/view"
)

// CanReplace reports whether a running job that lost the given nodes, in addition to those that have already failed,
// would find a replacement for each, after the other recoveries have been served. Nodes that are off do not count.
func (p *Planner) CanReplace(v *view.View, j *job.Job, lost []job.NodeID, now job.Time) bool {
	alloc := *j.Alloc
	alloc.Recovery = &job.Recovery{Phase: job.RecoveryReplacing, Cause: job.CauseNotResponding, Deadline: now + 1}
	alloc.Nodes = slices.Clone(alloc.Nodes)
	for i := range alloc.Nodes {
		share := &alloc.Nodes[i]
		share.Failed = share.Failed || !share.Spare && slices.Contains(lost, share.Node)
	}
	trial := *j
	trial.Alloc = &alloc

	others := *v
	others.Recovering = slices.DeleteFunc(slices.Clone(v.Recovering), func(o *job.Job) bool { return o.ID == j.ID })
	plan := p.Plan(&others, now)
	c := &chooser{finder: p.finder, view: &others, now: now, plan: plan}
	return !slices.ContainsFunc(c.match(&trial), func(m match) bool { return !m.found || m.source == offNode })
}
