package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"muster/job"
	"muster/partition"
)

// A job that recovers in place stays RUNNING and keeps its healthy nodes. A recovery has three
// parts, and job.Allocation.Recovery holds its progress, so that any leader can complete it:
//
//  1. Interrupt. The share of the failed node is marked Failed. The shares on which the attempt must
//     end are marked Stopping, and the dispatcher terminates it there.
//  2. Fence. Each of these nodes reports that it has cleaned up, or its lease expires.
//  3. Replace. The leader chooses nodes and commits ReplaceNodes, which also starts the next attempt
//     if the script restarts.
//
// docs/internals/recovery.md describes the protocol.

const (
	// stopTimeout bounds the wait for nodes to clean up, in addition to the lease. The attempt then ends,
	// which frees its healthy nodes.
	stopTimeout = 10 * time.Minute
	// stableTime is how long a job must go without a recovery for its backoff to be reset.
	stableTime = 10 * time.Minute
	// minBackoff is the delay of the second recovery in a streak. It doubles with each further recovery.
	minBackoff = time.Second
)

// RecoveringJobs yields the jobs with a recovery in progress, the longest waiting first.
func (s *Snapshot) RecoveringJobs() iter.Seq[*job.Job] {
	return s.jobsForKeys(s.keysBelow(byRecovery, ^uint64(0)))
}

// mayRecoverInPlace reports whether an interruption would leave the job in its allocation.
func (s *Snapshot) mayRecoverInPlace(j *job.Job) bool {
	isRunning := j.State.IsActive() && j.Cancel == nil && j.Flags&job.Configuring == 0
	if !isRunning || !j.NodeFailAction().IsInPlace() {
		return false
	}
	isCounted := j.IsRecovering() && !j.Alloc.Recovery.IsChecking()
	return isCounted || !s.isAtRestartLimit(j)
}

// mayMoveInPlace is mayRecoverInPlace for a job that answers a warning to leave some nodes. An elastic job needs no
// restart to spare for that.
func (s *Snapshot) mayMoveInPlace(j *job.Job) bool { return j.IsResizable() || s.mayRecoverInPlace(j) }

// SurvivesLossOf reports whether a job would recover in place if it lost the share at the given index.
func (s *Snapshot) SurvivesLossOf(j *job.Job, at int) bool {
	return s.mayRecoverInPlace(j) && !(runsScriptOn(j, at) && j.ForbidsScriptRestart())
}

// isAtRestartLimit reports whether a job has used all the recoveries that it is allowed.
func (s *Snapshot) isAtRestartLimit(j *job.Job) bool {
	return j.Restarts.Count >= s.cluster.Recovery.MaxRestartsFor(j.Request)
}

// editAlloc gives the row a private copy of its allocation and recovery, and returns the allocation.
func (r *jobRow) editAlloc() *job.Allocation {
	next := *r.Alloc
	next.Nodes = slices.Clone(next.Nodes)
	if next.Recovery != nil {
		next.Recovery = new(*next.Recovery)
	}
	r.Alloc = &next
	return r.Alloc
}

// failShare starts or extends a recovery in place because the node of the share at the given index
// has failed. cleanedUp means that no process of the job can still run there. It stores r.
func (m *Machine) failShare(r *jobRow, at int, why job.Interruption, cleanedUp bool) {
	m.markShareFailed(r, at, why, cleanedUp)
	m.putActive(r)
}

// markShareFailed is like failShare, but leaves storing r to the caller.
func (m *Machine) markShareFailed(r *jobRow, at int, why job.Interruption, cleanedUp bool) {
	// A node that keeps data has yet to stage it out, which must not overtake the results of the next attempt.
	cleanedUp = cleanedUp || r.Alloc.IsParked(at) && !r.Alloc.Nodes[at].KeepsData
	share := &r.editAlloc().Nodes[at]
	if !share.Failed {
		share.Failed = true
		share.Stopping = true
		r.markFailedNode(share.Node)
		m.openIncident(r, why)
		phase := job.RecoveryReplacing
		if r.NodeFailAction() == job.NodeFailRestartJob || runsScriptOn(&r.Job, at) {
			phase = job.RecoveryRestarting
		}
		m.beginRecovery(r, phase, why.Cause)
	}
	if cleanedUp {
		markStopped(&r.Alloc.Nodes[at])
	}
}

// restartInPlace runs the script of a job again on the same nodes, after an interruption that has left
// them usable. The job must satisfy mayRecoverInPlace. It stores r.
func (m *Machine) restartInPlace(r *jobRow, why job.Interruption) {
	m.openIncident(r, why)
	m.beginRecovery(r, job.RecoveryRestarting, why.Cause)
	m.putActive(r)
}

// runsScriptOn reports whether the batch script of j runs on the share at the given index.
func runsScriptOn(j *job.Job, at int) bool {
	return !j.Request.Interactive && isBatchShare(j.Alloc, at)
}

// isBatchShare reports whether the share at the given index is on the job's batch node.
func isBatchShare(a *job.Allocation, at int) bool {
	return a.BatchNode == a.Nodes[at].Node || a.BatchNode == 0 && at == 0
}

// beginRecovery moves a job into the given phase. A job that is already stopping on all nodes always
// moves to RecoveryRestarting. The caller stores the row.
func (m *Machine) beginRecovery(r *jobRow, phase job.RecoveryPhase, cause job.Cause) {
	alloc := r.editAlloc()
	wasStopping := alloc.Recovery.StopsAllNodes()
	if wasStopping {
		phase = job.RecoveryRestarting
	}
	if alloc.Recovery == nil {
		alloc.Recovery = &job.Recovery{}
	}
	recovery := alloc.Recovery
	if recovery.Cause == 0 && phase != job.RecoveryChecking {
		recovery.Cause = cause
		if countsAsRestart(r.Request, cause) {
			recovery.NotBefore = m.work.now.Add(m.countRestart(r))
		}
		if cause != job.CauseCrash {
			r.Restarts.EarlyCrashes = 0
		}
	}
	if cause.IsNodeFailure() && !recovery.Cause.IsNodeFailure() {
		recovery.Cause = cause
	}
	if recovery.Phase != phase {
		recovery.Phase = phase
		recovery.Since = m.work.now
	}
	if recovery.StopsAllNodes() && !wasStopping {
		for i := range alloc.Nodes {
			alloc.Nodes[i].Stopping = !alloc.Nodes[i].Released && !alloc.Nodes[i].Dormant
		}
	}
	recovery.Fenced = false
	recovery.Deadline = m.stopDeadline(alloc)
}

// countsAsRestart reports whether a recovery counts toward --max-restarts and the backoff. Those that the scheduler
// plans do not.
func countsAsRestart(q *job.Request, cause job.Cause) bool {
	return cause != job.CauseResize && (cause != job.CauseDrain || !q.Recovery.Elastic)
}

// stopDeadline returns how long a recovery waits for nodes that are told to stop now.
func (m *Machine) stopDeadline(a *job.Allocation) job.Time {
	return m.work.now.Add(stopTimeout + time.Duration(a.Lease)*time.Second)
}

// countRestart counts a recovery that begins now, and returns its backoff.
func (m *Machine) countRestart(r *jobRow) time.Duration {
	now := m.work.now
	maxBackoff := time.Duration(m.work.cluster.Recovery.MaxBackoff) * time.Second
	history := &r.Restarts
	if history.Count == 0 || now.Sub(history.Last) >= stableTime {
		history.Streak = 0
	}
	backoff := time.Duration(0)
	if history.Streak > 0 {
		backoff = min(minBackoff<<(history.Streak-1), maxBackoff)
		// The job ID stands in for a random number, so that jobs that fail together restart at different
		// times.
		backoff += backoff * time.Duration(r.ID%16) / 64
	}
	if backoff < maxBackoff {
		history.Streak++
	}
	history.Count++
	history.Last = now
	return backoff
}

// markStopped records that no process of the attempt remains on a share. A healthy node stays
// allocated, unless the job gives it up.
func markStopped(s *job.Share) {
	s.Stopping = false
	s.Released = s.Failed || s.IsReturning()
	s.KeepsData = false
}

// isFenced reports whether the attempt has ended on every node on which the recovery stops it.
func isFenced(a *job.Allocation) bool {
	return !slices.ContainsFunc(a.Nodes, func(s job.Share) bool {
		if s.Spare && a.Recovery.IsChecking() { // it explains no failure; a restart still waits for it
			return false
		}
		// The release of a leaving node could not be matched to its attempt after a restart.
		return s.Stopping || s.Leaving && a.Recovery.StopsAllNodes()
	})
}

// putActive stores the row of an active job, and advances its recovery if the last node that had to
// stop has done so.
func (m *Machine) putActive(r *jobRow) {
	m.markShrinksFenced(r)
	recovery := r.Alloc.Recovery
	switch {
	case recovery == nil || recovery.Fenced || !isFenced(r.Alloc):
		m.put(r)
	case recovery.IsChecking():
		m.concludeNodeCheck(r)
	default:
		wait := time.Duration(m.work.cluster.Recovery.SpareWaitFor(r.Request)) * time.Second
		recovery = r.editAlloc().Recovery
		recovery.Fenced = true
		if r.AwaitsGrowth() {
			recovery.NotBefore = m.work.now.Add(growthWait)
		}
		recovery.Deadline = max(m.work.now.Add(wait), recovery.NotBefore)
		m.markIncidentsFenced(r)
		if r.State == job.Suspended && r.Alloc.UnreleasedCount() == 0 {
			m.expireRecovery(r) // a preempted job resumes when its nodes are free, and none is left
			return
		}
		m.put(r)
	}
}

// applyRecoveryReport applies a node's report if it starts or advances a recovery, and reports
// whether it did. at is the index of the node's share.
func (m *Machine) applyRecoveryReport(r *jobRow, c *AttemptReport, n *partition.Node, at int) bool {
	share := &r.Alloc.Nodes[at]
	if !r.State.IsActive() || share.Leaving || c.Confirms != 0 || c.Staged {
		return false
	}
	scriptExited := c.Ended && isBatchShare(r.Alloc, at)
	hasVanished := c.Released && !scriptExited && !c.Failed && !c.TimedOut
	switch {
	case r.Alloc.IsParked(at) && share.KeepsData && c.Released:
		r.editAlloc().Nodes[at].KeepsData = false
		m.put(r)
	case r.Alloc.IsParked(at): // a repeated report
	case share.Stopping:
		m.applyStopReport(r, c, n, at)
	case share.Spare && (c.NodeFault || c.Failed || c.Released):
		alloc := r.editAlloc()
		alloc.ForgetFailedSpares(m.work.now)
		alloc.FailedSpares++
		alloc.SpareFailedAt = m.work.now
		m.loseShare(r, n, c.interruption(), c.Released || c.Failed)
	case !r.NodeFailAction().IsInPlace() || r.Cancel != nil || r.Flags&job.Configuring != 0:
		return false
	case c.NodeFault || hasVanished:
		m.loseShare(r, n, c.interruption(), c.Released || c.Failed)
	case c.Ended && runsScriptOn(&r.Job, at) && needsNodeCheck(r, c) && m.work.mayRecoverInPlace(&r.Job):
		m.beginNodeCheck(r, c)
		m.applyStopReport(r, c, n, at)
	default:
		return false
	}
	return true
}

// interruption describes the fault that a report attributes to its node.
func (c *AttemptReport) interruption() job.Interruption {
	return job.Interruption{Cause: job.CauseNodeFault, Node: c.Node, Evidence: cmp.Or(c.Detail, "the job vanished from the node without an exit status")}
}

// needsNodeCheck reports whether the exit of a batch script may have been caused by a node.
func needsNodeCheck(r *jobRow, c *AttemptReport) bool {
	if c.TimedOut || c.OOM || r.ForbidsScriptRestart() {
		return false
	}
	last := r.lastEndedStep()
	if c.Result.ExitCode != 0 || c.Result.Signal != 0 || isLostStep(last) {
		return true
	}
	if r.NodeFailAction() == job.NodeFailContinue { // the launcher has dealt with earlier failures
		return last != nil && isFailedStep(last)
	}
	return slices.ContainsFunc(r.allSteps(), func(s job.Step) bool { return isFailedStep(&s) })
}

// lastEndedStep returns the step of the current attempt that ended last, apart from steps that a user
// canceled, or nil if there is none.
func (r *jobRow) lastEndedStep() *job.Step {
	var last *job.Step
	steps := r.allSteps()
	for i := range steps {
		if s := &steps[i]; s.State.HasEnded() && !s.UserCancelled && (last == nil || s.End >= last.End) {
			last = s
		}
	}
	return last
}

// isLostStep reports whether a step has lost a node and did not succeed without it. s may be nil.
func isLostStep(s *job.Step) bool {
	return s != nil && len(s.FailedNodes) > 0 && s.State != job.Completed
}

// beginNodeCheck keeps the allocation of a job whose script has failed until the cause is known. If a
// node has already failed, the job restarts. The caller stores the row.
func (m *Machine) beginNodeCheck(r *jobRow, c *AttemptReport) {
	switch {
	case r.IsRecovering():
		m.beginRecovery(r, job.RecoveryRestarting, r.Alloc.Recovery.Cause)
	case isLostStep(r.lastEndedStep()): // its node has been replaced, but the work is unfinished
		m.openIncident(r, lostStepInterruption(&r.Job, r.lastEndedStep()))
		m.beginRecovery(r, job.RecoveryRestarting, job.CauseNodeFault)
	default:
		m.beginRecovery(r, job.RecoveryChecking, 0)
		r.Alloc.Recovery.Since = m.reportedEnd(r, c)
	}
}

// applyStopReport applies a report from a node that is stopping the attempt for a recovery. It stores
// r.
func (m *Machine) applyStopReport(r *jobRow, c *AttemptReport, n *partition.Node, at int) {
	alloc := r.editAlloc()
	isCleanedUp := c.Released || c.Failed
	if isCleanedUp {
		c.addUsageTo(alloc)
	}
	if c.NodeFault {
		m.loseShare(r, n, c.interruption(), isCleanedUp)
		return
	}
	if c.Unkillable { // common after a GPU has fallen off the bus; the processes can never run again
		m.loseShare(r, n, job.Interruption{Cause: job.CauseNodeFault, Node: n.Name, Evidence: c.DrainReason}, true)
		return
	}
	if c.Ended && runsScriptOn(&r.Job, at) {
		alloc.Recovery.Exit = new(c.Result)
	}
	if isCleanedUp {
		markStopped(&alloc.Nodes[at])
	}
	if alloc.Recovery.IsChecking() && c.Ended {
		if silent := m.work.findSilentNode(&r.Job); silent != nil {
			m.loseShare(r, silent, m.work.silenceInterruption(silent), false)
			return
		}
	}
	m.putActive(r)
}

// concludeNodeCheck restarts a job whose script has failed if a fault of one of its nodes explains that,
// and otherwise ends it with the script's exit status. It stores r.
func (m *Machine) concludeNodeCheck(r *jobRow) {
	if m.restartAfterFault(r) {
		return
	}
	if m.restartAfterCrash(r) {
		return
	}
	recovery := r.Alloc.Recovery
	m.endExited(r, &AttemptReport{Result: *recovery.Exit}, recovery.Since)
	m.requeueOnExit(r)
	m.finish(r)
}

// abandonRecovery ends the recovery of an attempt that is ending, if there is one. The nodes that have
// already cleaned up, and dormant spares, will send no further report, so they are released, unless they keep data.
func (r *jobRow) abandonRecovery() {
	if !r.IsRecovering() && r.Request.Recovery.SpareNodes == 0 {
		return
	}
	alloc := r.editAlloc()
	for i := range alloc.Nodes {
		if alloc.IsParked(i) && !alloc.Nodes[i].KeepsData {
			alloc.Nodes[i].Released = true
		}
		alloc.Nodes[i].Stopping = false
	}
	alloc.Recovery = nil
}

// expireRecovery ends an attempt whose recovery cannot complete, and requeues the job if it allows that.
// Only a failed node, which the user cannot bring about, puts it at the head of the queue. It stores r.
func (m *Machine) expireRecovery(r *jobRow) {
	recovery := r.Alloc.Recovery
	failedNode := r.Alloc.FirstFailedNode()
	switch {
	case recovery.IsChecking():
		m.concludeNodeCheck(r)
		return
	case recovery.Cause == job.CauseDrain:
		m.endAttempt(r, job.Cancelled, job.ReasonNone, m.work.now)
		if recovery.Exit != nil {
			r.setScriptResult(*recovery.Exit)
		}
		reason := job.CheckpointDrain
		m.requeueSaved(r, reason)
		m.finish(r)
		return
	case recovery.Cause.IsNodeFailure():
		m.endAttempt(r, job.NodeFail, job.ReasonNodeDown, m.work.now)
		r.Result.FailedNode = failedNode
	default:
		m.endAttempt(r, job.Cancelled, job.ReasonNone, m.work.now)
	}
	r.Result.SystemComment = "its nodes did not stop in time for a restart in place"
	if recovery.Fenced {
		r.Result.SystemComment = fmt.Sprintf("no replacement for node %s was available", failedNode)
	}
	if isRequeueable(r) {
		r.Flags |= job.Requeued
	}
	m.finish(r)
}
