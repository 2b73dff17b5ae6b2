package replace

import (
	"slices"

	"muster/job"
	"muster/sched/view"
)

// AfterLoss returns v as it would be once a running job had lost the given nodes, in addition to those that have
// already failed, and had stopped. The job is the last to be served.
func AfterLoss(v *view.View, j *job.Job, lost []job.NodeID, now job.Time) *view.View {
	recovery := job.Recovery{Phase: job.RecoveryReplacing, Fenced: true, Deadline: now + 1}
	if j.CanReuseNodes() {
		recovery.Phase = job.RecoveryRestarting
	}
	var failed []job.NodeID
	for _, share := range j.Alloc.Workers() {
		if share.Failed || slices.Contains(lost, share.Node) {
			failed = append(failed, share.Node)
		}
	}
	after := *v
	after.Recovering = slices.DeleteFunc(slices.Clone(v.Recovering), func(o *job.Job) bool { return o.ID == j.ID })
	after.Recovering = append(after.Recovering, withFailedNodes(j, failed, recovery))
	return &after
}
