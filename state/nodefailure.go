package state

import (
	"slices"

	"muster/health"
	"muster/job"
	"muster/job/lifecycle"
	"muster/partition"
)

// A program usually notices the loss of a node before the controller does, and exits with a status
// that does not show the cause. The outcome of an attempt is therefore provisional while the job is
// COMPLETING: the failed node cannot release its share, so the job is not recorded before the
// controller has noticed the failure too (invariant 13). Jobs on healthy nodes wait for nothing.

// silenceSlack allows, in milliseconds, for the time that the leader takes to mark a node as not
// responding once its timeout has passed.
const silenceSlack = 2000

// hasOwnOutcome reports whether an attempt has ended with the exit status of its program, and can
// still become a node failure.
func hasOwnOutcome(j *job.Job) bool {
	hasExited := j.State == job.Completed || j.State == job.Failed && j.Reason != job.ReasonJobLaunchFailure
	return hasExited && j.Attempt.Cancel == nil && !j.IsRequeuing() && lifecycle.Supersedes(job.CauseNodeFault, j.Attempt.Ending.Cause)
}

// attributeOutcome turns the outcome of an attempt that has just ended into NODE_FAIL if one of its
// nodes is known to have failed.
func (m *Machine) attributeOutcome(r *jobRow) {
	if !hasOwnOutcome(&r.Job) {
		return
	}
	if r.NodeFailAction().IsInPlace() {
		if last := r.lastEndedStep(); isLostStep(last) { // the job could not restart its script
			m.blameNode(r, lostStepInterruption(&r.Job, last))
			return
		}
	}
	if !hasFailed(&r.Job) {
		return
	}
	cause := m.work.explainFailure(m.work.newExitInquiry(r, r.Times.End, r.State == job.Failed))
	silent := m.work.findSilentNode(&r.Job)
	switch {
	case silent != nil && cause.blame < health.BlameLasting:
		m.blameNode(r, m.work.silenceInterruption(silent))
	case cause.blame != health.BlameNone:
		m.blameCondition(r, cause)
	}
}

// findSilentNode returns an unresponsive node that j depends on, or nil if there is none.
func (s *Snapshot) findSilentNode(j *job.Job) *partition.Node {
	for i := range j.Alloc.Nodes {
		n := s.Node(j.Alloc.Nodes[i].Node)
		if n != nil && n.UnresponsiveSince != 0 && dependsOn(j, n) {
			return n
		}
	}
	return nil
}

// hasFailed reports whether the script of an ended attempt or any of its steps has failed.
func hasFailed(j *job.Job) bool {
	return j.State == job.Failed || slices.ContainsFunc(j.Attempt.Steps, func(s job.Step) bool { return isFailedStep(&s) })
}

// isFailedStep reports whether a step has ended badly for a reason other than a request to end it.
func isFailedStep(s *job.Step) bool {
	return s.State == job.Failed || s.State == job.Cancelled && !s.UserCancelled
}

// dependsOn reports whether the silence of node n can explain the end of a job. The node that runs
// the script has reported that end, and a job with --no-kill has chosen to outlive its nodes.
func dependsOn(j *job.Job, n *partition.Node) bool {
	at := j.Alloc.ShareIndex(n.ID)
	if at < 0 || j.OutlivesNodes() {
		return false
	}
	return j.Alloc.Nodes[at].IsWorking() && !j.RunsScriptOn(at)
}

// reviseOutcomes turns the outcome of the completing jobs on node n into NODE_FAIL if the node was
// already silent when they ended. A job that succeeded entirely keeps its outcome while the node may
// still return, because only its daemon may be restarting; lost means that it will not.
func (m *Machine) reviseOutcomes(n *partition.Node, why job.Interruption, lost bool) {
	if n.IsAbsent() && !lost {
		return
	}
	markedAt := n.UnresponsiveSince
	if markedAt == 0 { // it rebooted before it was marked
		markedAt = m.work.now
	}
	lastHeard := markedAt - job.Time(m.work.cluster.Timers.NotRespondingTimeout)*1000 - silenceSlack
	for _, id := range m.jobsOn(n.ID) {
		j := m.work.Job(id)
		if j.Alloc.Recovery.IsChecking() && j.Alloc.Recovery.Since >= lastHeard && dependsOn(j, n) {
			m.flushBatched()
			m.loseShare(m.edit(id), n, why, false)
			continue
		}
		isSuspect := hasOwnOutcome(j) && j.Times.End >= lastHeard && dependsOn(j, n)
		if isSuspect && (lost || hasFailed(j)) {
			m.flushBatched()
			r := m.edit(id)
			m.blameNode(r, why)
			m.put(r)
		}
	}
}

// reviseFailedJobs turns the failure of the completing jobs that a new condition affects into
// NODE_FAIL, if the condition explains it.
func (m *Machine) reviseFailedJobs(n *partition.Node, effect *jobEffect) {
	for _, id := range effect.jobs {
		j := m.work.Job(id)
		if !hasOwnOutcome(j) || !hasFailed(j) {
			continue
		}
		r := m.edit(id)
		q := m.work.newExitInquiry(r, j.Times.End, j.State == job.Failed)
		if cause := m.work.explainShare(q, &j.Alloc.Nodes[j.Alloc.ShareIndex(n.ID)]); cause.blame != health.BlameNone {
			m.blameCondition(r, cause)
			m.put(r)
		}
	}
}

// failWithStep ends a running job as NODE_FAIL if its step s has failed while one of the step's nodes
// is not responding. It reports whether it did, in which case it has stored r.
func (m *Machine) failWithStep(r *jobRow, s *job.Step) bool {
	if !r.State.IsActive() || r.Attempt.Cancel != nil || !isFailedStep(s) || m.work.isKilledAtLimit(r, job.ShellStatus(s.ExitCode, s.Signal), s.End) {
		return false
	}
	for _, id := range s.Nodes {
		if n := m.work.Node(id); n != nil && n.UnresponsiveSince != 0 && dependsOn(&r.Job, n) {
			m.loseShare(r, n, m.work.silenceInterruption(n), false)
			return true
		}
	}
	return false
}

// blameCondition is like blameNode, and also records the condition with the job.
func (m *Machine) blameCondition(r *jobRow, cause explanation) {
	m.acceptExplanation(r, cause)
	m.blameNode(r, cause.interruption())
}

// blameNode changes the outcome of an ended attempt to a node failure.
func (m *Machine) blameNode(r *jobRow, why job.Interruption) {
	m.interrupt(r, lifecycle.Event{Why: why, At: r.Times.End})
}
