package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"muster/job"
	"muster/job/lifecycle"
	"muster/partition"
)

// A job that recovers in place stays RUNNING and keeps its healthy nodes. A recovery has three
// parts, and job.Allocation.Recovery holds its progress, so that any leader can complete it:
//
//  1. Interrupt. The share of the failed node is marked Failed. The shares on which the attempt must
//     end are marked Stopping, and the dispatcher terminates it there.
//  2. Fence. Each of these nodes reports that it has cleaned up, or its lease expires.
//  3. Replace. The leader chooses nodes and commits job.Replace, which also starts the next attempt
//     if the script restarts.
//
// docs/internals/recovery.md describes the protocol.

// stopTimeout bounds the wait for nodes to clean up, in addition to the lease. The attempt then ends,
// which frees its healthy nodes.
const stopTimeout = 10 * time.Minute

// RecoveringJobs yields the jobs with a recovery in progress, the longest waiting first.
func (s *Snapshot) RecoveringJobs() iter.Seq[*job.Job] {
	return s.jobsForKeys(s.keysBelow(byRecovery, ^uint64(0)))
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

// recoverInPlace begins or extends the recovery that the attempt's ending calls for. lost is a node to replace, or 0.
func (m *Machine) recoverInPlace(r *jobRow, lost job.NodeID, backoff time.Duration) {
	if lost != 0 {
		at := r.Alloc.ShareIndex(lost)
		// A node that keeps data has yet to stage it out, which must not overtake the results of the next attempt.
		isEmpty := r.Alloc.IsParkedWithoutData(at)
		share := &r.editAlloc().Nodes[at]
		share.Fail()
		if isEmpty {
			share.FinishStop()
		}
	}
	ending := &r.Attempt.Ending
	if ending.Action == job.ActionRepair {
		m.beginRecovery(r, job.RecoveryReplacing)
	} else {
		m.beginRecovery(r, job.RecoveryRestarting)
	}
	r.Alloc.Recovery.NotBefore = max(r.Alloc.Recovery.NotBefore, ending.At.Add(backoff))
}

// beginRecovery moves a job's recovery into the given phase. The caller stores the row.
func (m *Machine) beginRecovery(r *jobRow, phase job.RecoveryPhase) {
	r.Enter(job.PhaseRecovering)
	alloc := r.editAlloc()
	wasStopping := alloc.Recovery.StopsAllNodes()
	if alloc.Recovery == nil {
		alloc.Recovery = &job.Recovery{}
	}
	recovery := alloc.Recovery
	if recovery.Phase != phase {
		recovery.Phase = phase
		recovery.Since = m.work.now
	}
	if recovery.StopsAllNodes() && !wasStopping {
		for i := range alloc.Nodes {
			alloc.Nodes[i].Stop()
		}
	}
	recovery.Fenced = false
	recovery.Deadline = m.stopDeadline(alloc)
}

// stopDeadline returns how long a recovery waits for nodes that are told to stop now.
func (m *Machine) stopDeadline(a *job.Allocation) job.Time {
	return m.work.now.Add(stopTimeout + time.Duration(a.Lease)*time.Second)
}

// putActive stores the row of an active job, and advances its recovery if the last node that had to
// stop has done so.
func (m *Machine) putActive(r *jobRow) {
	m.markShrinksFenced(r)
	recovery := r.Alloc.Recovery
	switch {
	case recovery == nil || recovery.Fenced || !r.Alloc.HasStoppedForRecovery():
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
	if !r.State.IsActive() || share.IsLeaving() || c.Confirms != 0 || c.Staged {
		return false
	}
	scriptExited := c.Ended && r.Alloc.IsBatchShare(at)
	hasVanished := c.Released && !scriptExited && !c.Failed && !c.TimedOut
	switch {
	case r.Alloc.IsParked(at) && share.HasParkedData() && c.Released:
		r.editAlloc().Nodes[at].DropData()
		m.put(r)
	case r.Alloc.IsParked(at): // a repeated report
	case share.MustStop():
		m.applyStopReport(r, c, n, at)
	case share.IsSpare() && c.LostSnapshot: // the job does not need the node, whose release follows
	case share.IsSpare() && (c.NodeFault || c.isCleanedUp()):
		alloc := r.editAlloc()
		alloc.ForgetFailedSpares(m.work.now)
		alloc.FailedSpares++
		alloc.SpareFailedAt = m.work.now
		m.loseShare(r, n, c.interruption(), c.isCleanedUp())
	case !r.NodeFailAction().IsInPlace() || r.Attempt.Cancel != nil || r.Flags&job.Configuring != 0:
		return false
	case c.NodeFault || hasVanished:
		m.loseShare(r, n, c.interruptionOf(&r.Job, at), c.isCleanedUp())
	case c.Ended && r.RunsScriptOn(at) && needsNodeCheck(r, c) && m.beginNodeCheck(r, c):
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

// interruptionOf is like interruption, but recognizes that the node of the given share has rejected a restart in place.
func (c *AttemptReport) interruptionOf(j *job.Job, at int) job.Interruption {
	why := c.interruption()
	if c.Rejected && j.Times.Restarted != 0 && len(j.Alloc.Nodes[at].Replaces) == 0 {
		why.Cause = job.CauseRejection
	}
	return why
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
// node has already failed, the job restarts. It returns false if no restart can follow. The caller stores the row.
func (m *Machine) beginNodeCheck(r *jobRow, c *AttemptReport) bool {
	switch last := r.lastEndedStep(); {
	case r.IsRecovering():
		return m.tryRestart(r, job.Interruption{Cause: r.Attempt.Ending.Cause})
	case isLostStep(last): // its node has been replaced, but the work is unfinished
		return m.tryRestart(r, lostStepInterruption(&r.Job, last))
	case m.work.staysInPlace(&r.Job, lifecycle.For(job.CauseNodeFault)):
	case !r.Request.Recovery.RestartOnFailure || !m.work.staysInPlace(&r.Job, lifecycle.For(job.CauseCrash)):
		return false
	}
	m.beginRecovery(r, job.RecoveryChecking)
	r.Alloc.Recovery.Since = m.reportedEnd(r, c)
	return true
}

// tryRestart applies an interruption only if it restarts the script in place, and reports whether it did. The caller
// stores the row.
func (m *Machine) tryRestart(r *jobRow, why job.Interruption) bool {
	e := lifecycle.Event{Why: why}
	return m.work.staysInPlace(&r.Job, e) && m.interrupt(r, e).IsInPlace()
}

// applyStopReport applies a report from a node that is stopping the attempt for a recovery. It stores
// r.
func (m *Machine) applyStopReport(r *jobRow, c *AttemptReport, n *partition.Node, at int) {
	alloc := r.editAlloc()
	isCleanedUp := c.isCleanedUp()
	if isCleanedUp {
		c.addUsageTo(alloc)
	}
	if c.NodeFault {
		m.loseShare(r, n, c.interruptionOf(&r.Job, at), isCleanedUp)
		return
	}
	if c.Unkillable { // common after a GPU has fallen off the bus; the processes can never run again
		m.loseShare(r, n, job.Interruption{Cause: job.CauseNodeFault, Node: n.Name, Evidence: c.DrainReason}, true)
		return
	}
	if c.Ended && r.RunsScriptOn(at) {
		alloc.Recovery.Exit = new(c.Result)
		alloc.Recovery.MissingResults = c.MissingResults
	}
	if isCleanedUp {
		alloc.Nodes[at].FinishStop()
	}
	if alloc.Recovery.IsChecking() && c.Ended {
		if silent := m.work.findSilentNode(m.work.WithSteps(&r.Job), alloc.Recovery.Since); silent != nil {
			m.loseShare(r, silent, m.work.silenceInterruption(silent), false)
			return
		}
	}
	m.putActive(r)
}

// concludeNodeCheck restarts a job whose script has failed if a fault of one of its nodes explains that,
// and otherwise ends it with the script's exit status. It stores r.
func (m *Machine) concludeNodeCheck(r *jobRow) {
	if m.restartAfterFailure(r) {
		m.store(r)
		return
	}
	recovery := r.Alloc.Recovery
	m.endExited(r, &AttemptReport{Result: *recovery.Exit, MissingResults: recovery.MissingResults}, recovery.Since)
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
		if alloc.IsParkedWithoutData(i) {
			alloc.Nodes[i].Release()
		}
		alloc.Nodes[i].AbandonStop()
	}
	alloc.Recovery = nil
}

// expireRecovery ends an attempt whose recovery cannot complete, and requeues the job if it allows that.
// Only a failed node, which the user cannot bring about, puts it at the head of the queue. It stores r.
func (m *Machine) expireRecovery(r *jobRow) {
	recovery := r.Alloc.Recovery
	if recovery.IsChecking() {
		m.concludeNodeCheck(r)
		return
	}
	failedNode := r.Alloc.FirstFailedNode()
	e := lifecycle.For(r.Attempt.Ending.Cause)
	e.At = m.work.now
	e.LosesAllocation = true
	e.Comment = "its nodes did not stop in time for a restart in place"
	switch {
	case recovery.Fenced && m.work.hasNoTimeToRestart(&r.Job, m.work.now):
		e.Comment = "its time limit had passed before it could restart in place"
	case recovery.Fenced:
		e.Comment = fmt.Sprintf("no replacement for node %s was available", failedNode)
	}
	m.interrupt(r, e)
	if r.State == job.NodeFail {
		r.Attempt.Result.FailedNode = failedNode
	} else if recovery.Exit != nil {
		r.setScriptResult(*recovery.Exit)
	}
	m.finish(r)
}
