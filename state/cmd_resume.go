package state

import (
	"fmt"

	"muster/job"
	"muster/job/lifecycle"
)

// ResumeInsteadOfCopy stands in for the submission of a job that has been warned and submits itself again. The job is
// then resumed however it stops, and the result holds its own ID. With a copy as well, every warning would double the jobs.
type ResumeInsteadOfCopy struct {
	Job     job.ID `wire:"1"`
	Attempt uint32 `wire:"2"`
}

// Kind implements Command.
func (*ResumeInsteadOfCopy) Kind() Kind { return KindResumeInsteadOfCopy }

func (c *ResumeInsteadOfCopy) apply(m *Machine) Result {
	cause := m.work.ResumingWarning(c.Job, m.work.now)
	if cause == 0 || m.work.Job(c.Job).Attempt.Number != c.Attempt {
		return Result{Code: WrongState, Text: fmt.Sprintf("job %d has changed while it submitted itself; try again", c.Job)}
	}
	if r := m.edit(c.Job); r.State.IsActive() {
		r.Attempt.Answered = cause
		m.put(r)
	}
	return Result{Jobs: []job.ID{c.Job}}
}

// ResumingWarning returns the cause of a checkpoint warning after which a job runs again, or 0 if there is none.
func (s *Snapshot) ResumingWarning(id job.ID, now job.Time) job.Cause {
	r := s.jobs.Get(uint64(id))
	if r == nil || !r.Request.WantsCheckpointWarnings() || r.Attempt.Phase < job.PhaseRunning {
		return 0
	}
	if ending := &r.Attempt.Ending; !r.State.IsActive() || r.IsRecovering() { // a trap can outlast the attempt
		if ending.Cause.IsPlanned() && (r.IsRequeuing() || r.IsRecovering()) {
			return ending.Cause
		}
		return 0
	}
	cause, _ := r.outstandingWarning(now, isNearLimit(&r.Job, now+eventClockSlack))
	if cause == 0 || s.decide(&r.Job, lifecycle.For(cause)).Ending.Action == job.ActionEnd {
		return 0
	}
	return cause
}
