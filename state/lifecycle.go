package state

import (
	"slices"

	"muster/job"
)

// requeueFlags are the flags that send an ended job back to the queue.
const requeueFlags = job.RequeueFlags

// isRequeueable reports whether a job may be requeued automatically.
func isRequeueable(r *jobRow) bool { return r.Request.IsRequeueable() }

// endAttempt sets the end state of an active row: the one in its termination request if it has
// one, otherwise the given state. The caller must then call finish.
func (m *Machine) endAttempt(r *jobRow, state job.State, reason job.Reason, at job.Time) {
	if r.IsUnconfirmed() {
		r.setUnconfirmedSince(0)
		r.Times.Resized = min(r.Times.Resized, at) // or clampEnd would charge the job for the outage
	}
	if r.Alloc.AwaitsPower {
		r.Times.Start = at
	}
	missedWarning := m.work.missedLimitWarning(r)
	hasRun := r.Flags&job.Configuring == 0
	r.abandonRecovery()
	r.Result = job.Result{}
	r.Flags &^= job.Configuring | job.Stopped
	if c := r.Cancel; c != nil {
		state = c.FinalState
		reason = c.Reason
		r.Flags |= c.Flags & requeueFlags
		if state == job.Cancelled {
			r.Result.CancelledBy = c.By
			r.Result.CancelledByUser = c.ByUser
			r.Result.UserCancelled = true
		}
	}
	if r.State == job.Suspended {
		r.Times.Suspend = at
	}
	r.State = state
	r.Reason = reason
	r.Times.End = at
	closeSteps(r, at)
	deriveExitCode(r)
	m.attributeOutcome(r)
	if hasRun {
		m.beginStageOut(r)
	}
	if state == job.Timeout && missedWarning && !r.IsRequeuing() {
		m.requeueSaved(r, job.CheckpointTimeLimit)
	}
}

// releaseShare returns a copy of a with the share at the given index released. A share that the
// job is leaving is removed instead.
func releaseShare(a *job.Allocation, at int) *job.Allocation {
	next := *a
	next.Nodes = slices.Clone(a.Nodes)
	if next.Nodes[at].Leaving {
		next.Nodes = slices.Delete(next.Nodes, at, at+1)
		return &next
	}
	next.Nodes[at].Released = true
	return &next
}

// putPending updates the eligible time and pending reason of a row and stores it. If the job's
// dependencies can never be satisfied and it has --kill-on-invalid-dep, it is cancelled instead.
func (m *Machine) putPending(r *jobRow) {
	outcome := dependencyOutcome(&r.Job)
	if outcome == job.DependFailed && m.work.cluster.Policy.KillsOnInvalidDep(r.Request) {
		if old := m.work.jobs.Get(uint64(r.ID)); old == nil || old.State != job.Pending {
			m.put(r) // every attempt must first be stored as pending
			r = m.edit(r.ID)
		}
		m.endPending(r, job.Cancelled, job.ReasonDependencyNeverSatisfied, false)
		return
	}
	r.expireAvoidance(m.work.now)
	t := &r.Times
	reason := m.ineligibleReason(r, outcome)
	switch {
	case reason == job.ReasonBeginTime:
		t.Eligible = r.Request.Timing.Begin
		t.Accrue = 0
		t.Queued = 0
	case reason != job.ReasonNone:
		t.Eligible = 0
		t.Accrue = 0
		t.Queued = 0
	case t.Eligible == 0 || t.Eligible > m.work.now:
		t.Eligible = m.work.now
		m.startAccrual(r)
	}
	if reason != r.Reason && (reason != job.ReasonNone || isIneligibleReason(r.Reason)) {
		r.Reason = reason
		if !r.Hold.IsHeld() {
			r.Detail = ""
		}
	}
	m.put(r)
}

// ineligibleReason returns the hold, dependency or begin time that keeps a job from being
// eligible, or ReasonNone.
func (m *Machine) ineligibleReason(r *jobRow, outcome job.DependState) job.Reason {
	switch {
	case r.Hold == job.HeldByUser && r.LaunchFailures >= maxLaunchFailures:
		return job.ReasonJobLaunchFailure
	case r.Hold == job.HeldByUser && r.Reason == job.ReasonReservationDeleted && r.Detail != "":
		return r.Reason
	case r.Hold.IsHeld():
		return holdReason(r.Hold)
	case outcome == job.DependFailed:
		return job.ReasonDependencyNeverSatisfied
	case outcome == job.DependUnfulfilled:
		return job.ReasonDependency
	case r.Request.Timing.Begin > m.work.now:
		return job.ReasonBeginTime
	}
	return job.ReasonNone
}

// holdReason returns the pending reason for a hold.
func holdReason(h job.Hold) job.Reason {
	switch h {
	case job.HeldByUser:
		return job.ReasonJobHeldUser
	case job.HeldByAdmin:
		return job.ReasonJobHeldAdmin
	}
	return job.ReasonNone
}

// isIneligibleReason reports whether r is one of the reasons that ineligibleReason returns, which
// must be cleared once they no longer apply.
func isIneligibleReason(r job.Reason) bool {
	switch r {
	case job.ReasonJobLaunchFailure, job.ReasonJobHeldUser, job.ReasonJobHeldAdmin, job.ReasonBeginTime,
		job.ReasonDependency, job.ReasonDependencyNeverSatisfied, job.ReasonReservationDeleted:
		return true
	}
	return false
}

// endPending ends a job that holds no resources. If byUser is set, the sender of the command is
// recorded as having cancelled it. A cron job stops recurring: whatever ended it, such as a failed
// dependency or a deadline, would end it again as soon as it was requeued.
func (m *Machine) endPending(r *jobRow, to job.State, reason job.Reason, byUser bool) {
	if r.Request.Cron.Spec != "" {
		m.disableCronEntry(r)
	}
	r.State = to
	if reason != job.ReasonNone { // otherwise keep the pending reason, as Slurm does
		r.Reason = reason
	}
	r.Flags &^= job.SpecialExit
	r.Expedited = false
	r.Times.End = m.work.now
	r.Result = job.Result{}
	if byUser && to == job.Cancelled {
		r.Result.CancelledBy = m.actor.UID
		r.Result.CancelledByUser = m.actor.User
		r.Result.UserCancelled = true
	}
	m.finish(r)
}

// finish stores an ended row. The job is COMPLETING while it still holds nodes or waits for its
// EpilogSlurmctld. After that, its record is appended to the outbox and the job is requeued if its
// flags request that.
func (m *Machine) finish(r *jobRow) {
	if r.RetiredAt != 0 { // its service submits a new replica instead
		r.Flags &^= requeueFlags
	}
	r.clampEnd()
	r.releaseUnlaunched()
	m.endComponents(r)
	defer m.failWithComponent(r) // once r is stored, or its leader would end it again
	if r.IsStagingOut() && !r.Alloc.HoldsNodes() {
		r.concludeStageOut()
	}
	if r.Alloc.HoldsNodes() || r.AwaitsEpilog() && m.runsControllerPrograms() {
		r.Flags |= job.Completing
		m.put(r)
		return
	}
	r.Flags &^= job.Completing
	closeSteps(r, r.Times.End)
	if r.Cancel != nil { // otherwise steps that outlived the script do not count
		deriveExitCode(r)
	}
	r.Cancel = nil
	r.dropSecret()
	m.concludeIncidents(r)
	updated := r.Job
	r.Job = *r.AsRun()
	if !m.put(r) {
		return
	}
	m.recordAttempt(r)
	if r.Request.HealthTest != nil {
		m.recordTestResult(&r.Job)
	}
	if !r.IsRequeuing() {
		return
	}
	next := m.edit(r.ID)
	if updated.EndedAttempt != nil {
		next.restoreUpdates(&updated)
	}
	next.Expedited = updated.WillBeExpedited()
	m.returnToQueue(next)
}

// clampEnd keeps an accounting record from ending before it starts. An end can be backdated, as to the exit of a
// script, while the loss of a node has begun a new record since.
func (r *jobRow) clampEnd() {
	if r.Alloc != nil {
		r.Times.End = max(r.Times.End, r.Times.Start, r.Times.Resized)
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
		r.Flags |= leader.Flags & requeueFlags
		if r.Cancel == nil && leader.Cancel != nil {
			cancel := *leader.Cancel
			r.Cancel = &cancel
		}
		m.endAttempt(r, leader.State, leader.Reason, leader.Times.End)
		r.Result.ExitCode = leader.Result.ExitCode
		r.Result.Signal = leader.Result.Signal
		m.finish(r)
	}
}

// failWithComponent ends a heterogeneous job if a node failure has ended one of its components for good, as Slurm does.
func (m *Machine) failWithComponent(failed *jobRow) {
	if failed.Het.Offset == 0 || failed.State != job.NodeFail || failed.IsRequeuing() {
		return
	}
	leader := m.edit(failed.Het.Leader)
	if leader == nil || leader.Attempt != failed.Attempt || !leader.State.IsActive() || leader.Cancel != nil || outlivesNodes(&leader.Job) {
		return
	}
	m.endAttempt(leader, job.NodeFail, job.ReasonNodeDown, leader.ConfirmedUntil(m.work.now))
	leader.Result.FailedNode = failed.Result.FailedNode
	m.finish(leader)
}

// returnToQueue resets an ended row for its next attempt and stores it as pending. A job that was
// preempted, was rejected by a node or left a draining node keeps its place in the queue and its
// age priority.
func (m *Machine) returnToQueue(r *jobRow) {
	times := job.Times{Submit: r.Times.Submit, Requeued: m.work.now, Limit: r.Times.Limit}
	wasRejected := r.Alloc != nil && r.Alloc.Rejected
	leftDrain := r.Alloc != nil && r.Alloc.SavedFor == job.CheckpointDrain
	if r.State == job.Preempted || wasRejected || leftDrain {
		times.Queued = r.Times.QueuedSince()
		times.Accrue = r.Times.Accrue
	}
	hasUnsaved := r.Alloc != nil && r.Alloc.Unsaved != nil
	held := r.Flags&(job.RequeueHold|job.SpecialExit) != 0
	special := r.Flags&job.SpecialExit != 0
	byExitCode := special && r.Flags&job.Requeued != 0
	if r.State == job.Completed || r.State == job.Failed && r.Reason != job.ReasonJobLaunchFailure {
		r.NodeFaults = 0 // only now is it certain that no node was at fault
		r.Restarts.Suspected = 0
	}
	if wasRejected {
		r.countRejection(m.work.now)
	} else if r.Reason != job.ReasonJobLaunchFailure {
		r.Rejections = nil
	}
	r.State = job.Pending
	r.Flags = 0
	r.Attempt++
	r.Alloc = nil
	r.Cancel = nil
	r.Steps = nil
	r.StepBytes = 0
	r.StepSeq = 0
	r.WaitTimes = nil
	r.Postmortem = nil
	comment := ""
	if r.LaunchFailures > 0 || r.NodeFaults > 0 || wasRejected || hasUnsaved {
		comment = r.Result.SystemComment
	}
	r.Result = job.Result{SystemComment: comment}
	r.SLUID = m.nextSLUID()
	r.ResizedSLUID = 0
	r.Times = times
	r.Reason = job.ReasonNone
	r.Detail = ""
	if special {
		r.Flags = job.SpecialExit
	}
	switch {
	case r.LaunchFailures >= maxLaunchFailures:
		r.Hold = max(r.Hold, job.HeldByUser)
		r.Detail = "launch failed requeued held"
	case byExitCode:
		r.Hold = max(r.Hold, job.HeldByUser)
	case held:
		r.Hold = max(r.Hold, job.HeldByUser) // an administrator's hold stays
		r.Detail = "job requeued in held state"
	}
	if r.Hold.IsHeld() {
		r.Priority = 0
	} else if r.Priority == 0 {
		r.Priority = m.nextPriority()
	}
	if len(r.Deps) > 0 {
		m.wakeCorresponding(r)
		m.updateDependencies(r)
	}
	m.putPending(r)
	m.requeueComponents(r)
}

// requeueComponents requeues the other components of a heterogeneous job after one was requeued on
// its own, for example because its node failed. Components start together or not at all. Those
// that are being terminated for another reason are left alone.
func (m *Machine) requeueComponents(requeued *jobRow) {
	leader := m.work.Job(requeued.Het.Leader)
	if leader == nil {
		return
	}
	for _, id := range leader.Het.IDs {
		r := m.edit(id)
		if r == nil || id == requeued.ID || r.State == job.Pending {
			continue
		}
		isCompleting := r.State.HasEnded() && !r.IsTerminal()
		switch {
		case r.State.IsActive() && r.Cancel == nil:
			r.Cancel = &job.Cancel{At: m.work.now, FinalState: job.Cancelled, Flags: job.Requeued}
			m.putCancelled(r)
		case r.IsTerminal() && r.Attempt < requeued.Attempt && r.State != job.Cancelled:
			r.Flags |= job.Requeued
			m.returnToQueue(r)
		case isCompleting && r.Flags&requeueFlags == 0 && r.State != job.Cancelled:
			r.Flags |= job.Requeued // takes effect once cleanup is complete
			m.put(r)
		}
	}
}
