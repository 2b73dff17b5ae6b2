package state

import (
	"muster/job"
	"muster/job/lifecycle"
)

// The components of a heterogeneous job start, fail and return to the queue together.

// otherComponents returns the IDs of the other components of j's heterogeneous job, or nil if it is in none.
func (s *Snapshot) otherComponents(j *job.Job) []job.ID {
	if j.Het.Leader == 0 {
		return nil
	}
	var ids []job.ID
	for _, c := range s.allComponents(j) {
		if c.ID != j.ID {
			ids = append(ids, c.ID)
		}
	}
	return ids
}

// followComponent requeues an ended component if another one is requeued. The caller stores r.
func (m *Machine) followComponent(r *jobRow, other *job.Job) {
	action := other.Attempt.Ending.Action
	if action == job.ActionHold { // one held component holds all
		action = job.ActionRequeue
	}
	if action.Requeues() && !r.IsRequeuing() {
		m.requestAction(r, job.CauseComponent, action)
	}
}

// endComponents ends the running components of a heterogeneous job when its leader has ended,
// because the leader runs the batch script for all of them.
func (m *Machine) endComponents(leader *jobRow) {
	if leader.Het.Leader != leader.ID {
		return
	}
	for _, id := range leader.Het.IDs[1:] {
		r := m.edit(id)
		if r == nil || !r.State.IsActive() {
			continue
		}
		if r.Attempt.Cancel == nil && leader.Attempt.Cancel != nil {
			r.Attempt.Cancel = new(*leader.Attempt.Cancel)
		}
		m.endAttempt(r, leader.State, leader.Reason, leader.Times.End)
		m.followComponent(r, &leader.Job)
		r.Attempt.Result.ExitCode = leader.Attempt.Result.ExitCode
		r.Attempt.Result.Signal = leader.Attempt.Result.Signal
		r.clampEnd()
		m.finishAlone(r)
	}
}

// failWithComponent ends a heterogeneous job if a failure has ended one of its components for good, as Slurm does for
// the failure of a node.
func (m *Machine) failWithComponent(failed *jobRow) {
	hasFailed := failed.State == job.NodeFail || failed.State == job.Failed
	if failed.Het.Offset == 0 || !hasFailed || failed.Attempt.Ending.Cause == 0 || failed.IsRequeuing() {
		return
	}
	leader := m.edit(failed.Het.Leader)
	if leader == nil || leader.Attempt.Number != failed.Attempt.Number || !leader.State.IsActive() || leader.Attempt.Cancel != nil || leader.OutlivesNodes() {
		return
	}
	m.endAttempt(leader, failed.State, failed.Reason, leader.ConfirmedUntil(m.work.now))
	leader.Attempt.Result.FailedNode = failed.Attempt.Result.FailedNode
	leader.Attempt.Result.SystemComment = failed.Attempt.Result.SystemComment
	m.finish(leader)
}

// hasFailedProvisionally reports whether a node of another component may yet turn out to have made j fail.
func hasFailedProvisionally(j *job.Job) bool {
	return j.Attempt.Phase == job.PhaseCleaning && j.State == job.Failed && hasOwnOutcome(j) && !j.OutlivesNodes()
}

// settleWithComponents turns the failure of a component into NODE_FAIL if that is the outcome of another. It reports
// whether the outcome is final, which it is not while the nodes of the others clean up. The caller stores r.
func (m *Machine) settleWithComponents(r *jobRow) bool {
	if !hasFailedProvisionally(&r.Job) {
		return true
	}
	isSettled := true
	for _, id := range m.work.otherComponents(&r.Job) {
		other := m.work.Job(id)
		if other.State == job.NodeFail && other.Attempt.Number == r.Attempt.Number {
			r.setOutcome(other.State, other.Reason)
			r.Attempt.Result.FailedNode = other.Attempt.Result.FailedNode
			m.followComponent(r, other)
			return true
		}
		isSettled = isSettled && !(other.State.HasEnded() && other.Alloc.HoldsNodes())
	}
	return isSettled
}

// finishComponents lets the other components settle their outcomes now that one has ended.
func (m *Machine) finishComponents(ended *jobRow) {
	for _, id := range m.work.otherComponents(&ended.Job) {
		if hasFailedProvisionally(m.work.Job(id)) {
			m.finishAlone(m.edit(id))
		}
	}
}

// requeueComponents requeues the other components of a heterogeneous job after one was requeued on
// its own, for example because its node failed. Those that are being terminated for another reason are left alone.
func (m *Machine) requeueComponents(requeued *jobRow) {
	for _, id := range m.work.otherComponents(&requeued.Job) {
		switch r := m.edit(id); {
		case r.State.IsActive() && r.Attempt.Cancel == nil:
			m.terminate(r, &job.Cancel{Cause: job.CauseComponent, FinalState: job.Cancelled, Requested: job.ActionRequeue}, lifecycle.Event{})
			r.deferBegin(requeued.DeferredUntil)
			m.finish(r)
		case !r.State.HasEnded(), r.State == job.Cancelled, r.IsRequeuing():
		case !r.IsTerminal():
			m.requestAction(r, job.CauseComponent, job.ActionRequeue)
			m.put(r)
		case r.Attempt.Number < requeued.Attempt.Number:
			m.requestAction(r, job.CauseComponent, job.ActionRequeue)
			m.returnToQueue(r)
		}
	}
}
