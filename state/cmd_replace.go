package state

import (
	"cmp"
	"fmt"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/job/lifecycle"
)

// ReplaceNodes completes a recovery in place. It puts each replacement in the position of a failed
// node, so that all other nodes keep their ranks, and starts the next attempt if the script restarts.
//
// Before the recovery's deadline, the command must replace every failed node that ShrinkJob has not given up. After the deadline, the
// job shrinks by the nodes that are not replaced if its request allows that, and otherwise ends as
// NODE_FAIL and is requeued.
type ReplaceNodes struct {
	Job          job.ID        `wire:"1"`
	Attempt      uint32        `wire:"2"`
	Replacements []Replacement `wire:"3"`
	// RestartScript replaces no node yet, but turns the restart of a step into a restart of the script;
	// see job.Job.MayEscalateRecovery.
	RestartScript bool `wire:"4"`
	// GiveUp replaces no node yet either, but fails the shares of these job.Recovery.Suspects.
	GiveUp []job.NodeID `wire:"5"`
}

// Replacement names the node that takes over from a failed node.
type Replacement struct {
	Failed job.NodeID `wire:"1"`
	// Share is the job's share of the new node. For a spare of the job, only Share.Node is used.
	Share job.Share `wire:"2"`
}

// Kind implements Command.
func (*ReplaceNodes) Kind() Kind { return KindReplaceNodes }

func (c *ReplaceNodes) apply(m *Machine) Result {
	r := m.edit(c.Job)
	if r == nil || r.Attempt.Number != c.Attempt || r.State != job.Running || !r.IsRecovering() {
		return Result{Code: Stale, Text: fmt.Sprintf("attempt %d of job %d is not recovering", c.Attempt, c.Job)}
	}
	recovery := r.Alloc.Recovery
	isOverdue := m.work.now >= recovery.Deadline
	isReady := recovery.Fenced && m.work.now >= recovery.NotBefore
	switch {
	case len(c.GiveUp) > 0:
		m.failSuspects(r, c.GiveUp)
		return Result{Jobs: []job.ID{c.Job}}
	case c.RestartScript && !r.MayEscalateRecovery():
		return Result{Code: WrongState, Text: fmt.Sprintf("job %d cannot restart its script instead of a step", c.Job)}
	case c.RestartScript:
		m.interrupt(r, lifecycle.For(r.Attempt.Ending.Cause))
		m.store(r)
		return Result{Jobs: []job.ID{c.Job}}
	case !isReady && isOverdue:
		m.expireRecovery(r)
		return Result{Jobs: []job.ID{c.Job}}
	case !isReady:
		return Result{Code: WrongState, Text: fmt.Sprintf("job %d is still stopping or backing off", c.Job)}
	}
	next, reason := m.repairAllocation(r, c.Replacements)
	if reason != "" {
		return Result{Code: NoLongerFits, Text: fmt.Sprintf("job %d: %s", c.Job, reason)}
	}
	vacancies := len(next.Vacancies())
	switch {
	case vacancies > 0 && !isOverdue:
		return Result{Code: NoLongerFits, Text: fmt.Sprintf("job %d: %d failed nodes have no replacement", c.Job, vacancies)}
	case vacancies > 0 && !r.MayShrinkTo(next):
		m.expireRecovery(r)
	default:
		m.resumeIn(r, next)
	}
	return Result{Jobs: []job.ID{c.Job}}
}

// repairAllocation returns a copy of the job's allocation with the replacements applied, or why one of
// them is not possible.
func (m *Machine) repairAllocation(r *jobRow, list []Replacement) (next *job.Allocation, reason string) {
	next = new(*r.Alloc)
	next.Nodes = slices.Clone(next.Nodes)
	used := map[job.NodeID]bool{}
	for i := range list {
		failed := list[i].Failed
		at := r.Alloc.ShareIndex(failed)
		if at < 0 || !next.Nodes[at].Failed || next.Nodes[at].Leaving || next.Nodes[at].IsReturning() {
			return nil, fmt.Sprintf("node %d has not failed, or is replaced twice", failed)
		}
		share, reason := m.checkReplacement(r, &list[i].Share)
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
	next.Nodes = slices.DeleteFunc(next.Nodes, func(s job.Share) bool { return s.Spare && used[s.Node] })
	return next, m.assignChannels(&r.Job, next)
}

// checkReplacement returns the share that the job gets on a replacement node, or why the node cannot
// serve as a replacement.
func (m *Machine) checkReplacement(r *jobRow, s *job.Share) (share job.Share, reason string) {
	n := m.work.Node(s.Node)
	if n == nil {
		return share, fmt.Sprintf("node %d is not known", s.Node)
	}
	if at := r.Alloc.ShareIndex(n.ID); at >= 0 && r.Alloc.Nodes[at].Spare {
		share = r.Alloc.Nodes[at]
		share.Spare = false
		if share.Leaving || !n.IsFitFor(&share) || n.RefusesContainersOf(r.EffectiveRequest()) || share.Dormant && !r.Alloc.Recovery.StopsAllNodes() {
			return share, "spare node " + n.Name + " is out of service"
		}
		return share, ""
	}
	if !r.Alloc.AcceptsNode(n.ID) {
		return share, "node " + n.Name + " has already run this attempt"
	}
	return m.checkNewShare(r, s)
}

// checkNewShare returns the share that a running job gets on a further node, or why it cannot have it.
func (m *Machine) checkNewShare(r *jobRow, s *job.Share) (share job.Share, reason string) {
	n := m.work.Node(s.Node)
	if n == nil {
		return share, fmt.Sprintf("node %d is not known", s.Node)
	}
	share = job.Share{Node: n.ID, Name: n.Name, CPUs: s.CPUs, Cores: s.Cores, MemoryMB: s.MemoryMB, GRES: s.GRES, WholeNode: s.WholeNode, Shared: s.Shared}
	share.Staging = r.Request.Staging.HasInput()
	if n.IsOff() {
		return share, "node " + n.Name + " is not powered up"
	}
	p := m.work.partition(r.Alloc.Partition)
	if p == nil {
		return share, fmt.Sprintf("partition %q does not exist", r.Alloc.Partition)
	}
	start := &Start{Alloc: job.Allocation{Reservation: r.Alloc.Reservation, Nodes: []job.Share{share}}}
	if reason := m.checkReservations(r.Request, start); reason != "" {
		return share, reason
	}
	return share, m.checkPartitionShare(r, p, &share)
}

// resumeIn ends the recovery of a job, which continues in the repaired allocation next without the
// nodes that have no replacement. It stores r.
func (m *Machine) resumeIn(r *jobRow, next *job.Allocation) {
	restarts := next.Recovery.StopsAllNodes()
	ending := r.Attempt.Ending
	isResize := ending.Cause == job.CauseResize
	ranks := rankCount(r.Alloc)
	m.markIncidentsRecovered(r, next)
	isDropped := func(s job.Share) bool { return (s.Failed || s.IsReturning() && s.Released) && !s.Leaving }
	for _, s := range next.Nodes {
		if isDropped(s) {
			next.AddDeparted(&s)
			next.DroppedNodes++
			next.DroppedTasks += s.Tasks
		}
	}
	next.Nodes = slices.DeleteFunc(next.Nodes, isDropped)
	if next.ShareIndex(next.BatchNode) < 0 {
		first := slices.IndexFunc(next.Nodes, func(s job.Share) bool { return !s.Released && !s.Leaving })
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
		m.recordStoppedAttempt(r, comment)
		handOverData(&r.Job, next)
		next.Departed = nil
		next.DroppedNodes = 0
		next.DroppedTasks = 0
		for i := range next.Nodes {
			next.Nodes[i].Replaces = nil
			next.Nodes[i].Dormant = false
			next.Nodes[i].LeasePending = false // the next launch carries the lease
		}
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
	if r.IsUnconfirmed() && restarts {
		r.setUnconfirmedSince(0)
	}
	m.put(r)
}

// updateTotals computes the CPUs, memory and billing of an allocation from the shares that the job
// keeps.
func updateTotals(a *job.Allocation) {
	a.CPUs = 0
	a.MemoryMB = 0
	var kept []job.Share
	for _, s := range a.Nodes {
		if !s.Leaving && (!s.Released || s.Failed || s.IsReturning()) {
			kept = append(kept, s)
			a.CPUs += s.CPUs
			a.MemoryMB += s.MemoryMB
		}
	}
	billed := *a
	billed.Nodes = kept
	accounting.SetBilling(&billed, a.BillingWeights, a.BillingRule)
	a.Billing = billed.Billing
	a.BillingFraction = billed.BillingFraction
}

// recordStoppedAttempt writes the accounting record of an attempt that is followed by a restart in
// place, and moves the attempt's steps from the row into that record. The next record begins now.
// comment, if not empty, becomes the record's SystemComment.
func (m *Machine) recordStoppedAttempt(r *jobRow, comment string) {
	stopped := &jobRow{Job: *r.AsStopped(), endedSteps: r.endedSteps}
	stopped.Attempt.Result.SystemComment = cmp.Or(comment, stopped.Attempt.Result.SystemComment)
	stopped.Times.End = r.ConfirmedUntil(m.work.now)
	for i := range stopped.editAlloc().Nodes {
		stopped.Alloc.Nodes[i].KeepsData = false // the data belongs to the next attempt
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
