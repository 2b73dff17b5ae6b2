package state

import (
	"muster/job"
	"muster/partition"
)

// finishConfiguring starts the attempt's clock once its PrologSlurmctld has exited and all its
// nodes have booted and passed their preflight checks, and lets it run once they have also staged in
// their data. Nodes that the job has lost are not waited for. The caller stores the row.
func (m *Machine) finishConfiguring(r *jobRow) {
	if r.IsBooting() && !m.work.AwaitsNodes(&r.Job) {
		m.finishBoot(r)
		for _, id := range m.work.otherComponents(&r.Job) { // they have waited for the same nodes
			if other := m.edit(id); other.IsBooting() {
				m.finishBoot(other)
				m.put(other)
			}
		}
	}
	if r.Attempt.Phase == job.PhaseStagingIn && !anyShare(r.Alloc, (*job.Share).AwaitsInput) {
		r.Enter(job.PhaseRunning)
	}
}

// stopWaitingForBoot lets the jobs on a node proceed after the node's reboot was abandoned.
func (m *Machine) stopWaitingForBoot(id job.NodeID) {
	for _, j := range m.jobsOn(id) {
		r := m.edit(j)
		m.finishConfiguring(r)
		m.put(r)
	}
}

// anyShare reports whether match is true for any share that is neither released nor leaving.
func anyShare(a *job.Allocation, match func(*job.Share) bool) bool {
	for i := range a.Nodes {
		if s := &a.Nodes[i]; s.IsRetained() && match(s) {
			return true
		}
	}
	return false
}

// isRebooting reports whether a reboot of the node has been issued and has not completed.
func (m *Machine) isRebooting(id job.NodeID) bool {
	n := m.work.Node(id)
	return n != nil && n.Flags&partition.NodeRebootIssued != 0
}

// finishBoot starts an attempt whose nodes have all booted, unless it waits for a check or a program.
func (m *Machine) finishBoot(r *jobRow) {
	if r.Alloc.PrologPending || r.Alloc.PreflightPending {
		return
	}
	r.editAlloc().AwaitsPower = false
	r.restartClock(m.work.now)
	m.launch(r)
}

// restartClock makes now the start time of the attempt and discards any earlier suspended time.
func (r *jobRow) restartClock(now job.Time) {
	t := &r.Times
	t.Start = now
	t.PreSuspend = 0
	t.Suspend = 0
	if r.State == job.Suspended {
		t.Suspend = now
	}
	t.LimitEnd = t.Limit.EndAfter(now)
	r.capAtReservationEnd()
}

// launch lets the dispatcher send an attempt to its nodes, which are in contact with the leader, so that it can have a
// lease. The time for a stage-in is charged and counts toward the time limit. r.Alloc must be a private copy.
func (m *Machine) launch(r *jobRow) {
	m.setFence(r)
	if !r.Request.Staging.HasInput() && !r.ChecksSnapshotOn(len(r.Alloc.Nodes)) {
		r.Enter(job.PhaseRunning)
		return
	}
	r.Enter(job.PhaseStagingIn)
	for i := range r.Alloc.Nodes {
		r.Alloc.Nodes[i].BeginStageIn(&r.Job, len(r.Alloc.Nodes))
	}
}
