package state

import (
	"fmt"
	"slices"

	"muster/internal/bitset"
	"muster/internal/setof"
	"muster/job"
)

// Limits on the steps of a job.
const (
	MaxSteps        = 40_000 // per attempt, like MaxStepCount in slurm.conf(5)
	maxRunningSteps = 4_096  // running or pending at the same time
)

// StepCreate starts a step of a running job. The ID, state and start time of Step are filled in
// when the command is applied. With KeepID the given ID is used, so that all components of a
// heterogeneous step share one. The interactive step also has a fixed ID.
type StepCreate struct {
	Job     job.ID   `wire:"1"`
	Attempt uint32   `wire:"2"`
	Step    job.Step `wire:"3"`
	KeepID  bool     `wire:"4"`
	// EvenInGrace allows the step during the job's grace time. Log entries that predate this field
	// leave it unset.
	EvenInGrace bool `wire:"5"`
	// Queue stores the step as pending, without resources (srun --async). A later command with
	// Dequeue and the step's ID starts it.
	Queue   bool `wire:"85"`
	Dequeue bool `wire:"86"`
}

// Kind implements Command.
func (*StepCreate) Kind() Kind { return KindStepCreate }

// apply assigns the step its ID and its part of the job's resources.
func (c *StepCreate) apply(m *Machine) Result {
	r := m.edit(c.Job)
	switch {
	case r == nil:
		return Result{Code: NoSuchJob, Text: fmt.Sprintf("job %d is not known", c.Job)}
	case !r.State.IsActive(), r.State == job.Suspended && !c.Queue, r.Attempt.Number != c.Attempt, r.isClosedToSteps(c.EvenInGrace):
		return Result{Code: WrongState, Text: fmt.Sprintf("job %d cannot start a step; its state is %s", c.Job, r.State)}
	}
	if c.Dequeue && !m.takePendingStep(r, c.Step.ID) {
		return Result{Code: WrongState, Text: fmt.Sprintf("step %d.%d is not pending", c.Job, c.Step.ID)}
	}
	switch {
	case r.endedSteps.len()+len(r.Attempt.Steps) >= MaxSteps:
		return Result{Code: TooManySteps, Text: fmt.Sprintf("job %d has had %d steps", c.Job, MaxSteps)}
	case c.Queue:
		return c.queue(m, r)
	case len(c.Step.Parts) == 0 || len(c.Step.Parts) != len(c.Step.Nodes):
		return Result{Code: Invalid, Text: "step must list its nodes and its resources on each node"}
	}
	if res := r.checkNewStep(c); res.Code != OK {
		return res
	}
	if err := m.work.CheckStepSize(&r.Job, &c.Step); err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	capacities := r.FreeStepCapacity(setof.List(c.Step.Nodes))
	for i, n := range c.Step.Nodes {
		capacity := capacities[n]
		if capacity != nil && capacity.Share.HasFailed() {
			return Result{Code: StepMustWait, Text: "node " + capacity.Share.Name + " has failed and is being replaced"}
		}
		if capacity == nil || !capacity.Share.IsWorking() {
			return Result{Code: Invalid, Text: fmt.Sprintf("node %d is not allocated to the job", n)}
		}
		if reason := checkStepPart(capacity, &c.Step.Parts[i], c.Step.Overlap); reason != "" {
			return Result{Code: StepMustWait, Text: "node " + capacity.Share.Name + ": " + reason}
		}
	}
	if c.Step.Ports.Count > 0 && slices.ContainsFunc(m.work.ReservedPorts(c.Step.Nodes), c.Step.Ports.Overlaps) {
		return Result{Code: StepMustWait, Text: "ports " + c.Step.Ports.String() + " are reserved by another step"}
	}
	s := c.Step
	if !c.KeepID && !c.Dequeue {
		s.ID = m.nextStepID(r)
	}
	s.State = job.Running
	s.Start = m.work.now
	s.End = 0
	s.Suspended = -r.Times.TotalSuspended()
	m.markIncidentsStepStarted(r)
	if !m.isEnding(r) {
		r.removeWaitingStep(s.Host, s.PID)
	}
	return m.addStep(r, &s)
}

// queue stores the step as pending.
func (c *StepCreate) queue(m *Machine, r *jobRow) Result {
	if len(r.Attempt.Steps) >= maxRunningSteps {
		return Result{Code: Invalid, Text: fmt.Sprintf("job %d has %d running or queued steps; wait for some to end", c.Job, len(r.Attempt.Steps))}
	}
	if err := m.work.CheckStepSize(&r.Job, &c.Step); err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	s := c.Step
	s.ID = m.nextStepID(r)
	s.State = job.Pending
	return m.addStep(r, &s)
}

// addStep adds a step to the row, whose steps are sorted by ID, and stores the row.
func (m *Machine) addStep(r *jobRow, s *job.Step) Result {
	if s.ID != job.InteractiveStep {
		r.Attempt.StepSeq = max(r.Attempt.StepSeq, uint32(s.ID)+1)
	}
	at := len(r.Attempt.Steps)
	for at > 0 && r.Attempt.Steps[at-1].ID > s.ID {
		at--
	}
	m.replaceSteps(r, at, at, *s)
	r.Attempt.StepBytes += uint32(stepSize(&m.sizer, s))
	m.put(r)
	return Result{Jobs: []job.ID{r.ID}, Step: s.ID}
}

// takePendingStep removes a pending step from a row that is being edited, and reports whether
// there was one.
func (m *Machine) takePendingStep(r *jobRow, id job.StepID) bool {
	at := slices.IndexFunc(r.Attempt.Steps, func(s job.Step) bool { return s.ID == id && s.State == job.Pending })
	if at < 0 {
		return false
	}
	r.Attempt.StepBytes -= uint32(stepSize(&m.sizer, &r.Attempt.Steps[at]))
	m.replaceSteps(r, at, at+1)
	return true
}

// isClosedToSteps reports whether a termination request or a restart keeps the job from creating
// steps.
func (r *jobRow) isClosedToSteps(allowInGrace bool) bool {
	isTerminating := r.Attempt.Cancel != nil && !(allowInGrace && r.InGraceTime())
	return isTerminating || r.Alloc.Recovery.StopsAllNodes()
}

// checkNewStep returns a failed Result if the job cannot accept the step, and an OK one otherwise.
func (r *jobRow) checkNewStep(c *StepCreate) Result {
	isInteractive := c.KeepID && c.Step.ID == job.InteractiveStep
	switch {
	case isInteractive && r.hasStep(c.Step.ID):
		return Result{Code: Invalid, Text: fmt.Sprintf("job %d has already had its interactive step; use srun --overlap --pty instead", c.Job)}
	case c.KeepID && r.hasStep(c.Step.ID):
		return Result{Code: Invalid, Text: fmt.Sprintf("job %d already has a step %d", c.Job, c.Step.ID)}
	case r.IsBooting():
		return Result{Code: StepMustWait, Text: fmt.Sprintf("job %d is still configuring", c.Job)}
	case len(r.Attempt.Steps) >= maxRunningSteps:
		return Result{Code: StepMustWait, Text: fmt.Sprintf("job %d has %d running steps", c.Job, len(r.Attempt.Steps))}
	case c.KeepID && !isInteractive && (r.Het.Leader == 0 || c.Step.ID >= MaxSteps):
		return Result{Code: Invalid, Text: fmt.Sprintf("step %d.%d is not a component of a heterogeneous step", c.Job, c.Step.ID)}
	}
	return Result{}
}

// nextStepID returns the ID of a job's next step. The components of a heterogeneous job share one
// sequence, so that a step can have the same ID in all of them.
func (m *Machine) nextStepID(r *jobRow) job.StepID {
	next := r.Attempt.StepSeq
	if leader := m.work.Job(r.Het.Leader); leader != nil {
		for _, id := range leader.Het.IDs {
			if other := m.work.Job(id); other != nil {
				next = max(next, other.Attempt.StepSeq)
			}
		}
	}
	return job.StepID(next)
}

// checkStepPart returns why part p of a step does not fit the free capacity of a node, or "" if it
// fits.
func checkStepPart(capacity *job.StepCapacity, p *job.StepPart, overlap bool) string {
	share := capacity.Share
	cpus := capacity.CPUs
	memory := capacity.MemoryMB
	devices := capacity.Devices
	cores := capacity.Cores
	if overlap {
		cpus = share.CPUs
		memory = share.MemoryMB
		cores = share.Cores
	}
	others := p.Cores.Clone()
	others.Subtract(cores)
	switch {
	case p.CPUs > cpus:
		return fmt.Sprintf("requested %d CPUs, but %d of %d are free", p.CPUs, cpus, share.CPUs)
	case share.MemoryMB > 0 && p.MemoryMB > memory:
		return fmt.Sprintf("requested %d MB, but %d of %d are free", p.MemoryMB, memory, share.MemoryMB)
	case !others.Empty():
		return "cores are in use by other steps"
	}
	for _, d := range p.GRES {
		if d.Index == nil || overlap {
			continue
		}
		rest := d.Index.Clone()
		if free := devices[d.Name]; free != nil {
			rest.Subtract(free)
		}
		if !rest.Empty() {
			return "GRES " + d.Name + " is in use by other steps"
		}
	}
	return ""
}

// StepEnd records the end of a step.
type StepEnd struct {
	Job      job.ID           `wire:"1"`
	Attempt  uint32           `wire:"2"`
	Step     job.StepID       `wire:"3"`
	ExitCode uint32           `wire:"4"`
	Signal   uint8            `wire:"5"`
	Usage    job.Usage        `wire:"6"`
	At       job.Time         `wire:"7"`
	Ranges   []job.UsageRange `wire:"8"` // see job.Step.Ranges
	// FirstSent is when the client first tried to report the end. It replaces At if an outage
	// delayed the report.
	FirstSent job.Time `wire:"20"`
	// SucceededOn holds the indexes of the step's nodes on which all tasks exited with status 0.
	SucceededOn *bitset.Set `wire:"10"`
	// Failure is the step's first failure, or nil.
	Failure   *job.Failure   `wire:"185"`
	EarlyExit *job.EarlyExit `wire:"350,since=2"`
}

// Kind implements Command.
func (*StepEnd) Kind() Kind { return KindStepEnd }

// apply ends the step. It fails with Stale if the step was already closed with its job.
func (c *StepEnd) apply(m *Machine) Result {
	r := m.edit(c.Job)
	if r == nil || r.Attempt.Number != c.Attempt {
		return Result{Code: Stale, Text: fmt.Sprintf("job %d is not at attempt %d", c.Job, c.Attempt)}
	}
	at := r.StepIndex(c.Step)
	if at < 0 || r.Attempt.Steps[at].State.HasEnded() {
		return Result{Code: Stale, Text: fmt.Sprintf("step %d.%d has ended", c.Job, c.Step)}
	}
	step := r.Attempt.Steps[at]
	s := &step
	s.ExitCode = c.ExitCode
	s.Signal = c.Signal
	if len(s.FailedNodes) > 0 && c.ExitCode == 0 && c.Signal == 0 && r.State.IsActive() {
		s.Signal = signalKill // the tasks on a failed node count as killed
	}
	s.Usage = c.Usage
	s.Ranges = c.Ranges
	s.EarlyExit = c.EarlyExit
	s.Parts = nil // most of a wide step's size, and needed only while it holds resources
	s.Holder = nil
	end := min(c.At, m.work.now)
	if m.endedDuringOutage(c.FirstSent) {
		end = c.FirstSent
	}
	setStepEnd(r, s, end)
	switch {
	case s.TimedOut:
		s.State = job.Timeout
	case r.NodeFailAction() == job.NodeFailContinue && hasOutlivedNodes(s, c.SucceededOn.Len()):
		s.State = job.Completed
		s.ExitCode = 0
		s.Signal = 0
	case s.AutoResume && len(s.FailedNodes) > 0 && !s.UserCancelled && r.State.IsActive():
		s.State = job.NodeFail
	case c.Signal == job.OOMSignal:
		s.State = job.OutOfMemory
		s.ExitCode = 0 // whatever the other tasks exited with
	case s.Signal != 0: // sacct shows a signaled step as CANCELLED, regardless of the signal's sender
		s.State = job.Cancelled
	case c.ExitCode != 0:
		s.State = job.Failed
	default:
		s.State = job.Completed
	}
	if isFailedStep(s) {
		s.SucceededOn = c.SucceededOn
		s.FailedAt = s.End
		if c.Failure != nil && c.Failure.At != 0 {
			s.FailedAt = min(max(c.Failure.At, s.Start), s.End)
		}
	}
	r.Attempt.StepBytes += uint32(stepSize(&m.sizer, s))
	r.Attempt.StepBytes -= uint32(stepSize(&m.sizer, &r.Attempt.Steps[at]))
	if r.State.IsActive() {
		m.replaceSteps(r, at, at+1)
		m.appendEndedStep(r, s)
	} else {
		m.replaceSteps(r, at, at+1, step)
	}
	r.noteStepEnd(s, r.Alloc, c.Failure)
	m.shareStepEnd(&r.Job, s, c.Failure)
	m.put(r)
	return Result{Jobs: []job.ID{c.Job}}
}

// hasOutlivedNodes reports whether a step has lost nodes and succeeded on all its other nodes.
func hasOutlivedNodes(s *job.Step, succeededNodes int) bool {
	remaining := len(s.Nodes) - len(s.FailedNodes)
	return len(s.FailedNodes) > 0 && remaining > 0 && succeededNodes >= remaining
}

// StepCancel records who cancelled a single step, before its tasks are killed. With TimedOut it
// records that the step reached its time limit instead.
type StepCancel struct {
	Job      job.ID     `wire:"1"`
	Attempt  uint32     `wire:"2"`
	Step     job.StepID `wire:"3"`
	TimedOut bool       `wire:"4"`
}

// Kind implements Command.
func (*StepCancel) Kind() Kind { return KindStepCancel }

func (c *StepCancel) apply(m *Machine) Result {
	r := m.edit(c.Job)
	if r == nil || r.Attempt.Number != c.Attempt {
		return Result{Code: Stale, Text: fmt.Sprintf("job %d is not at attempt %d", c.Job, c.Attempt)}
	}
	at := r.StepIndex(c.Step)
	if at < 0 || !r.State.IsActive() {
		return Result{Code: AlreadyDone, Text: fmt.Sprintf("step %d.%d has ended", c.Job, c.Step)}
	}
	r.Attempt.Steps = slices.Clone(r.Attempt.Steps)
	if c.TimedOut {
		r.Attempt.Steps[at].TimedOut = true
	} else {
		r.Attempt.Steps[at].CancelledBy, r.Attempt.Steps[at].UserCancelled = m.actor.UID, true
		r.Attempt.Steps[at].CancelledByUser = m.actor.User
	}
	m.put(r)
	if r.Attempt.Steps[at].State == job.Pending { // it has no tasks whose end srun would report
		end := &StepEnd{Job: c.Job, Attempt: c.Attempt, Step: c.Step, Signal: signalKill, At: m.work.now}
		return end.apply(m)
	}
	return Result{Jobs: []job.ID{c.Job}}
}

// SetStepLimit changes the time limit of a running step. It fails with Conflict if the current
// limit is not OldLimit.
type SetStepLimit struct {
	Job      job.ID      `wire:"1"`
	Attempt  uint32      `wire:"2"`
	Step     job.StepID  `wire:"3"`
	OldLimit job.Minutes `wire:"4"`
	Limit    job.Minutes `wire:"5"`
}

// Kind implements Command.
func (*SetStepLimit) Kind() Kind { return KindSetStepLimit }

// apply changes the step's time limit. The job's own limit still applies.
func (c *SetStepLimit) apply(m *Machine) Result {
	r := m.edit(c.Job)
	if r == nil || r.Attempt.Number != c.Attempt {
		return Result{Code: AlreadyDone, Text: fmt.Sprintf("job %d is not at attempt %d", c.Job, c.Attempt)}
	}
	at := r.StepIndex(c.Step)
	switch {
	case at < 0 || !r.State.IsActive():
		return Result{Code: AlreadyDone, Text: fmt.Sprintf("step %d.%d has ended", c.Job, c.Step)}
	case r.Attempt.Steps[at].Limit != c.OldLimit:
		return Result{Code: Conflict, Text: fmt.Sprintf("time limit of step %d.%d was changed concurrently", c.Job, c.Step)}
	}
	r.Attempt.Steps = slices.Clone(r.Attempt.Steps)
	r.Attempt.Steps[at].Limit = c.Limit
	m.put(r)
	return Result{Jobs: []job.ID{c.Job}}
}

// CompleteAllocation ends an allocation without a batch script when its salloc or srun exits.
type CompleteAllocation struct {
	Job      job.ID `wire:"1"`
	Attempt  uint32 `wire:"2"`
	ExitCode uint32 `wire:"3"`
	Signal   uint8  `wire:"4"`
	// FirstSent is when the client first tried to report the end. It is the end time if an outage
	// delayed the report.
	FirstSent job.Time `wire:"5"`
}

// Kind implements Command.
func (*CompleteAllocation) Kind() Kind { return KindCompleteAllocation }

func (c *CompleteAllocation) apply(m *Machine) Result {
	r := m.edit(c.Job)
	switch {
	case r == nil:
		return Result{Code: NoSuchJob, Text: fmt.Sprintf("job %d is not known", c.Job)}
	case r.Request.Interactive && r.IsRequeuing(): // after a failed preflight check
		m.requestAction(r, job.CauseCancel, job.ActionEnd)
		m.finish(r)
		return Result{Jobs: []job.ID{c.Job}}
	case r.Attempt.Number < c.Attempt || r.State.HasEnded(): // the client of an earlier attempt is the same
		return Result{Code: AlreadyDone, Text: fmt.Sprintf("job %d has already ended", c.Job)}
	case !r.Request.Interactive:
		return Result{Code: WrongState, Text: fmt.Sprintf("job %d is a batch job and ends when its script exits", c.Job)}
	case r.State == job.Pending:
		m.endPending(r, job.Cancelled, job.ReasonNone, true)
		return Result{Jobs: []job.ID{c.Job}}
	}
	state, reason := job.Completed, job.ReasonNone
	switch {
	case c.Signal == job.OOMSignal:
		state = job.OutOfMemory
		reason = job.ReasonOutOfMemory
	case c.Signal != 0:
		state = job.Failed
		reason = job.ReasonRaisedSignal
	case c.ExitCode != 0:
		state = job.Failed
		reason = job.ReasonNonZeroExitCode
	}
	at := m.work.now
	if m.endedDuringOutage(c.FirstSent) {
		at = max(c.FirstSent, r.Times.Start)
	}
	if m.work.isKilledAtLimit(r, job.ShellStatus(c.ExitCode, c.Signal), at) {
		m.endTimedOut(r, at)
	} else {
		m.endAttempt(r, state, reason, at)
		r.Attempt.Result.ExitCode = c.ExitCode
		r.Attempt.Result.Signal = c.Signal
	}
	m.finish(r)
	return Result{Jobs: []job.ID{c.Job}}
}
