package state

import (
	"cmp"
	"fmt"
	"slices"

	"muster/job"
	"muster/job/lifecycle"
)

// advanceRecovery applies job.Replace, job.FailSuspects or job.RestartScript.
func (m *Machine) advanceRecovery(r *jobRow, c *job.Reshape) Result {
	if r.State != job.Running || !r.IsRecovering() {
		return Result{Code: Stale, Text: "it is not recovering"}
	}
	recovery := r.Alloc.Recovery
	isOverdue := m.work.now >= recovery.Deadline
	isReady := recovery.Fenced && m.work.now >= recovery.NotBefore
	switch {
	case c.Op == job.FailSuspects:
		m.failSuspects(r, c.Leave)
		return Result{}
	case c.Op == job.RestartScript && !r.MayEscalateRecovery():
		return Result{Code: WrongState, Text: "it cannot restart its script instead of a step"}
	case c.Op == job.RestartScript:
		m.interrupt(r, lifecycle.For(r.Attempt.Ending.Cause))
		m.store(r)
		return Result{}
	case !isReady && isOverdue:
		m.expireRecovery(r)
		return Result{}
	case !isReady:
		return Result{Code: WrongState, Text: "it is still stopping or backing off"}
	case m.work.hasNoTimeToRestart(&r.Job, m.work.now):
		m.expireRecovery(r)
		return Result{}
	}
	next, reason := m.repairAllocation(r, c)
	if reason != "" {
		return Result{Code: NoLongerFits, Text: reason}
	}
	vacancies := len(next.Vacancies())
	switch {
	case vacancies > 0 && !isOverdue:
		return Result{Code: NoLongerFits, Text: fmt.Sprintf("%d failed nodes have no replacement", vacancies)}
	case vacancies > 0 && !r.MayShrinkTo(next):
		m.expireRecovery(r)
	default:
		m.resumeIn(r, next)
	}
	return Result{}
}

// hasNoTimeToRestart reports whether a job that has lost a node would restart its script after its time limit. It is
// requeued instead, like a job that does not recover in place.
func (s *Snapshot) hasNoTimeToRestart(j *job.Job, now job.Time) bool {
	return j.Alloc.Recovery.StopsAllNodes() && j.Alloc.FirstFailedNode() != "" && s.isOverdue(j, now)
}

// repairAllocation returns a copy of the job's allocation with the replacements applied, or why one of
// them is not possible.
func (m *Machine) repairAllocation(r *jobRow, c *job.Reshape) (next *job.Allocation, reason string) {
	next = new(*r.Alloc)
	next.Nodes = slices.Clone(next.Nodes)
	used := map[job.NodeID]bool{}
	for i, failed := range c.Leave {
		at := r.Alloc.ShareIndex(failed)
		if at < 0 || !next.Nodes[at].NeedsReplacement() {
			return nil, fmt.Sprintf("node %d has not failed, or is replaced twice", failed)
		}
		share, reason := m.checkReplacement(r, &c.Join[i])
		if reason != "" {
			return nil, reason
		}
		if used[share.Node] {
			return nil, "node " + share.Name + " is listed twice"
		}
		if share.Channel != 0 && !r.MayStandIn(&share, &next.Nodes[at]) {
			return nil, "spare node " + share.Name + " has the IMEX channel of another segment"
		}
		used[share.Node] = true
		share.Segment = next.Nodes[at].Segment
		share.Tasks = next.Nodes[at].Tasks
		share.Tenure = next.Nodes[at].Tenure
		share.Replaces = append(slices.Clip(next.Nodes[at].Replaces), next.Nodes[at].Name)
		share.MissedBroadcasts = r.BroadcastsTo(share.Replaces...)
		next.Nodes[at] = share
		next.AddDeparted(&r.Alloc.Nodes[at])
		if r.Alloc.IsBatchShare(at) {
			next.BatchNode = share.Node
		}
	}
	next.Nodes = slices.DeleteFunc(next.Nodes, func(s job.Share) bool { return s.IsSpare() && used[s.Node] })
	return next, m.assignChannels(&r.Job, next)
}

// checkReplacement returns the share that the job gets on a replacement node, or why the node cannot
// serve as a replacement.
func (m *Machine) checkReplacement(r *jobRow, s *job.Share) (share job.Share, reason string) {
	n := m.work.Node(s.Node)
	if n == nil {
		return share, fmt.Sprintf("node %d is not known", s.Node)
	}
	if at := r.Alloc.ShareIndex(n.ID); at >= 0 && r.Alloc.Nodes[at].IsSpare() {
		share = r.Alloc.Nodes[at]
		share.Promote()
		if !r.Alloc.MayPromote(&r.Alloc.Nodes[at]) || !n.IsFitFor(&share) || n.LacksMeansFor(r.EffectiveRequest()) {
			return share, "spare node " + n.Name + " is out of service"
		}
		return share, ""
	}
	if !r.Alloc.AcceptsNode(n.ID) {
		return share, "node " + n.Name + " has already run this attempt"
	}
	return m.checkNewShare(r, s)
}

// resumeIn ends the recovery of a job, which continues in the repaired allocation next without the
// nodes that have no replacement. It stores r.
func (m *Machine) resumeIn(r *jobRow, next *job.Allocation) {
	restarts := next.Recovery.StopsAllNodes()
	ending := r.Attempt.Ending
	isResize := ending.Cause == job.CauseResize
	ranks := rankCount(r.Alloc)
	why := r.FinalInterruption()
	m.markIncidentsRecovered(r, next)
	isDropped := func(s job.Share) bool { return s.IsPlaceholder() }
	for _, s := range next.Nodes {
		if isDropped(s) {
			next.AddDeparted(&s)
			next.DroppedNodes++
			next.DroppedTasks += s.Tasks
		}
	}
	next.Nodes = slices.DeleteFunc(next.Nodes, isDropped)
	if next.ShareIndex(next.BatchNode) < 0 {
		first := slices.IndexFunc(next.Nodes, func(s job.Share) bool { return s.IsRetained() })
		next.BatchNode = next.Nodes[first].Node
	}
	if restarts {
		m.keepAsSpares(r, next)
	}
	next.Recovery = nil
	next.Generation++
	next.ForgetFailedSpares(m.work.now)
	next.ProgressAt = 0
	updateTotals(next)
	m.chargeResize(r, next, !restarts)
	if restarts {
		comment := ""
		if resize, ok := m.resizeBetween(r, ranks, next); ok {
			comment = resize.String()
		} else if isResize {
			comment = "restarted to grow, but the nodes were no longer idle"
		}
		m.recordStoppedAttempt(r, why, comment)
		prepareRestart(&r.Job, next)
		next.Departed = nil
		next.DroppedNodes = 0
		next.DroppedTasks = 0
		if !isResize { // the record of the last size covers all
			next.GPUUsage = nil
		}
		next.Joules = 0
		next.Profile = nil
		r.MoveDeadline = 0
		r.Attempt = job.Attempt{Number: r.Attempt.Number + 1, WaitTimes: r.Attempt.WaitTimes, Terms: r.Attempt.Terms}
	}
	r.Past = lifecycle.Remember(r.Past, &ending, m.work.now)
	r.Attempt.Ending = job.Ending{}
	r.Enter(job.PhaseRunning)
	r.Alloc = next
	m.concludeResize(r, ranks)
	if ending.Cause.IsNodeFailure() && ending.At != 0 && r.NodeFailAction() != job.NodeFailContinue {
		m.creditLostTime(r, m.work.now-ending.At)
	}
	if r.IsUnconfirmed() && restarts {
		r.setUnconfirmedSince(0)
	}
	m.put(r)
}

// recordStoppedAttempt writes the accounting record of an attempt that is followed by a restart in
// place, and moves the attempt's steps from the row into that record. The next record begins now.
// why may be nil. comment, if not empty, becomes the record's SystemComment.
func (m *Machine) recordStoppedAttempt(r *jobRow, why *job.Interruption, comment string) {
	stopped := &jobRow{Job: *r.AsStopped(), endedSteps: r.endedSteps}
	stopped.Attempt.Result.SystemComment = cmp.Or(comment, stopped.Attempt.Result.SystemComment)
	if why != nil { // the record gets no incidents
		stopped.editPostmortem().Interruption = why
	}
	stopped.Times.End = r.ConfirmedUntil(m.work.now)
	for i := range stopped.editAlloc().Nodes {
		stopped.Alloc.Nodes[i].DropData() // the data belongs to the next attempt
	}
	stopped.abandonRecovery()
	closeSteps(stopped, stopped.Times.End)
	deriveExitCode(stopped)
	m.recordPart(r, stopped)
	r.Times.Restarted = m.work.now
	r.endedSteps = nil
}

// notePreemptor records that jobs have been preempted for a job, if it is recovering.
func (m *Machine) notePreemptor(id job.ID) {
	if j := m.work.Job(id); j != nil && j.IsRecovering() && !j.Alloc.Recovery.HasPreempted {
		r := m.edit(id)
		r.editAlloc().Recovery.HasPreempted = true
		m.put(r)
	}
}
