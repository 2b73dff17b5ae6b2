package state

import (
	"cmp"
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
//
// A mark as not responding is no verdict (invariant 15). If the node returns, only a job that has failed together with
// a step on it is a node failure. That holds as well if it does not, so it is recorded at once. Every other outcome stands
// unless the node is lost.

// silenceSlack allows, in milliseconds, for the time that the leader takes to mark a node as not
// responding once its timeout has passed.
const silenceSlack = 2000

// failureLag is how long, in milliseconds, a failure may take to follow from its cause: that of a task from the return of
// a node, which resets its connections, and that of a script from the end of its step.
const failureLag = 30_000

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
	silent := m.work.findSuspectNode(&r.Job)
	switch {
	case silent != nil && cause.blame < health.BlameLasting:
		m.blameNode(r, m.work.silenceInterruption(silent))
	case cause.blame != health.BlameNone:
		m.blameCondition(r, cause)
	}
}

// findSuspectNode returns a node whose present or latest silence explains the failure of an ended attempt, or nil if there is
// none. The record of a node that has returned is as it was during its silence.
func (s *Snapshot) findSuspectNode(j *job.Job) *partition.Node {
	if j.State != job.Failed {
		return nil
	}
	if n := s.findSilentNode(j, j.Times.End); n != nil {
		return n
	}
	for i := range j.Alloc.Nodes {
		n := s.Node(j.Alloc.Nodes[i].Node)
		if n == nil || n.LastSilence.To <= j.Times.Start || !dependsOn(j, n) {
			continue
		}
		from := s.lastHeardBefore(n.LastSilence.From)
		failedMeanwhile := func(step job.Step) bool {
			return step.State.HasEnded() && step.FailedAt <= n.LastSilence.To+failureLag && sharesSilence(&step, n.ID, from, j.Times.End)
		}
		if slices.ContainsFunc(j.Attempt.Steps, failedMeanwhile) {
			silent := *n
			silent.UnresponsiveSince = n.LastSilence.From
			return &silent
		}
	}
	return nil
}

// findSilentNode returns an unresponsive node that explains why j's script failed at the given time, or nil if there is
// none. j must hold all its steps.
func (s *Snapshot) findSilentNode(j *job.Job, failedAt job.Time) *partition.Node {
	for i := range j.Alloc.Nodes {
		n := s.Node(j.Alloc.Nodes[i].Node)
		if n != nil && n.UnresponsiveSince != 0 && dependsOn(j, n) && explainsFailure(j, n.ID, s.lastHeardBefore(n.UnresponsiveSince), failedAt) {
			return n
		}
	}
	return nil
}

// lastHeardBefore returns the earliest time at which a node that was marked at the given time may have gone silent.
func (s *Snapshot) lastHeardBefore(marked job.Time) job.Time {
	return marked - job.Time(s.cluster.Timers.NotRespondingTimeout)*1000 - silenceSlack
}

// explainsFailure reports whether any step of j sharesSilence.
func explainsFailure(j *job.Job, n job.NodeID, since, failedAt job.Time) bool {
	return slices.ContainsFunc(j.Attempt.Steps, func(s job.Step) bool { return sharesSilence(&s, n, since, failedAt) })
}

// sharesSilence reports whether a step links the silence of node n, which began at since, to the failure of its script
// at failedAt. A step that has only that node does not, once it has ended: the node has itself reported how.
func sharesSilence(s *job.Step, n job.NodeID, since, failedAt job.Time) bool {
	return isDisturbed(s, n, since) && (s.IsActive() || len(s.Nodes) > 1 && failedAt <= s.End+failureLag)
}

// isDisturbed reports whether a step has had tasks on node n since the given time that it has not seen succeed, and has
// not succeeded itself.
func isDisturbed(s *job.Step, n job.NodeID, since job.Time) bool {
	at := slices.Index(s.Nodes, n)
	return at >= 0 && (s.IsActive() || isFailedStep(s) && s.FailedAt >= since && !s.SucceededOn.Has(at))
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

// reviseOutcomes turns the outcome of the completing jobs on node n into NODE_FAIL if the node was already silent when they
// ended, and explains it. isLost reports whether the node is lost to a job, and not merely marked.
func (m *Machine) reviseOutcomes(n *partition.Node, why job.Interruption, isLost func(*job.Job) bool) {
	lastHeard := m.work.lastHeardBefore(cmp.Or(n.UnresponsiveSince, m.work.now)) // it may reboot before it is marked
	for _, id := range m.jobsOn(n.ID) {
		j := m.work.Job(id)
		lost := isLost(j)
		if n.IsAbsent() && !lost || !dependsOn(j, n) {
			continue
		}
		switch recovery := j.Alloc.Recovery; {
		case recovery.IsChecking() && recovery.Since >= lastHeard:
			if lost || explainsFailure(m.work.WithSteps(j), n.ID, lastHeard, recovery.Since) {
				m.flushBatched()
				m.loseShare(m.edit(id), n, why, false)
			}
		case hasOwnOutcome(j) && j.Times.End >= lastHeard && isNodeFailure(j, n.ID, lastHeard, lost):
			m.flushBatched()
			r := m.edit(id)
			m.blameNode(r, why)
			m.put(r)
		}
	}
}

// Arguments of reviseOutcomes.
func lostToAll(*job.Job) bool  { return true }
func lostToNone(*job.Job) bool { return false }

// isNodeFailure reports whether an attempt that ended while node n had been silent since the given time is a node failure.
func isNodeFailure(j *job.Job, n job.NodeID, since job.Time, lost bool) bool {
	if j.State == job.Failed {
		return lost || explainsFailure(j, n, since, j.Times.End)
	}
	// The last line of a script hides earlier failures. Without steps, nothing shows what ran on the node.
	steps := j.Attempt.Steps
	return lost && (len(steps) == 0 || slices.ContainsFunc(steps, func(s job.Step) bool { return isDisturbed(&s, n, since) }))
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

// blameCondition is like blameNode, and also records the condition with the job.
func (m *Machine) blameCondition(r *jobRow, cause explanation) {
	m.acceptExplanation(r, cause)
	m.blameNode(r, cause.interruption())
}

// blameNode changes the outcome of an ended attempt to a node failure.
func (m *Machine) blameNode(r *jobRow, why job.Interruption) {
	m.interrupt(r, lifecycle.Event{Why: why, At: r.Times.End})
}

// releaseUnlisted removes node n from the attempts that it did not list when registering. Running
// attempts are affected only if lostState is set.
func (m *Machine) releaseUnlisted(n *partition.Node, listed []AttemptID, why job.Interruption, lostState bool) {
	for _, id := range m.jobsOn(n.ID) {
		r := m.edit(id)
		if slices.Contains(listed, AttemptID{Job: id, Attempt: r.Attempt.Number}) || awaitsPower(&r.Job) || awaitsStart(&r.Job) {
			continue
		}
		switch {
		case lostState:
			if isFurtherFailure(&r.Job, n) {
				m.openIncident(r, why)
			}
			m.loseShare(r, n, why, true)
		case r.State.HasEnded(): // the node never got the attempt
			r.Alloc = releaseShare(r.Alloc, r.Alloc.ShareIndex(n.ID))
			m.finish(r)
		}
	}
}

// loseShare removes a failed node from a job, which ends the job unless it recovers in place or can
// continue without that node. cleanedUp means that nothing of the job can still be running there, so
// the share is released at once. That is always the case while the job's nodes are booting.
func (m *Machine) loseShare(r *jobRow, n *partition.Node, why job.Interruption, cleanedUp bool) {
	if r.Alloc == nil { // requeued along with another component
		return
	}
	if awaitsPower(&r.Job) {
		m.releaseAfterFailedBoot(&r.Job, n)
		return
	}
	at := r.Alloc.ShareIndex(n.ID)
	cleanedUp = cleanedUp || r.IsBooting()
	if r.State.IsActive() {
		share := &r.Alloc.Nodes[at]
		switch {
		case share.IsReturning() && share.IsWorking() && !r.RestartsToResize():
			m.continueWithout(r, func(s *job.Share) bool { return s.Node == n.ID })
			m.dropShare(r, at, cleanedUp)
			return
		case !share.HasRank():
			m.dropShare(r, at, cleanedUp)
			return
		case share.HasFailed(): // its recovery is under way
		case m.interrupt(r, lossOf(n.ID, why)) == job.ActionContinue:
			m.dropShare(r, at, cleanedUp)
			return
		}
	}
	switch {
	case cleanedUp && r.State.IsActive():
		r.editAlloc().Nodes[at].FinishStop()
	case cleanedUp:
		m.loseResults(r, at, why)
		r.Alloc = releaseShare(r.Alloc, at)
	}
	m.store(r)
}

// dropShare lets an active job continue without the share at the given index. The node kills the job's
// remaining processes. It stores r.
func (m *Machine) dropShare(r *jobRow, at int, cleanedUp bool) {
	node := r.Alloc.Nodes[at].Node
	cleanedUp = cleanedUp || r.Alloc.IsParked(at)
	r.markFailedNode(node)
	if !r.Alloc.Nodes[at].IsLeaving() {
		m.removeNodes(r, func(id job.NodeID) bool { return id == node })
	}
	at = r.Alloc.ShareIndex(node)
	if cleanedUp && at >= 0 {
		r.Alloc = releaseShare(r.Alloc, at)
		m.finishConfiguring(r)
	}
	m.putActive(r)
}

// evictJobs removes node n from all jobs on it. If the node is unresponsive, its shares are
// released at once, except those of fenced jobs, which stay allocated until the node is known to
// have ended them. Some changes are batched and become visible only after flushBatched.
func (m *Machine) evictJobs(n *partition.Node, unresponsive bool) {
	if !unresponsive {
		m.stopStageOuts(n)
	}
	why := m.work.downInterruption(n, unresponsive)
	for _, id := range m.jobsOn(n.ID) {
		m.recordFurtherFailure(id, n, why)
		j := m.work.Job(id)
		if j.Alloc == nil { // requeued along with another component
			continue
		}
		cleanedUp := unresponsive && m.work.FenceWait(j, n) == AwaitsNothing
		if !m.tryBatchLoss(j, n, cleanedUp) {
			m.flushBatched()
			m.loseShare(m.edit(id), n, why, cleanedUp)
			if unresponsive && !cleanedUp {
				m.requeueAheadOfFence(id)
			}
		}
	}
}

// expireLeases gives up the attempts on node n whose lease is at most the given number of seconds.
// The node has frozen them, and they cannot continue until a leader responds to it, which no
// leader does once this command is committed. If only is not 0, other jobs are left alone.
func (m *Machine) expireLeases(n *partition.Node, seconds uint32, only job.ID) {
	for _, id := range m.jobsOn(n.ID) {
		if only != 0 && id != only {
			continue
		}
		if hasLeaseUpTo(m.work.Job(id), n, seconds) {
			m.recordFurtherFailure(id, n, m.work.silenceInterruption(n))
			m.loseShare(m.edit(id), n, m.work.silenceInterruption(n), true)
		}
	}
}

// hasLeaseUpTo reports whether j has a lease on node n of at most the given number of seconds.
func hasLeaseUpTo(j *job.Job, n *partition.Node, seconds uint32) bool {
	lease := n.EffectiveLease(j.Alloc.LeaseOn(n.ID))
	return lease != 0 && lease <= seconds
}
