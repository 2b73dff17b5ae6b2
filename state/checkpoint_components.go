package state

import (
	"slices"

	"muster/job"
	"muster/job/lifecycle"
)

// All components of a heterogeneous job have the same --checkpoint-signal, and get every warning. Only the leader counts
// the restarts and decides whether the job is resumed. The others follow it.

// warnedWith returns the other running components that share the checkpoint warnings of j.
func (s *Snapshot) warnedWith(j *job.Job) []*job.Job {
	if j.Het.Leader == 0 || !j.Request.WantsCheckpointWarnings() || s.Version() < 2 {
		return nil
	}
	return slices.DeleteFunc(s.allComponents(j), func(other *job.Job) bool { return other.ID == j.ID || !other.State.IsActive() })
}

// decidingLeader returns the leader that decides whether component j is resumed, or nil if j decides for itself.
func (s *Snapshot) decidingLeader(j *job.Job) *job.Job {
	if j.Het.Offset == 0 || !j.Request.WantsCheckpointWarnings() || s.Version() < 2 {
		return nil
	}
	return s.Job(j.Het.Leader)
}

// withStepsOfComponents returns a row, only for reading, that has the steps of all components if r leads a job that
// restarts. Its script depends on all of them.
func (s *Snapshot) withStepsOfComponents(r *jobRow) *jobRow {
	restarts := r.Request.WantsCheckpointWarnings() || r.Request.Recovery.RestartOnFailure
	if len(r.Het.IDs) == 0 || !restarts || s.Version() < 2 {
		return r
	}
	whole := &jobRow{Job: r.Job}
	whole.Attempt.Steps = slices.Clone(r.allSteps())
	for _, id := range r.Het.IDs[1:] {
		if other := s.jobs.Get(uint64(id)); other != nil {
			whole.Attempt.Steps = append(whole.Attempt.Steps, other.allSteps()...)
		}
	}
	return whole
}

// shareUsageLimit warns the other components of a job that has been warned of a usage limit.
func (m *Machine) shareUsageLimit(j *job.Job, c *Terminate) {
	for _, other := range m.work.warnedWith(j) {
		if r := m.edit(other.ID); r.IsUndisturbed() {
			m.requestCancel(r, c)
		}
	}
}

// withdrawGraceOfComponents keeps the other components from requeuing a job that has finished in its grace time.
func (m *Machine) withdrawGraceOfComponents(leader *job.Job) {
	for _, other := range m.work.warnedWith(leader) {
		if !other.InGraceTime() {
			continue
		}
		r := m.edit(other.ID)
		r.Attempt.Cancel = nil
		r.Attempt.Result.SystemComment = ""
		r.Preemption = nil
		r.setEnding(job.Ending{})
		m.put(r)
	}
}

// stopWithComponent stops a heterogeneous job once one of its components has run out of the time to save.
func (m *Machine) stopWithComponent(ended *jobRow) {
	leader := m.work.decidingLeader(&ended.Job)
	cause := ended.Attempt.Ending.Cause
	if leader == nil || lifecycle.RuleFor(cause).Requeue != lifecycle.IfWarned {
		return
	}
	if leader.Attempt.Number == ended.Attempt.Number && leader.State.IsActive() && leader.Attempt.Cancel == nil {
		r := m.edit(leader.ID)
		m.terminate(r, &job.Cancel{Cause: cause}, lifecycle.Event{Comment: ended.Attempt.Result.SystemComment})
		m.store(r)
	}
}
