package state

import (
	"cmp"
	"strings"
	"time"

	"muster/job"
	"muster/job/lifecycle"
)

// Commands only describe what has happened to a job. lifecycle.Decide says what that leads to, and Machine.interrupt
// carries it out.

// decide returns what an event would lead to now.
func (s *Snapshot) decide(j *job.Job, e lifecycle.Event) lifecycle.Decision {
	config := &s.cluster.Recovery
	policy := lifecycle.Policy{
		MaxRestarts:          config.MaxRestartsFor(j.Request),
		MaxBackoff:           time.Duration(config.MaxBackoff) * time.Second,
		ResumeAfterTimeLimit: config.ResumeAfterTimeLimit,
		FollowsLeader:        s.decidingLeader(j) != nil,
	}
	return lifecycle.Decide(j, e, policy, s.now)
}

// staysInPlace reports whether an event would leave a job in its allocation, to recover there.
func (s *Snapshot) staysInPlace(j *job.Job, e lifecycle.Event) bool {
	return s.decide(j, e).Ending.Action.IsInPlace()
}

// lossOf returns the event in which a job loses one node while its script runs.
func lossOf(node job.NodeID, why job.Interruption) lifecycle.Event {
	e := lifecycle.Event{Why: why, Lost: node, SparesScript: true}
	if why.Cause == job.CauseNodeStop { // Slurm has no state for it but NODE_FAIL
		e.Comment = why.Evidence
	}
	return e
}

// SurvivesLossOf reports whether a job would recover in place if it lost the share at the given index.
func (s *Snapshot) SurvivesLossOf(j *job.Job, at int) bool {
	return s.staysInPlace(j, lossOf(j.Alloc.Nodes[at].Node, job.Interruption{Cause: job.CauseNodeFault}))
}

// interrupt applies an event to a job that has started, and returns the action that follows. It begins or extends a
// recovery, ends the attempt, or revises what follows an attempt that has ended. The caller must then call store, after
// dropping the lost node if the action is job.ActionContinue.
func (m *Machine) interrupt(r *jobRow, e lifecycle.Event) job.Action {
	d := m.work.decide(&r.Job, e)
	action := d.Ending.Action
	if action == job.ActionContinue {
		m.recordShrink(r, e.Why)
		return action
	}
	isKnown := e.Why == job.Interruption{Cause: r.Attempt.Ending.Cause} // it only takes a recovery further
	if lifecycle.RuleFor(e.Why.Cause).IsIncident && !isKnown {
		m.openIncident(r, e.Why)
	}
	if e.Lost != 0 {
		r.markFailedNode(e.Lost)
	}
	r.setEnding(d.Ending)
	reason := lifecycle.RuleFor(d.Ending.Cause).Reason
	switch {
	case action.IsInPlace():
		m.recoverInPlace(r, e.Lost, d.Backoff)
		return action
	case r.State.IsActive():
		m.endAttempt(r, d.Outcome, reason, cmp.Or(e.At, r.ConfirmedUntil(m.work.now)))
	case d.IsOverruled:
		return action
	case d.Outcome == job.NodeFail: // see nodefailure.go
		r.setOutcome(d.Outcome, reason)
	}
	if d.Backoff > 0 {
		r.deferBegin(m.work.now.Add(d.Backoff))
	}
	result := &r.Attempt.Result
	if !e.Why.Cause.IsPlanned() {
		result.FailedNode = cmp.Or(e.Why.Node, result.FailedNode)
	}
	result.SystemComment = cmp.Or(e.Comment, result.SystemComment)
	if d.Refusal != "" {
		r.addComment("not restarted: " + d.Refusal)
	}
	return action
}

// terminate is interrupt for a request that the nodes of an active attempt have to enforce. Of e, it uses the time and
// the texts.
func (m *Machine) terminate(r *jobRow, c *job.Cancel, e lifecycle.Event) {
	e.Why.Cause = c.Cause
	e.Requested = c.Requested
	d := m.work.decide(&r.Job, e)
	if !d.IsOverruled && !d.Ending.Action.IsInPlace() {
		c.At = m.work.now
		c.FinalState = cmp.Or(c.FinalState, d.Outcome)
		c.Reason = cmp.Or(c.Reason, lifecycle.RuleFor(c.Cause).Reason)
		r.Attempt.Cancel = c
	}
	if c.Grace > 0 && !r.IsBooting() && !r.IsRecovering() {
		r.setEnding(d.Ending) // the attempt runs on, and its nodes report the end
		return
	}
	m.interrupt(r, e)
}

// requestAction changes what follows an attempt that has ended. The caller stores the row.
func (m *Machine) requestAction(r *jobRow, cause job.Cause, action job.Action) {
	if r.WasRejected() && !r.IsTerminal() {
		// The request replaces the cause, without which NODE_FAIL would say that a node failed under a running job.
		r.setOutcome(job.Cancelled, job.ReasonNone)
	}
	m.interrupt(r, lifecycle.Event{Why: job.Interruption{Cause: cause}, Requested: action})
}

// store stores the row of a job that has started, and takes its attempt as far as it can go.
func (m *Machine) store(r *jobRow) {
	if r.State.IsActive() {
		m.putActive(r)
	} else {
		m.finish(r)
	}
}

func (r *jobRow) setEnding(e job.Ending) {
	r.Attempt.Ending = e
	r.DeriveState()
}

func (r *jobRow) setOutcome(outcome job.State, reason job.Reason) {
	r.Attempt.Outcome = outcome
	r.Reason = reason
	r.DeriveState()
}

func (r *jobRow) addComment(text string) {
	r.Attempt.Result.SystemComment = strings.TrimPrefix(r.Attempt.Result.SystemComment+"; "+text, "; ")
}

// deferBegin keeps the job's next attempt from starting before the given time.
func (r *jobRow) deferBegin(begin job.Time) { r.DeferredUntil = max(r.DeferredUntil, begin) }
