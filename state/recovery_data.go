package state

import (
	"slices"

	"muster/job"
)

// applyParked applies a node's report that it has stopped an attempt and keeps its data. If the job no longer wants to
// restart there, the node is told so and then reports its release. It stores r.
func (m *Machine) applyParked(r *jobRow, c *AttemptReport, at int) {
	if r.Alloc.Nodes[at].HasParkedData() || r.Alloc.IsParked(at) { // a repeated report
		return
	}
	alloc := r.editAlloc()
	c.addUsageTo(alloc)
	share := &alloc.Nodes[at]
	if !r.State.IsActive() || !share.IsInUse() || share.IsReturning() {
		share.KeepUnwantedData()
		m.put(r)
		return
	}
	share.Park()
	m.putActive(r)
}

// failSuspects fails the shares of those of the given nodes that are suspects, whose incidents are already open. It
// stores r.
func (m *Machine) failSuspects(r *jobRow, nodes []job.NodeID) {
	for _, node := range r.Alloc.Recovery.Suspects {
		if at := r.Alloc.ShareIndex(node); at >= 0 && slices.Contains(nodes, node) && r.State.IsActive() && !r.Alloc.Nodes[at].HasFailed() {
			m.interrupt(r, lossOf(node, job.Interruption{Cause: job.CauseHealthCheck, Node: r.Alloc.Nodes[at].Name}))
		}
	}
	m.store(r)
}

// prepareRestart prepares next for a restart of j's script, which repeats its broadcasts.
func prepareRestart(j *job.Job, next *job.Allocation) {
	for i := range next.Nodes {
		next.Nodes[i].Restart(j, len(next.Nodes))
	}
	if len(next.Broadcasts) > job.MaxBroadcasts/2 { // make room, in case each attempt uses other names
		next.Broadcasts = slices.DeleteFunc(slices.Clone(next.Broadcasts), func(b job.Broadcast) bool { return b.Attempt != j.Attempt.Number })
	}
}

// applyStaged records that a node has the job's input. An interrupted job has resumed only once all its working nodes do.
// The caller stores the row.
func (m *Machine) applyStaged(r *jobRow, at int) {
	wasStaging := r.Alloc.IsStagingIn()
	r.editAlloc().Nodes[at].FinishStageIn()
	if wasStaging && !r.Alloc.IsStagingIn() {
		hasResumed := func(i job.Incident) bool { return i.ResumedAt != 0 && i.Outcome != job.OutcomeShrunk }
		m.updateIncidents(r, hasResumed, func(i *job.Incident) {
			i.ResumedAt = m.work.now
			i.StepAt = 0 // a step on other nodes did not resume the work
		})
	}
}
