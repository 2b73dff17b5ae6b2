package state

import (
	"slices"

	"muster/internal/faults"
	"muster/job"
	"muster/job/lifecycle"
)

// Terminate ends jobs. Pending jobs end immediately; running jobs are killed by their nodes.
// FinalState is Cancelled, Timeout, Deadline, Preempted or NodeFail.
type Terminate struct {
	Targets    []Target   `wire:"1"`
	FinalState job.State  `wire:"2"`
	Then       job.Action `wire:"3"` // a requeue, or job.ActionEnd
	Reason     job.Reason `wire:"4"`
	Detail     string     `wire:"5"`
	Attempt    *uint32    `wire:"6"` // if set, apply only to this attempt; used by the controller itself
	Grace      uint32     `wire:"7"` // seconds that a preempted job keeps running before it is terminated
	// EvenInGrace also ends a job that is in its grace time, immediately. Otherwise the earlier
	// termination request stands.
	EvenInGrace bool `wire:"8"`
	// Preemptor is the job for which the targets are preempted, or 0, and Cause is the rule that
	// allows it. Both are recorded in job.Job.Preemption.
	Preemptor job.ID           `wire:"75"`
	Cause     job.PreemptCause `wire:"76"`
	// AtUsageLimit ends running jobs with job.CauseUsageLimit. Detail describes the limit.
	AtUsageLimit bool `wire:"9,since=2"`
}

// Kind implements Command.
func (*Terminate) Kind() Kind { return KindTerminate }

// apply ends the targeted jobs. Running jobs become COMPLETING: their nodes are told to kill them,
// and each share stays allocated until its node has cleaned up.
func (c *Terminate) apply(m *Machine) Result {
	list := c.Targets
	if faults.Enabled(faults.Unsorted) {
		list = shuffleTargets(list)
	}
	m.notePreemptor(c.Preemptor)
	return m.forEachTarget(list, func(r *jobRow) *Skip { return m.terminateJob(r, c) })
}

// terminateJob applies c to one job, or returns why the job was skipped.
func (m *Machine) terminateJob(r *jobRow, c *Terminate) *Skip {
	if !c.FinalState.HasEnded() || c.FinalState == job.Completed {
		return newSkip(r, Invalid, "cannot be terminated with state %s", c.FinalState)
	}
	if c.Attempt != nil && *c.Attempt != r.Attempt.Number {
		return newSkip(r, Stale, "is at a different attempt")
	}
	if c.FinalState == job.Cancelled && !c.Then.Requeues() && r.Request.Cron.Spec != "" {
		m.disableCronEntry(r)
		m.put(r)
		r = m.edit(r.ID)
	}
	switch {
	case r.IsTerminal():
		return newSkip(r, AlreadyDone, "has already ended")
	case r.State == job.Pending && c.Then.Requeues():
		return newSkip(r, WrongState, "is not running")
	case r.State == job.Pending && (c.FinalState == job.Timeout || c.FinalState == job.OutOfMemory):
		return newSkip(r, WrongState, "is pending and cannot end as %s", c.FinalState)
	case r.State == job.Pending:
		if c.Detail != "" {
			r.Detail = c.Detail
		}
		m.endPending(r, c.FinalState, c.Reason, true)
	case r.State.IsActive():
		m.requestCancel(r, c)
	case r.IsStagingOut() && c.FinalState == job.Preempted:
		m.cancelStageOut(r, m.newCancel(r, c))
		m.recordPreemption(r, c)
		m.put(r)
	case r.IsStagingOut() && c.FinalState != job.Cancelled: // decided when the job was still running
		return newSkip(r, AlreadyDone, "is already staging out")
	case r.IsStagingOut() && !r.IsRequeuing():
		m.cancelStageOut(r, m.newCancel(r, c))
		m.put(r)
	case r.IsRequeuing() && m.newCancel(r, c).Cause == job.CauseCancel:
		cancel := m.newCancel(r, c)
		if r.IsStagingOut() {
			m.cancelStageOut(r, cancel)
		}
		m.requestAction(r, job.CauseCancel, job.ActionEnd)
		if c.FinalState == job.Cancelled {
			r.setCancelled(cancel)
		}
		m.finish(r)
	default:
		return newSkip(r, AlreadyDone, "is already completing")
	}
	return nil
}

// requestCancel terminates a running attempt, unless an earlier request stands. It stores r if it changes it.
func (m *Machine) requestCancel(r *jobRow, c *Terminate) {
	cancel := m.newCancel(r, c)
	earlier := &r.Attempt.Ending
	changesNothing := !lifecycle.Supersedes(cancel.Cause, earlier.Cause) || earlier.Action == c.Then
	if r.InGraceTime() && !c.EvenInGrace && changesNothing {
		return
	}
	if c.FinalState == job.Preempted { // its grace time is for the open requests
		r.retire(m.work.now, "was preempted")
	}
	m.grantTimeToSave(r, cancel)
	m.recordPreemption(r, c)
	switch {
	case c.AtUsageLimit && earlier.Cause != 0 && !lifecycle.Supersedes(cancel.Cause, earlier.Cause):
	case c.AtUsageLimit:
		r.Attempt.Result.SystemComment = c.Detail
	case c.Detail != "":
		r.Detail = c.Detail
	}
	m.terminate(r, cancel, lifecycle.Event{})
	m.store(r)
	if c.AtUsageLimit && r.InGraceTime() {
		m.shareUsageLimit(&r.Job, c)
	}
}

func (m *Machine) newCancel(r *jobRow, c *Terminate) *job.Cancel {
	cancel := &job.Cancel{By: m.actor.UID, ByUser: m.actor.User, At: m.work.now, FinalState: c.FinalState, Requested: c.Then, Reason: c.Reason, Grace: c.Grace}
	switch {
	case c.FinalState == job.Preempted:
		cancel.Cause = job.CausePreemption
	case c.AtUsageLimit:
		cancel.Cause = job.CauseUsageLimit
	case c.Then.Requeues():
		cancel.Cause = job.CauseRequeue
	case c.FinalState == job.Timeout && r.Times.LimitEnd != 0 && r.Times.LimitEnd <= m.work.now: // and not a usage limit
		cancel.Cause = job.CauseTimeLimit
	default:
		cancel.Cause = job.CauseCancel
	}
	return cancel
}

// recordPreemption records for which job, if any, c terminates r.
func (m *Machine) recordPreemption(r *jobRow, c *Terminate) {
	if c.Preemptor != 0 {
		r.Preemption = &job.Preemption{By: c.Preemptor, At: m.work.now, Attempt: r.Attempt.Number, Cause: c.Cause}
	}
}

// releaseUnlaunched releases all nodes of an ending attempt if it was never sent to them.
func (r *jobRow) releaseUnlaunched() {
	if !r.IsBooting() {
		return
	}
	released := *r.Alloc
	released.Nodes = slices.Clone(released.Nodes)
	for at := range released.Nodes {
		released.Nodes[at].Release()
	}
	r.Alloc = &released
}
