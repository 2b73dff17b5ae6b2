package replace

import (
	"slices"

	"muster/job"
	"muster/sched/view"
)

// Replaceable returns the slow nodes of a running job for which a spare or an idle node is free now,
// after the recoveries in progress have been served.
func (p *Planner) Replaceable(v *view.View, j *job.Job, slow []job.NodeID, now job.Time) []job.NodeID {
	alloc := *j.Alloc
	alloc.Recovery = &job.Recovery{Phase: job.RecoveryReplacing, Cause: job.CauseStraggler, Deadline: now + 1}
	alloc.Nodes = slices.Clone(alloc.Nodes)
	for i := range alloc.Nodes {
		alloc.Nodes[i].Failed = slices.Contains(slow, alloc.Nodes[i].Node)
	}
	trial := *j
	trial.Alloc = &alloc

	plan := p.Plan(v, now)
	c := &chooser{finder: p.finder, view: v, now: now, plan: plan}
	var nodes []job.NodeID
	for _, m := range c.match(&trial) {
		if m.found && m.source <= freeNode {
			nodes = append(nodes, m.failed.Node)
		}
	}
	return nodes
}

// avoidsSlowNodes reports whether a job refuses its stragglers as replacements. A job that is leaving
// a straggler takes a slow node only at its deadline, when it would otherwise lose its allocation.
func avoidsSlowNodes(j *job.Job, now job.Time) bool {
	return j.Alloc.Recovery.Cause == job.CauseStraggler && !isOverdue(j, now)
}
