package state

import (
	"cmp"
	"slices"

	"muster/internal/wire"
	"muster/job"
)

// endedStep is a step that has ended while its job runs on, linked to the one that ended
// before it. A row has the last of them, and no version of the row copies or hashes the
// others again: so a step costs the same however many the job has had. When the attempt
// ends all go into its record (closeSteps).
type endedStep struct {
	step   *job.Step
	before *endedStep
	count  int  // with those before it
	sum    Hash // over it and the sum of the one before it
}

// append gives the list with one more step.
func (s *summer) append(before *endedStep, step *job.Step) *endedStep {
	s.start(tableSteps, 0)
	s.buf = wire.Encode(s.buf, step)
	return s.appendCoded(before, step)
}

// appendCoded is append for a step whose coded form the buffer holds.
func (s *summer) appendCoded(before *endedStep, step *job.Step) *endedStep {
	e := &endedStep{step: step, before: before, count: 1}
	if before != nil {
		e.count += before.count
		s.buf = append(s.buf, before.sum[:]...)
	}
	e.sum = s.done()
	return e
}

// len is how many steps have ended.
func (e *endedStep) len() int {
	if e == nil {
		return 0
	}
	return e.count
}

// list is those steps in the order in which they ended.
func (e *endedStep) list() []*job.Step {
	out := make([]*job.Step, e.len())
	for ; e != nil; e = e.before {
		out[e.count-1] = e.step
	}
	return out
}

// allSteps is every step of a row's attempt, by number.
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

// hadStep tells whether a step of that number has begun in the row's attempt.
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

// WithSteps is a job of this root, or one that has ended, with all steps of its attempt: the
// record of a job that runs has only those that run, too. It costs as much as the attempt has
// had steps.
func (r *Snapshot) WithSteps(j *job.Job) *job.Job {
	row := r.jobs.Get(uint64(j.ID))
	if row == nil || row.ended == nil || !j.State.Active() {
		return j
	}
	all := *j
	all.Steps = row.allSteps()
	return &all
}

// LastStep is the step of a job that runs which began last; nil if none has.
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
