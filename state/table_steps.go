package state

import (
	"cmp"
	"slices"

	"muster/internal/wire"
	"muster/job"
)

// endedStep is an element of an immutable linked list of the steps that have ended while their job
// is still running. A row points to the newest element, and new versions of the row neither copy
// nor rehash the list, so the cost of a step does not grow with the number of earlier steps.
// closeSteps moves the list into the job record when the attempt ends.
type endedStep struct {
	step  *job.Step
	prev  *endedStep
	count int  // length of the list, including this element
	hash  Hash // covers this step and the hash of prev
}

// appendStep returns the list prev extended by step.
func (h *hasher) appendStep(prev *endedStep, step *job.Step) *endedStep {
	h.begin(tableSteps, 0)
	h.buf = wire.Encode(h.buf, step)
	return h.appendEncodedStep(prev, step)
}

// appendEncodedStep is like appendStep for a step that is already encoded in the buffer.
func (h *hasher) appendEncodedStep(prev *endedStep, step *job.Step) *endedStep {
	e := &endedStep{step: step, prev: prev, count: 1}
	if prev != nil {
		e.count += prev.count
		h.buf = append(h.buf, prev.hash[:]...)
	}
	e.hash = h.finish()
	return e
}

// len returns the length of the list. A nil list is empty.
func (e *endedStep) len() int {
	if e == nil {
		return 0
	}
	return e.count
}

// list returns the steps in the order in which they ended.
func (e *endedStep) list() []*job.Step {
	out := make([]*job.Step, e.len())
	for ; e != nil; e = e.prev {
		out[e.count-1] = e.step
	}
	return out
}

// allSteps returns the running and ended steps of the current attempt, sorted by ID. The
// interactive step comes first.
func (r *jobRow) allSteps() []job.Step {
	if r.endedSteps == nil {
		return r.Attempt.Steps
	}
	out := make([]job.Step, 0, r.endedSteps.len()+len(r.Attempt.Steps))
	for _, s := range r.endedSteps.list() {
		out = append(out, *s)
	}
	out = append(out, r.Attempt.Steps...)
	slices.SortFunc(out, func(a, b job.Step) int { return cmp.Compare(int32(a.ID), int32(b.ID)) })
	return out
}

// hasStep reports whether a step with the given ID was created in the current attempt.
func (r *jobRow) hasStep(id job.StepID) bool {
	if uint32(id) >= r.Attempt.StepSeq && id != job.InteractiveStep {
		return false
	}
	for e := r.endedSteps; e != nil; e = e.prev {
		if e.step.ID == id {
			return true
		}
	}
	return slices.ContainsFunc(r.Attempt.Steps, func(s job.Step) bool { return s.ID == id })
}

// WithSteps returns j with all steps of its attempt, whereas the stored record of a running job
// holds only its running steps. j must belong to this snapshot or have ended. The cost is
// proportional to the number of steps.
func (s *Snapshot) WithSteps(j *job.Job) *job.Job {
	row := s.jobs.Get(uint64(j.ID))
	if row == nil || row.endedSteps == nil || !j.State.IsActive() {
		return j
	}
	all := *j
	all.Attempt.Steps = row.allSteps()
	return &all
}

// LastStep returns the most recently created step of a running job, or nil if there is none.
func (s *Snapshot) LastStep(id job.ID) *job.Step {
	row := s.jobs.Get(uint64(id))
	if row == nil || row.Attempt.StepSeq == 0 {
		return nil
	}
	last := job.StepID(row.Attempt.StepSeq - 1)
	if step := row.FindStep(last); step != nil {
		return step
	}
	for e := row.endedSteps; e != nil; e = e.prev {
		if e.step.ID == last {
			return e.step
		}
	}
	return nil
}

// ReservedPorts returns the port ranges that running steps of any job have reserved on the given
// nodes.
func (s *Snapshot) ReservedPorts(nodes []job.NodeID) (held []job.Ports) {
	for _, n := range nodes {
		for j := range s.JobsOnNode(n) {
			for i := range j.Attempt.Steps {
				if step := &j.Attempt.Steps[i]; step.Ports.Count > 0 && step.IsActive() && slices.Contains(step.Nodes, n) {
					held = append(held, step.Ports)
				}
			}
		}
	}
	return held
}

// markFailedNode records the failure of a node in the steps that run on it.
func (r *jobRow) markFailedNode(id job.NodeID) {
	r.Attempt.Steps = slices.Clone(r.Attempt.Steps)
	for i := range r.Attempt.Steps {
		s := &r.Attempt.Steps[i]
		if s.IsActive() && slices.Contains(s.Nodes, id) && !slices.Contains(s.FailedNodes, id) {
			s.FailedNodes = append(slices.Clip(s.FailedNodes), id)
		}
	}
}

// FindStep returns a running or ended step of an active job, or nil if there is none.
func (s *Snapshot) FindStep(j *job.Job, id job.StepID) *job.Step {
	if step := j.FindStep(id); step != nil {
		return step
	}
	for e := s.jobs.Get(uint64(j.ID)).endedSteps; e != nil; e = e.prev {
		if e.step.ID == id {
			return e.step
		}
	}
	return nil
}

// FailedStepNodes returns the names of the nodes that have failed under a running step. j may be
// nil.
func (s *Snapshot) FailedStepNodes(j *job.Job, attempt uint32, id job.StepID) []string {
	if j == nil || j.Attempt.Number != attempt {
		return nil
	}
	step := j.FindStep(id)
	if step == nil {
		return nil
	}
	var names []string
	for _, failed := range step.FailedNodes {
		if n := s.Node(failed); n != nil {
			names = append(names, n.Name)
		}
	}
	return names
}

// Signals in the exit code of a step that did not report its own.
const (
	signalKill = 9  // it lost a node, or was canceled while pending
	signalTerm = 15 // its job ended
)

// closeSteps moves all steps of an ended attempt into the job record. Once the job holds no nodes,
// it also marks steps that have not ended as cancelled; until then they may still report their own
// result.
func closeSteps(r *jobRow, at job.Time) {
	r.Attempt.Steps = slices.Clone(r.allSteps())
	r.endedSteps = nil
	for i := range r.Attempt.Steps {
		if s := &r.Attempt.Steps[i]; !s.State.HasEnded() && !r.Alloc.HoldsNodes() {
			s.State = job.Cancelled
			s.Signal = signalTerm
			setStepEnd(r, s, at)
		}
	}
}

// deriveExitCode sets the derived exit code to the highest exit code of the ended steps. Signals
// only break ties between equal exit codes, and are ignored if the job itself was terminated. As
// in Slurm, a step that ran out of memory outranks all others.
func deriveExitCode(r *jobRow) {
	terminated := r.Attempt.Cancel != nil || r.State == job.Timeout
	for i := range r.Attempt.Steps {
		s := &r.Attempt.Steps[i]
		if s.State == job.OutOfMemory {
			r.Attempt.Result.DerivedExitCode = 0
			r.Attempt.Result.DerivedSignal = job.OOMSignal
			return
		}
		higherSignal := s.ExitCode == r.Attempt.Result.DerivedExitCode && s.Signal > r.Attempt.Result.DerivedSignal && !terminated
		if !s.IsActive() && (s.ExitCode > r.Attempt.Result.DerivedExitCode || higherSignal) {
			r.Attempt.Result.DerivedExitCode = s.ExitCode
			r.Attempt.Result.DerivedSignal = s.Signal
		}
	}
}

// setStepEnd sets the end time of a step and the total time it was suspended.
func setStepEnd(r *jobRow, s *job.Step, at job.Time) {
	if s.Start == 0 { // it was still pending
		s.Start = at
		s.End = at
		return
	}
	s.End = max(at, s.Start)
	s.Suspended += r.Times.TotalSuspended()
	if r.State == job.Suspended {
		s.Suspended += max(0, s.End-r.Times.Suspend)
	}
}

// appendEndedStep adds s to the ended steps of a row that is being edited.
func (t *tables) appendEndedStep(r *jobRow, s *job.Step) {
	r.endedSteps = t.hasher.appendStep(r.endedSteps, s)
}
