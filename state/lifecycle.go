package state

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/job/lifecycle"
)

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
	hasRun := r.Attempt.Phase >= job.PhaseRunning
	r.releaseUnlaunched()
	r.abandonRecovery()
	if r.Attempt.Ending.Action.IsInPlace() { // the script has finished during a recovery
		r.Attempt.Ending = job.Ending{}
	}
	if r.State == job.Suspended {
		r.Times.Suspend = at
	}
	r.Enter(job.PhaseCleaning)
	r.setOutcome(state, reason)
	if c := r.Attempt.Cancel; c != nil {
		r.setCancelled(c)
	}
	r.Times.End = at
	closeSteps(r, at)
	deriveExitCode(r)
	m.attributeOutcome(r)
	if hasRun {
		m.beginStageOut(r)
	}
}

// setCancelled gives an attempt the outcome that a termination request asks for.
func (r *jobRow) setCancelled(c *job.Cancel) {
	r.setOutcome(c.FinalState, c.Reason)
	if c.FinalState == job.Cancelled && !lifecycle.RuleFor(c.Cause).IsIncident {
		r.Attempt.Result.CancelledBy = c.By
		r.Attempt.Result.CancelledByUser = c.ByUser
		r.Attempt.Result.UserCancelled = true
	}
}

// releaseShare returns a copy of a with the share at the given index released. A share that the
// job is leaving is removed instead.
func releaseShare(a *job.Allocation, at int) *job.Allocation {
	next := *a
	next.Nodes = slices.Clone(a.Nodes)
	if next.Nodes[at].IsLeaving() {
		next.Nodes = slices.Delete(next.Nodes, at, at+1)
		return &next
	}
	next.Nodes[at].Release()
	return &next
}

// putPending updates the eligible time and pending reason of a row and stores it. If the job's
// dependencies can never be satisfied and it has --kill-on-invalid-dep, it is cancelled instead.
func (m *Machine) putPending(r *jobRow) {
	m.adoptDefaultAccount(r)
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
		t.Eligible = r.Begin()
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
	case r.Hold == job.HeldByUser && (r.Reason == job.ReasonJobLaunchFailure || r.Reason == job.ReasonJobHoldMaxRequeue):
		return r.Reason
	case r.Hold == job.HeldByUser && r.Reason == job.ReasonReservationDeleted && r.Detail != "":
		return r.Reason
	case r.Hold.IsHeld():
		return holdReason(r.Hold)
	case outcome == job.DependFailed:
		return job.ReasonDependencyNeverSatisfied
	case outcome == job.DependUnfulfilled:
		return job.ReasonDependency
	case r.Begin() > m.work.now:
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
	case job.ReasonJobLaunchFailure, job.ReasonJobHoldMaxRequeue, job.ReasonJobHeldUser, job.ReasonJobHeldAdmin, job.ReasonBeginTime,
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
	r.Enter(job.PhaseEnded)
	r.setOutcome(to, cmp.Or(reason, r.Reason)) // without a reason it keeps the pending one, as in Slurm
	r.Expedited = false
	r.Times.End = m.work.now
	r.Attempt.Result = job.Result{}
	if byUser && to == job.Cancelled {
		r.Attempt.Result.CancelledBy = m.actor.UID
		r.Attempt.Result.CancelledByUser = m.actor.User
		r.Attempt.Result.UserCancelled = true
	}
	m.finish(r)
}

// finish stores an ended row. The job is COMPLETING while it still holds nodes or waits for its
// EpilogSlurmctld. After that, its record is appended to the outbox and the job is requeued if its
// ending says so.
func (m *Machine) finish(r *jobRow) {
	r.clampEnd()
	m.endComponents(r)
	m.finishAlone(r)
	m.failWithComponent(r) // once r is stored, or its leader would end it again
	m.stopWithComponent(r)
}

// finishAlone is finish without ending the other components of a heterogeneous job. It serves a component that
// follows another, whose row may not be stored yet and must not be ended a second time.
func (m *Machine) finishAlone(r *jobRow) {
	if r.IsStagingOut() && !r.Alloc.HoldsNodes() {
		m.concludeStageOut(r)
	}
	isSettled := m.settleWithComponents(r)
	if r.RetiredAt != 0 && r.IsRequeuing() { // its service submits a new replica instead
		m.requestAction(r, job.CauseCancel, job.ActionEnd)
	}
	if r.Alloc.HoldsNodes() || r.AwaitsEpilog() && m.runsControllerPrograms() || !isSettled {
		m.put(r)
		return
	}
	r.Enter(job.PhaseEnded)
	closeSteps(r, r.Times.End)
	if r.Attempt.Cancel != nil { // otherwise steps that outlived the script do not count
		deriveExitCode(r)
	}
	r.Attempt.Cancel = nil
	r.dropSecret()
	m.concludeIncidents(r)
	updated := r.Job
	r.Job = *r.AsRun()
	m.fixTerms(r)
	r.Seal()
	if !m.put(r) {
		return
	}
	m.recordAttempt(r)
	if r.Request.HealthTest != nil {
		m.recordTestResult(&r.Job)
	}
	m.finishComponents(r)
	if !r.IsRequeuing() {
		return
	}
	next := m.edit(r.ID)
	if updated.Attempt.Settings != nil {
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

// returnToQueue stores a job whose attempt has ended with its next attempt, which is pending.
func (m *Machine) returnToQueue(r *jobRow) {
	now := m.work.now
	ending := r.Attempt.Ending
	rule := lifecycle.RuleFor(ending.Cause)
	next := job.Attempt{Number: r.Attempt.Number + 1, IsSpecialExit: ending.Action == job.ActionSpecialExit}
	if rule.HoldAfter != 0 || r.Alloc != nil && r.Alloc.Unsaved != nil { // the user may have to act
		next.Result.SystemComment = r.Attempt.Result.SystemComment
	}
	times := job.Times{Submit: r.Times.Submit, Requeued: now, Limit: r.Times.Limit}
	if rule.KeepsPlace || r.State == job.Preempted { // perhaps as a component of the victim
		times.Queued = r.Times.QueuedSince()
		times.Accrue = r.Times.Accrue
	}
	r.Past = lifecycle.Remember(r.Past, &ending, now)
	if r.WasRejected() {
		r.Rejections = lifecycle.AfterRejection(&r.Job, r.Attempt.Result.FailedNode, now)
	} else if rule.Budget != lifecycle.Launches {
		r.Rejections = nil
	}
	r.Attempt = next
	r.DeriveState()
	r.Alloc = nil
	r.Times = times
	r.SLUID = m.nextSLUID()
	r.ResizedSLUID = 0
	r.Reason, r.Detail = reasonAfter(&ending)
	if ending.Action != job.ActionRequeue {
		r.Hold = max(r.Hold, job.HeldByUser) // an administrator's hold stays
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

// reasonAfter returns Slurm's reason and description for a job that an ending has returned to the queue.
func reasonAfter(e *job.Ending) (job.Reason, string) {
	switch {
	case e.Action == job.ActionRequeue, e.Cause == job.CauseExitCode:
		return job.ReasonNone, ""
	case e.Action != job.ActionHold:
		return job.ReasonNone, "job requeued in held state"
	case lifecycle.RuleFor(e.Cause).Budget == lifecycle.Faults:
		return job.ReasonJobHoldMaxRequeue, ""
	}
	return job.ReasonJobLaunchFailure, "launch failed requeued held"
}
