package state

import (
	"fmt"
	"slices"

	"muster/job"
	"muster/job/lifecycle"
)

// Requeue returns running or ended batch jobs to the queue. Array tasks that ended in one record
// return together, even if a target selects only some of them.
type Requeue struct {
	Targets []Target `wire:"1"`
	Hold    job.Hold `wire:"2"`
	Special bool     `wire:"3"` // hold the jobs in the SPECIAL_EXIT state
	Begin   job.Time `wire:"5"` // earliest time of the next start; 0 means immediately
	// OnlyActive leaves jobs that are neither running nor suspended unchanged, without an error.
	OnlyActive bool `wire:"75"`
	// OnlyCron does the same for jobs that do not recur, as when their crontab has just been replaced.
	OnlyCron bool `wire:"76"`
}

// Kind implements Command.
func (*Requeue) Kind() Kind { return KindRequeue }

func (c *Requeue) apply(m *Machine) Result {
	for _, t := range c.Targets {
		if j := m.work.Job(t.Job); j != nil && j.Het.Leader != 0 && j.Het.Leader != j.ID {
			// Components must restart together (Slurm's ESLURM_NOT_HET_JOB_LEADER).
			text := fmt.Sprintf("job %d is a component of job %d, which is requeued as a whole", t.Job, j.Het.Leader)
			return Result{Code: WrongState, Text: text, Skipped: []Skip{{Job: t.Job, Code: WrongState, Text: text}}}
		}
	}
	return m.forEachTarget(c.Targets, func(r *jobRow) *Skip { return m.requeueJob(r, c) })
}

// requeueJob applies c to one job, or returns why the job was skipped.
func (m *Machine) requeueJob(r *jobRow, c *Requeue) *Skip {
	action := job.ActionRequeue
	switch {
	case c.Special:
		action = job.ActionSpecialExit
	case c.Hold.IsHeld():
		action = job.ActionRequeueHold
	}
	// The other components of a heterogeneous job have just been requeued with their leader.
	isPending := r.State == job.Pending || r.IsRequeuing() && r.Het.Offset == 0
	switch {
	case c.OnlyActive && !r.State.IsActive():
	case c.OnlyCron && r.Request.Cron.Spec == "":
	case r.IsUnlistedTask():
		return newSkip(r, NoSuchJob, "was removed from its array")
	case m.work.trust.IsDisabled(r.Owner.User):
		return newSkip(r, NotRequeueable, "belongs to a disabled user")
	case r.IsTerminal() && m.work.registry.IsRemoved(r.Account, r.Owner.User, r.Request.Partitions):
		if r.Request.Cron.Spec != "" {
			m.disableCronEntry(r)
			m.put(r)
		}
		return newSkip(r, NotRequeueable, "belongs to an association that has been removed; submit it again")
	case r.Request.Interactive:
		return newSkip(r, NotBatchJob, "has no batch script")
	case r.Request.IsReplica():
		return newSkip(r, WrongState, "is a replica of a service and cannot be requeued; cancel it to have it replaced")
	case !r.Request.Requeue:
		return newSkip(r, NotRequeueable, "may not be requeued")
	case action == job.ActionRequeue && m.answerByRequeue(r):
	case isPending && action == job.ActionRequeue:
		return newSkip(r, WrongState, "is already pending")
	case r.State == job.Pending:
		m.holdRequeued(r, c)
	default:
		m.requeueStarted(r, action, c.Begin)
	}
	return nil
}

// requeueStarted requeues a job that is not pending, and stores it.
func (m *Machine) requeueStarted(r *jobRow, action job.Action, begin job.Time) {
	r.deferBegin(begin)
	isCron := r.Request.Cron.Spec != ""
	if isCron || r.IsTerminal() { // the job starts over, with full budgets
		r.Past = job.History{}
		r.HasDeliveredResults = false
	}
	switch {
	case r.State.IsActive():
		m.terminate(r, &job.Cancel{By: m.actor.UID, ByUser: m.actor.User, Cause: job.CauseRequeue, Requested: action}, lifecycle.Event{})
		m.finish(r)
	case !r.IsTerminal():
		m.requestAction(r, job.CauseRequeue, action)
		m.put(r)
	default:
		if isCron { // each run resolves image tags again
			r.ImagePins = nil
		}
		r.setGroupNames(nil) // the leader has not kept them current
		m.requestAction(r, job.CauseRequeue, action)
		m.returnToQueue(r)
	}
}

// holdRequeued handles a requeue with hold of a job that is already pending.
func (m *Machine) holdRequeued(r *jobRow, c *Requeue) {
	r.Hold = max(r.Hold, job.HeldByUser) // an administrator's hold stays
	r.Priority = 0
	r.Detail = "job requeued in held state"
	if c.Special {
		r.Attempt.IsSpecialExit = true
		r.DeriveState()
	}
	m.putPending(r)
}

// requeueOnExit marks an ended job for requeue if the exit code of its script is in RequeueExit or
// RequeueExitHold. As in Slurm, this includes a script that exits when its time limit expires.
func (m *Machine) requeueOnExit(r *jobRow) {
	isExempt := r.State == job.Cancelled || r.IsRequeuing() || r.Request.Cron.Spec != "" || r.Request.IsReplica()
	if !r.State.HasEnded() || isExempt || !r.Request.IsRequeueable() {
		return
	}
	policy := &m.work.cluster.Policy
	switch {
	case slices.Contains(policy.Requeueing.RequeueExit, r.Attempt.Result.ExitCode):
		m.requestAction(r, job.CauseExitCode, job.ActionRequeue)
	case slices.Contains(policy.Requeueing.RequeueExitHold, r.Attempt.Result.ExitCode):
		m.requestAction(r, job.CauseExitCode, job.ActionSpecialExit)
	default:
		return
	}
	r.deferBegin(policy.BeginAfterRequeue(m.work.now))
}

// saveEndedAttempt must precede an update of r. If the job is requeuing, it saves the settings for
// the accounting record of the attempt that has ended.
func (r *jobRow) saveEndedAttempt() {
	if r.IsRequeuing() && r.Attempt.Settings == nil {
		r.Attempt.Settings = &job.AttemptSettings{Request: *r.Request, Account: r.Account, QOS: r.QOS, Limit: r.Times.Limit}
	}
}

// restoreUpdates copies from updated the settings that job.Job.AsRun reverts.
func (r *jobRow) restoreUpdates(updated *job.Job) {
	req := *updated.Request
	r.Request = &req
	r.Account = updated.Account
	r.QOS = updated.QOS
	r.Times.Limit = updated.Times.Limit
	r.Deps = updated.Deps
	r.AnyDep = updated.AnyDep
}
