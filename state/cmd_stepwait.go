package state

import (
	"fmt"
	"slices"

	"muster/job"
)

// StepWait lists an srun among those that wait for resources within a job or, with IsOver, removes it. StepCreate
// removes it too.
type StepWait struct {
	Job     job.ID          `wire:"1"`
	Attempt uint32          `wire:"2"`
	Step    job.WaitingStep `wire:"3"`
	IsOver  bool            `wire:"4"`
}

// Kind implements Command.
func (*StepWait) Kind() Kind { return KindStepWait }

func (c *StepWait) apply(m *Machine) Result {
	r := m.edit(c.Job)
	if r == nil || r.Attempt.Number != c.Attempt || m.isEnding(r) {
		return Result{Code: Stale, Text: fmt.Sprintf("attempt %d of job %d is not running", c.Attempt, c.Job)}
	}
	step := c.Step.Bounded()
	isListed := r.WaitingStepIndex(step.Host, step.PID) >= 0
	switch {
	case isListed != c.IsOver:
		return Result{}
	case c.IsOver:
		r.removeWaitingStep(step.Host, step.PID)
	case len(r.Attempt.WaitingSteps) >= job.MaxWaitingSteps:
		return Result{Code: Invalid, Text: fmt.Sprintf("job %d already lists %d waiting steps", c.Job, job.MaxWaitingSteps)}
	default:
		r.Attempt.WaitingSteps = append(slices.Clip(r.Attempt.WaitingSteps), step)
	}
	m.put(r)
	return Result{Jobs: []job.ID{c.Job}}
}

// isEnding reports whether an attempt's processes are being stopped, or have been. The list of waiting steps then stays as
// it is, for muster why. A node kills them at the time limit before its report arrives.
func (m *Machine) isEnding(r *jobRow) bool {
	return !r.State.IsActive() || r.Attempt.Cancel != nil && !r.InGraceTime() || m.work.isOverdue(&r.Job, m.work.now)
}

// removeWaitingStep removes an srun from the list, if it is there. The caller stores the row.
func (r *jobRow) removeWaitingStep(host string, pid uint32) {
	if at := r.WaitingStepIndex(host, pid); at >= 0 {
		r.Attempt.WaitingSteps = slices.Concat(r.Attempt.WaitingSteps[:at], r.Attempt.WaitingSteps[at+1:])
	}
}
