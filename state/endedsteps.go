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
	step   *job.Step
	before *endedStep
	count  int  // length of the list, including this element
	sum    Hash // covers this step and the hash of prev
}

// appendStep returns the list prev extended by step.
func (s *summer) append(before *endedStep, step *job.Step) *endedStep {
	s.start(tableSteps, 0)
	s.buf = wire.Encode(s.buf, step)
	return s.appendCoded(before, step)
}

// appendEncodedStep is like appendStep for a step that is already encoded in the buffer.
func (s *summer) appendCoded(before *endedStep, step *job.Step) *endedStep {
	e := &endedStep{step: step, before: before, count: 1}
	if before != nil {
		e.count += before.count
		s.buf = append(s.buf, before.sum[:]...)
	}
	e.sum = s.done()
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
	for ; e != nil; e = e.before {
		out[e.count-1] = e.step
	}
	return out
}

// allSteps returns the running and ended steps of the current attempt, sorted by ID.
func (r *jobRow) allSteps() []job.Step {
	if r.ended == nil {
		return r.Steps
	}
	out := make([]job.Step, 0, r.ended.len()+len(r.Steps))
	for _, s := range r.ended.list() {
		out = append(out, *s)
	}
	out = append(out, r.Steps...)
	slices.SortFunc(out, func(a, b job.Step) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// hasStep reports whether a step with the given ID was created in the current attempt.
func (r *jobRow) hadStep(id job.StepID) bool {
	if uint32(id) >= r.StepSeq {
		return false
	}
	for e := r.ended; e != nil; e = e.before {
		if e.step.ID == id {
			return true
		}
	}
	return slices.ContainsFunc(r.Steps, func(s job.Step) bool { return s.ID == id })
}

// WithSteps returns j with all steps of its attempt, whereas the stored record of a running job
// holds only its running steps. j must belong to this snapshot or have ended. The cost is
// proportional to the number of steps.
func (r *Snapshot) WithSteps(j *job.Job) *job.Job {
	row := r.jobs.Get(uint64(j.ID))
	if row == nil || row.ended == nil || !j.State.Active() {
		return j
	}
	all := *j
	all.Steps = row.allSteps()
	return &all
}

// LastStep returns the most recently created step of a running job, or nil if there is none.
func (r *Snapshot) LastStep(id job.ID) *job.Step {
	row := r.jobs.Get(uint64(id))
	if row == nil || row.StepSeq == 0 {
		return nil
	}
	last := job.StepID(row.StepSeq - 1)
	if at := slices.IndexFunc(row.Steps, func(s job.Step) bool { return s.ID == last }); at >= 0 {
		return &row.Steps[at]
	}
	for e := row.ended; e != nil; e = e.before {
		if e.step.ID == last {
			return e.step
		}
	}
	return nil
}
