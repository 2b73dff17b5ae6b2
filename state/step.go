package state

import (
	"fmt"
	"slices"

	"muster/internal/setof"
	"muster/internal/wire"
	"muster/job"
)

// Limits of what a job's record keeps of its steps.
const (
	MaxSteps     = 40_000 // of one attempt, as MaxStepCount of slurm.conf(5)
	maxStepsOpen = 4_096  // that have not ended
)

// StepCreate begins a step of a running job. Step is complete but for number,
// state and start. With Numbered it gets the number that it has: that of the other
// components of a heterogeneous step.
type StepCreate struct {
	Job      job.ID
	Attempt  uint32
	Step     job.Step
	Numbered bool
	// EvenInGrace: a job in its grace time takes the step, too. In logs from before this field it takes none.
	EvenInGrace bool
}

// StepEnd ends a step of a job.
type StepEnd struct {
	Job      job.ID
	Attempt  uint32
	Step     job.StepID
	ExitCode uint32
	Signal   uint8
	Usage    job.Usage
	At       job.Time
	Ranges   []job.UseRange // as in job.Step
}

// StepCancel notes who ends a step without its job, before its tasks are killed; with Late it
// is nobody but its time limit.
type StepCancel struct {
	Job     job.ID
	Attempt uint32
	Step    job.StepID
	Late    bool
}

// StepLimit gives a step that runs another time limit than it had when this was made.
type StepLimit struct {
	Job        job.ID
	Attempt    uint32
	Step       job.StepID
	Was, Limit job.Minutes
}

// Complete ends an allocation that has no batch script: salloc or srun is done
// with it.
type Complete struct {
	Job      job.ID
	Attempt  uint32
	ExitCode uint32
	Signal   uint8
}

// Kind implements Command.
func (*StepCreate) Kind() Kind { return KindStep }

// Kind implements Command.
func (*StepEnd) Kind() Kind { return KindStepEnd }

// Kind implements Command.
func (*StepCancel) Kind() Kind { return KindStepCancel }

// Kind implements Command.
func (*StepLimit) Kind() Kind { return KindStepLimit }

// Kind implements Command.
func (*Complete) Kind() Kind { return KindComplete }

// Code implements wire.Message.
func (s *StepCreate) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Job)
	wire.Uint(c, 2, &s.Attempt)
	wire.Struct(c, 3, &s.Step)
	c.Bool(4, &s.Numbered)
	c.Bool(5, &s.EvenInGrace)
}

// Code implements wire.Message.
func (s *StepEnd) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Job)
	wire.Uint(c, 2, &s.Attempt)
	wire.Uint(c, 3, &s.Step)
	wire.Uint(c, 4, &s.ExitCode)
	wire.Uint(c, 5, &s.Signal)
	wire.Struct(c, 6, &s.Usage)
	wire.Int(c, 7, &s.At)
	wire.Slice(c, 8, &s.Ranges)
}

// Code implements wire.Message.
func (s *StepCancel) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Job)
	wire.Uint(c, 2, &s.Attempt)
	wire.Uint(c, 3, &s.Step)
	c.Bool(4, &s.Late)
}

// Code implements wire.Message.
func (s *StepLimit) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Job)
	wire.Uint(c, 2, &s.Attempt)
	wire.Uint(c, 3, &s.Step)
	wire.Uint(c, 4, &s.Was)
	wire.Uint(c, 5, &s.Limit)
}

// Code implements wire.Message.
func (s *Complete) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Job)
	wire.Uint(c, 2, &s.Attempt)
	wire.Uint(c, 3, &s.ExitCode)
	wire.Uint(c, 4, &s.Signal)
}

// newStepCommand is newCommand for what is about steps.
func newStepCommand(k Kind) Command {
	switch k {
	case KindStep:
		return new(StepCreate)
	case KindStepEnd:
		return new(StepEnd)
	case KindStepCancel:
		return new(StepCancel)
	case KindStepLimit:
		return new(StepLimit)
	case KindComplete:
		return new(Complete)
	default:
		return nil
	}
}

// dispatchStep is dispatch for what is about steps.
func (m *Machine) dispatchStep(c Command) Result {
	switch c := c.(type) {
	case *StepCreate:
		return m.stepCreate(c)
	case *StepEnd:
		return m.stepEnd(c)
	case *StepCancel:
		return m.stepCancel(c)
	case *StepLimit:
		return m.stepLimit(c)
	case *Complete:
		return m.complete(c)
	default:
		return Result{Code: Invalid, Text: fmt.Sprintf("internal error: no handler for command kind %d", c.Kind())}
	}
}

// stepCreate gives a step its number and its part of the job's resources.
func (m *Machine) stepCreate(c *StepCreate) Result {
	r := m.edit(c.Job)
	switch {
	case r == nil:
		return Result{Code: NoSuchJob, Text: fmt.Sprintf("job %d is not known", c.Job)}
	case r.State != job.Running || r.Attempt != c.Attempt || r.Cancel != nil && !(c.EvenInGrace && r.InGrace()):
		return Result{Code: WrongState, Text: fmt.Sprintf("job %d takes no step: it is %s", c.Job, r.State)}
	case r.ended.len()+len(r.Steps) >= MaxSteps:
		return Result{Code: Invalid, Text: "Step limit reached for this job"}
	case len(c.Step.Parts) == 0 || len(c.Step.Parts) != len(c.Step.Nodes):
		return Result{Code: Invalid, Text: "the step names no nodes, or not what it holds on each"}
	}
	if why := r.noMoreSteps(c); why.Code != OK {
		return why
	}
	rooms := r.RoomsForStep(setof.List(c.Step.Nodes))
	for i, n := range c.Step.Nodes {
		room := rooms[n]
		if room == nil || room.Share.Released || room.Share.Leaving {
			return Result{Code: Invalid, Text: fmt.Sprintf("node %d is not the job's", n)}
		}
		if why := partFits(room, &c.Step.Parts[i], c.Step.Overlap); why != "" {
			return Result{Code: StepWaits, Text: "node " + room.Share.Name + ": " + why}
		}
	}
	if c.Step.Ports.Count > 0 && slices.ContainsFunc(m.work.PortsOn(c.Step.Nodes), c.Step.Ports.Overlaps) {
		return Result{Code: StepWaits, Text: "ports " + c.Step.Ports.String() + " are held by another step"}
	}
	s := c.Step
	if !c.Numbered {
		s.ID = m.nextStep(r)
	}
	s.State = job.Running
	s.Start = m.work.now
	s.End = 0
	s.Suspended = -r.Times.Suspended()
	r.StepSeq = max(r.StepSeq, uint32(s.ID)+1)
	r.Steps = append(slices.Clip(r.Steps), s)
	m.put(r)
	return Result{Jobs: []job.ID{c.Job}, Step: s.ID}
}

// PortsOn lists the ports that running steps, of any job, have reserved on some nodes.
func (r *Snapshot) PortsOn(nodes []job.NodeID) (held []job.Ports) {
	for _, n := range nodes {
		for j := range r.OnNode(n) {
			for i := range j.Steps {
				if s := &j.Steps[i]; s.Ports.Count > 0 && s.Active() && slices.Contains(s.Nodes, n) {
					held = append(held, s.Ports)
				}
			}
		}
	}
	return held
}

// noMoreSteps says why a job takes no further step; OK if it does.
func (r *jobRow) noMoreSteps(c *StepCreate) Result {
	switch {
	case c.Numbered && r.hadStep(c.Step.ID):
		return Result{Code: Invalid, Text: fmt.Sprintf("job %d has a step %d already", c.Job, c.Step.ID)}
	case r.Alloc.Booting:
		return Result{Code: StepWaits, Text: fmt.Sprintf("the nodes of job %d boot", c.Job)}
	case len(r.Steps) >= maxStepsOpen:
		return Result{Code: StepWaits, Text: fmt.Sprintf("job %d has %d running steps", c.Job, len(r.Steps))}
	case c.Numbered && (r.Het.Leader == 0 || c.Step.ID >= MaxSteps):
		return Result{Code: Invalid, Text: fmt.Sprintf("step %d.%d is no component of a heterogeneous step", c.Job, c.Step.ID)}
	}
	return Result{}
}

// nextStep is the number of a job's next step. The components of a heterogeneous
// job count together, so that a step can have one number in all of them.
func (m *Machine) nextStep(r *jobRow) job.StepID {
	next := r.StepSeq
	if lead := m.work.Job(r.Het.Leader); lead != nil {
		for _, id := range lead.Het.IDs {
			if other := m.work.Job(id); other != nil {
				next = max(next, other.StepSeq)
			}
		}
	}
	return job.StepID(next)
}

// partFits says why a part of a step has no room in a share; "" if it has.
func partFits(room *job.StepRoom, p *job.StepPart, overlap bool) string {
	share := room.Share
	cpus := room.CPUs
	memory := room.MemoryMB
	devices := room.Devices
	cores := room.Cores
	if overlap {
		cpus = share.CPUs
		memory = share.MemoryMB
		cores = share.Cores
	}
	others := p.Cores.Clone()
	others.Subtract(cores)
	switch {
	case p.CPUs > cpus:
		return fmt.Sprintf("%d CPUs are wanted, %d of %d are free", p.CPUs, cpus, share.CPUs)
	case share.MemoryMB > 0 && p.MemoryMB > memory:
		return fmt.Sprintf("%d MB are wanted, %d of %d are free", p.MemoryMB, memory, share.MemoryMB)
	case !others.Empty():
		return "cores are held by other steps"
	}
	for _, d := range p.Devices {
		if d.Index == nil || overlap {
			continue
		}
		rest := d.Index.Clone()
		if free := devices[d.Name]; free != nil {
			rest.Subtract(free)
		}
		if !rest.Empty() {
			return "devices " + d.Name + " are held by other steps"
		}
	}
	return ""
}

// stepEnd ends a step, unless the end of its job did.
func (m *Machine) stepEnd(c *StepEnd) Result {
	r := m.edit(c.Job)
	if r == nil || r.Attempt != c.Attempt {
		return Result{Code: Stale, Text: fmt.Sprintf("job %d is not at attempt %d", c.Job, c.Attempt)}
	}
	at := slices.IndexFunc(r.Steps, func(s job.Step) bool { return s.ID == c.Step && s.Active() })
	if at < 0 {
		return Result{Code: Stale, Text: fmt.Sprintf("step %d.%d has ended", c.Job, c.Step)}
	}
	step := r.Steps[at]
	s := &step
	s.ExitCode = c.ExitCode
	s.Signal = c.Signal
	s.Usage = c.Usage
	s.Ranges = c.Ranges
	endStep(r, s, min(c.At, m.work.now))
	switch {
	case s.Late:
		s.State = job.Timeout
	case c.Signal == oomSignal:
		s.State = job.OutOfMemory
	case c.Signal != 0: // whoever sent it: so sacct says of steps, as of batch scripts
		s.State = job.Cancelled
	case c.ExitCode != 0:
		s.State = job.Failed
	default:
		s.State = job.Completed
	}
	if r.State.Active() {
		r.Steps = append(slices.Clip(r.Steps[:at]), r.Steps[at+1:]...)
		r.ended = m.sum.append(r.ended, s)
	} else {
		r.Steps = slices.Clone(r.Steps)
		r.Steps[at] = step
	}
	m.put(r)
	return Result{Jobs: []job.ID{c.Job}}
}

// endStep sets when a step ended, and how long it was suspended.
func endStep(r *jobRow, s *job.Step, at job.Time) {
	s.End = max(at, s.Start)
	s.Suspended += r.Times.Suspended()
	if r.State == job.Suspended {
		s.Suspended += max(0, s.End-r.Times.Suspend)
	}
}

// stepCancel notes who ends a step.
func (m *Machine) stepCancel(c *StepCancel) Result {
	r := m.edit(c.Job)
	if r == nil || r.Attempt != c.Attempt {
		return Result{Code: Stale, Text: fmt.Sprintf("job %d is not at attempt %d", c.Job, c.Attempt)}
	}
	at := slices.IndexFunc(r.Steps, func(s job.Step) bool { return s.ID == c.Step })
	if at < 0 || !r.State.Active() {
		return Result{Code: AlreadyDone, Text: fmt.Sprintf("step %d.%d has ended", c.Job, c.Step)}
	}
	r.Steps = slices.Clone(r.Steps)
	if c.Late {
		r.Steps[at].Late = true
	} else {
		r.Steps[at].By, r.Steps[at].ByUser = m.by.UID, true
	}
	m.put(r)
	return Result{Jobs: []job.ID{c.Job}}
}

// stepLimit changes how long a step may run. The limit of its job ends it anyway.
func (m *Machine) stepLimit(c *StepLimit) Result {
	r := m.edit(c.Job)
	if r == nil || r.Attempt != c.Attempt {
		return Result{Code: AlreadyDone, Text: fmt.Sprintf("job %d is not at attempt %d", c.Job, c.Attempt)}
	}
	at := slices.IndexFunc(r.Steps, func(s job.Step) bool { return s.ID == c.Step })
	switch {
	case at < 0 || !r.State.Active():
		return Result{Code: AlreadyDone, Text: fmt.Sprintf("step %d.%d has ended", c.Job, c.Step)}
	case r.Steps[at].Limit != c.Was:
		return Result{Code: Conflict, Text: fmt.Sprintf("step %d.%d has got another time limit meanwhile", c.Job, c.Step)}
	}
	r.Steps = slices.Clone(r.Steps)
	r.Steps[at].Limit = c.Limit
	m.put(r)
	return Result{Jobs: []job.ID{c.Job}}
}

// signalTerm is what the end of a job sends to its steps.
const signalTerm = 15

// closeSteps puts all steps of an attempt that has ended into the job's record, and ends those that still
// run. While the job holds nodes these go on, until they have said how they ended.
func closeSteps(r *jobRow, at job.Time) {
	r.Steps = slices.Clone(r.allSteps())
	r.ended = nil
	for i := range r.Steps {
		if s := &r.Steps[i]; s.Active() && !r.Alloc.Held() {
			s.State = job.Cancelled
			s.Signal = signalTerm
			endStep(r, s, at)
		}
	}
}

// deriveExit works out the derived exit code: the highest of the steps that have ended. A signal
// counts less than any exit code; that by which the job itself was ended, nothing.
func deriveExit(r *jobRow) {
	ended := r.Cancel != nil || r.State == job.Timeout
	for i := range r.Steps {
		s := &r.Steps[i]
		if !s.Active() && (s.ExitCode > r.End.Derived || s.ExitCode == r.End.Derived && s.Signal > r.End.DerivedSig && !ended) {
			r.End.Derived = s.ExitCode
			r.End.DerivedSig = s.Signal
		}
	}
}

// complete ends an interactive allocation.
func (m *Machine) complete(c *Complete) Result {
	r := m.edit(c.Job)
	switch {
	case r == nil:
		return Result{Code: NoSuchJob, Text: fmt.Sprintf("job %d is not known", c.Job)}
	case r.Attempt != c.Attempt || r.State.Ended():
		return Result{Code: AlreadyDone, Text: fmt.Sprintf("job %d has already ended", c.Job)}
	case !r.Request.Interactive:
		return Result{Code: WrongState, Text: fmt.Sprintf("job %d has a batch script, which ends it", c.Job)}
	case r.State == job.Pending:
		m.endWaiting(r, job.Cancelled, job.ReasonNone, true)
		return Result{Jobs: []job.ID{c.Job}}
	}
	state, reason := job.Completed, job.ReasonNone
	switch {
	case c.Signal != 0:
		state = job.Failed
		reason = job.ReasonRaisedSignal
	case c.ExitCode != 0:
		state = job.Failed
		reason = job.ReasonNonZeroExitCode
	}
	m.endAttempt(r, state, reason, m.work.now)
	r.End.ExitCode = c.ExitCode
	r.End.Signal = c.Signal
	m.finish(r)
	return Result{Jobs: []job.ID{c.Job}}
}
