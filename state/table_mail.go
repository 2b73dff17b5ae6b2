package state

import (
	"muster/internal/paged"
	"muster/job"
)

// maxQueuedMails bounds the mail queue, so that a hanging mail program cannot exhaust the
// controllers' memory. Further mails are dropped and counted.
const maxQueuedMails = 10_000

// mailRow is a queued mail with its hash.
type mailRow struct {
	event job.MailEvent
	hash  Hash
}

// queueTransitionMail queues the mails triggered by replacing the record before with r (sbatch(1),
// --mail-type). before is nil for a new record. Only the first component of a heterogeneous job
// triggers mail.
func (t *tables) queueTransitionMail(before *job.Job, r *jobRow) {
	types := r.Request.Mail.Types
	if types == 0 || r.Het.Leader != 0 && r.Het.Offset != 0 {
		return
	}
	if before == nil {
		before = &job.Job{State: job.Pending} // a new job, or tasks split off an array
	}
	if r.Array.JobID != 0 && types&job.MailArrayTasks == 0 {
		t.queueArrayMail(before, r)
		return
	}
	isRetry := r.Rejections != nil && r.State == job.Running
	if isRetry && before.State == job.Pending || r.IsRequeuing() && r.WasRejected() {
		return // nothing has run, and an outage can cause many tries
	}
	cancelledWhilePending := before.State == job.Pending && r.State == job.Cancelled
	switch {
	case before.State == job.Pending && r.State == job.Running:
		t.queueJobMail(r, job.MailBegin)
	case dependencyJustFailed(before, &r.Job) && (r.State == job.Pending || cancelledWhilePending):
		t.queueJobMail(r, job.MailInvalidDepend)
	}
	requeued := r.Flags&job.RequeueFlags != 0
	if !before.HasOutcome() && r.HasOutcome() {
		isPlanned := r.State == job.Preempted || r.Attempt.Ending.Cause.IsPlanned()
		switch {
		case types&job.MailFail != 0 && r.State.IsFailure() && !(requeued && isPlanned):
			t.queueJobMail(r, job.MailFail)
		case !requeued:
			t.queueJobMail(r, job.MailEnd)
		}
	}
	markedForRequeue := r.State.HasEnded() && requeued && before.Flags&job.RequeueFlags == 0
	requeuedAfterEnd := before.IsTerminal() && r.State == job.Pending && r.Request.Cron.Spec == ""
	if markedForRequeue || requeuedAfterEnd {
		t.queueJobMail(r, job.MailRequeue)
	}
}

// dependencyJustFailed reports whether the job's reason has just become DependencyNeverSatisfied.
func dependencyJustFailed(before, after *job.Job) bool {
	return after.Reason == job.ReasonDependencyNeverSatisfied && before.Reason != after.Reason
}

// queueArrayMail is queueTransitionMail for an array that sends mail as a whole: once when its
// first task starts, and once when all tasks are terminal.
func (t *tables) queueArrayMail(before *job.Job, r *jobRow) {
	u := t.work.ArrayCounts(r.Array.JobID)
	isFirstTask := u.Active == 1 && u.Completed+u.Failed == 0
	switch {
	case before.State == job.Pending && r.State == job.Running && isFirstTask:
		t.queueJobMail(r, job.MailBegin)
	case r.State == job.Pending && dependencyJustFailed(before, &r.Job):
		t.queueJobMail(r, job.MailInvalidDepend)
	}
	if before.IsTerminal() || !r.IsTerminal() || !u.isFinished() {
		return
	}
	arrayRow := t.work.jobs.Get(uint64(r.Array.JobID))
	if arrayRow == nil {
		arrayRow = r
	}
	e := newMailEvent(arrayRow, 0)
	e.MinStatus = ^uint32(0)
	for j := range t.work.ArrayJobs(r.Array.JobID) {
		status := exitStatus(j)
		e.MinStatus = min(e.MinStatus, status)
		e.MaxStatus = max(e.MaxStatus, status)
		e.Requeued = e.Requeued || j.Attempt.Number > 0 || j.Restarts() > 0
	}
	types := r.Request.Mail.Types
	if e.Requeued {
		t.queueMail(types, e, job.MailRequeue)
	}
	if types&job.MailFail != 0 && e.MaxStatus >= 256 && e.MaxStatus%256 == 0 {
		t.queueMail(types, e, job.MailFail)
		return
	}
	t.queueMail(types, e, job.MailEnd)
}

// exitStatus returns the exit status of a task as code*256+signal. A task that did not run to
// completion counts as killed, so that its array is not reported as a success.
func exitStatus(j *job.Job) uint32 {
	status := j.Attempt.Result.ExitCode*256 + uint32(j.Attempt.Result.Signal)
	if j.State.EndedByController() {
		status = 0
	}
	if status == 0 && j.State != job.Completed {
		return 9
	}
	return status
}

// newMailEvent returns the mail event of the given type for a job row.
func newMailEvent(r *jobRow, eventType uint32) job.MailEvent {
	e := job.MailEvent{
		Event: eventType, Job: r.ID, Array: r.Array.JobID, Task: r.Array.Task,
		Name: r.Request.Name, Owner: r.Owner.User, Recipient: r.Request.Mail.User, State: r.State,
		Attempt: r.Attempt.Number, UID: r.Owner.UID, IsRedirected: r.Request.Mail.IsRedirected,
		Summary: r.Array.JobID != 0 && r.Request.Mail.Types&job.MailArrayTasks == 0,
	}
	if eventType == job.MailRequeue {
		e.State, _ = r.Period(0).Status.Split()
	}
	if e.Summary {
		e.Job = e.Array
	}
	return e
}

// queueJobMail queues a mail about a job if the job requested that type of event.
func (t *tables) queueJobMail(r *jobRow, eventType uint32) {
	e := newMailEvent(r, eventType)
	times := &r.Times
	switch {
	case eventType == job.MailBegin:
		e.HasSeconds = true
		e.Seconds = toSeconds(times.Start - times.Submit)
	case eventType&job.MailTimeLimitMask != 0:
		e.HasSeconds, e.Seconds = true, uint32(times.RunSeconds(r.State, t.work.now))
	case eventType == job.MailInvalidDepend:
	case times.Start != 0 && times.End != 0:
		e.HasSeconds, e.Seconds = true, uint32(times.RunSeconds(r.State, times.End))
	}
	e.MinStatus = r.Attempt.Result.ExitCode*256 + uint32(r.Attempt.Result.Signal)
	if r.State.EndedByController() {
		e.MinStatus = 0
	}
	e.MaxStatus = e.MinStatus
	t.queueMail(r.Request.Mail.Types, e, eventType)
}

// queueRecoveryMail queues the mail about a recovery in place, for an owner who would have got mail about a
// requeue for the same cause. text is job.MailEvent.Recovery.
func (t *tables) queueRecoveryMail(r *jobRow, cause job.Cause, text string) {
	types := r.Request.Mail.Types
	if types&job.MailFail != 0 && cause != job.CauseDrain {
		types |= job.MailRequeue
	}
	e := newMailEvent(r, job.MailRequeue)
	e.Recovery = text
	if !e.Summary {
		t.queueMail(types, e, job.MailRequeue)
	}
}

// toSeconds converts a duration in milliseconds to seconds. Negative durations become 0.
func toSeconds(t job.Time) uint32 { return uint32(max(t, 0) / 1000) }

// queueMail queues e as an event of the given type, if types includes that type and a mail program
// is configured.
func (t *tables) queueMail(types uint32, e job.MailEvent, eventType uint32) {
	if types&eventType != 0 {
		e.Event = eventType
		t.appendMail(e)
	}
}

// queueNotice queues a message that is not about a job. It goes to the user's destination d or, if that is nil, by mail.
func (t *tables) queueNotice(user string, d *Destination, n *job.MailNotice) {
	if d != nil {
		t.queueFor(d, job.MailEvent{Owner: user, Notice: n})
		return
	}
	t.appendMail(job.MailEvent{Owner: user, Notice: n})
}

// queueFor queues a message for a destination. e.Owner is the user's present name, which may be newer than d.User.
func (t *tables) queueFor(d *Destination, e job.MailEvent) {
	e.ForDestination = true
	e.UID = d.UID
	e.QueuedAt = t.work.now
	t.appendMail(e)
}

func (t *tables) appendMail(e job.MailEvent) {
	if t.work.cluster.Mail.Program == "" && !e.ForDestination {
		return
	}
	if t.work.mails.Len() >= maxQueuedMails {
		t.work.counters.MailDropped++
		return
	}
	t.work.counters.Mail++
	n := t.work.counters.Mail
	row := &mailRow{event: e}
	row.hash = t.hasher.hashRecord(tableMails, n, &row.event)
	t.work.hash.add(row.hash)
	paged.Set(&t.work.mails, t.epoch, n, row)
}

// deleteMail removes mail n from the queue, if it is there.
func (t *tables) deleteMail(n uint64) {
	if row := t.work.mails.Get(n); row != nil {
		t.work.hash.sub(row.hash)
		paged.Set(&t.work.mails, t.epoch, n, nil)
	}
}
