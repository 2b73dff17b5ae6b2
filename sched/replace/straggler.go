package replace

import (
	"muster/job"
	"muster/sched/fit"
	"muster/sched/view"
)

// Replaceable returns the slow nodes of a running job for which a spare or an idle node is free now,
// after the recoveries in progress have been served.
func Replaceable(v *view.View, j *job.Job, slow []job.NodeID, now job.Time) []job.NodeID {
	trial := withFailedNodes(j, slow, job.Recovery{Phase: job.RecoveryReplacing, Cause: job.CauseStraggler, Deadline: now + 1})
	if j.NodeFailAction() == job.NodeFailRestartJob {
		trial.Alloc.Recovery.Phase = job.RecoveryRestarting
	}
	var nodes []job.NodeID
	for _, m := range matchFreeNodes(v, trial, now) {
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

// matchFreeNodes matches the failed shares of trial, after the recoveries in progress have been served.
func matchFreeNodes(v *view.View, trial *job.Job, now job.Time) []match {
	f := fit.NewFinder(v, false)
	f.Begin(v, now)
	plan := NewPlan(f, v, now, nil)
	plan.Choose()
	return plan.chooser.match(trial)
}
