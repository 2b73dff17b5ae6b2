package replace

import (
	"slices"

	"muster/job"
	"muster/sched/view"
)

// CanReplace reports whether a running job that lost the given nodes, in addition to those that have already failed,
// would find a replacement for each, after the other recoveries have been served. Nodes that are off do not count.
func CanReplace(v *view.View, j *job.Job, lost []job.NodeID, now job.Time) bool {
	var failed []job.NodeID
	for _, share := range j.Alloc.Workers() {
		if share.Failed || slices.Contains(lost, share.Node) {
			failed = append(failed, share.Node)
		}
	}
	trial := withFailedNodes(j, failed, job.Recovery{Phase: job.RecoveryReplacing, Cause: job.CauseNotResponding, Deadline: now + 1})
	others := *v
	others.Recovering = slices.DeleteFunc(slices.Clone(v.Recovering), func(o *job.Job) bool { return o.ID == j.ID })
	return !slices.ContainsFunc(matchFreeNodes(&others, trial, now), func(m match) bool { return !m.found || m.source == offNode })
}
