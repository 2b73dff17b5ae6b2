package state

import "muster/job"

// editPostmortem gives the row a private copy of its postmortem, and returns it.
func (r *jobRow) editPostmortem() *job.Postmortem {
	p := &job.Postmortem{}
	if r.Attempt.Postmortem != nil {
		*p = *r.Attempt.Postmortem
	}
	r.Attempt.Postmortem = p
	return p
}

// noteScriptEnd records what the node of the batch script has found out about its end. The caller stores the row.
func (r *jobRow) noteScriptEnd(c *AttemptReport) {
	switch {
	case c.Failure != nil:
		failure := *c.Failure
		failure.Node = c.Node
		r.editPostmortem().Script = &failure
	case c.Detail != "" && !c.NodeFault && r.Request.HealthTest == nil && r.Attempt.Cancel == nil:
		r.editPostmortem().Verdict = job.VerdictScriptSetup
	}
}

// noteStepEnd records a step's end in the postmortem. Once the job is ending, the steps that it takes down say nothing
// about the cause. The caller stores the row.
func (r *jobRow) noteStepEnd(s *job.Step, alloc *job.Allocation, first *job.Failure) {
	isEnding := !r.State.IsActive() || r.Attempt.Cancel != nil
	if isEnding && first == nil {
		return
	}
	if s.IsRestart {
		r.Attempt.Postmortem = r.Attempt.Postmortem.WithoutStep(s.Interrupted)
	}
	if r.NodeFailAction() == job.NodeFailContinue && s.HasOwnCause(first) { // it has outlived any failed node
		survivor := *s
		survivor.FailedNodes = nil
		s = &survivor
	}
	r.Attempt.Postmortem = r.Attempt.Postmortem.WithStep(s, alloc, first)
}

// shareStepEnd records the end of a step of a heterogeneous job's component with its leader, whose script depends on it.
func (m *Machine) shareStepEnd(component *job.Job, s *job.Step, first *job.Failure) {
	if component.Het.Offset == 0 {
		return
	}
	leader := m.edit(component.Het.Leader)
	if leader == nil || leader.Attempt.Number != component.Attempt.Number || leader.State == job.Pending || leader.IsTerminal() {
		return
	}
	before := leader.Attempt.Postmortem
	leader.noteStepEnd(s, component.Alloc, first)
	if leader.Attempt.Postmortem != before {
		m.put(leader)
	}
}
