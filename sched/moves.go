package sched

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/view"
)

// A job that saves checkpoints is asked to leave a degraded node only once its next place is ready. Every
// cycle then sets that place aside until the job has saved; see job.Job.MoveDeadline.

// serveMoves finds places for View.Moves.
func (c *cycle) serveMoves() {
	for _, m := range c.view.Moves {
		j := m.Job
		if c.isVictim(j.ID) || !m.NeedsWarning && !j.IsMoving(c.now) {
			continue
		}
		var isReady bool
		if m.InPlace {
			isReady = c.replacements.Move(j, m.Nodes, c.promisedAhead(j))
		} else {
			isReady = c.holdForRequeue(j)
		}
		switch {
		case isReady && m.NeedsWarning:
			c.plan.Moves = append(c.plan.Moves, j.ID)
		case !isReady && c.replacements.Waits[j.ID] == nil:
			c.noteWait(j.ID, job.ReasonResources.With("no suitable node is free, or jobs of a higher priority are waiting for it"))
		}
		c.alarm.set(j.MoveDeadline)
	}
}

// promisedAhead returns the nodes on which a move would delay a job of a higher tier or priority. A job that is
// already saving keeps its place regardless.
func (c *cycle) promisedAhead(j *job.Job) *bitset.Set {
	nodes := &bitset.Set{}
	if j.IsMoving(c.now) {
		return nodes
	}
	tierOf := func(name string) int { return c.view.Tier(c.view.PartitionIndex(name)) }
	for i := range c.view.Pending {
		other := &c.view.Pending[i].Summary
		p := c.promises.byJob[other.ID]
		if p == nil || p.old.Start >= view.OrNever(j.Times.LimitEnd) {
			continue
		}
		rank := cmp.Or(cmp.Compare(tierOf(p.old.Partition), tierOf(j.Alloc.Partition)), cmp.Compare(other.Priority, j.Alloc.Priority))
		if rank > 0 || p.old.HasPreempted {
			nodes.Union(c.nodeSetOf(p.old))
		}
	}
	return nodes
}

// holdForRequeue sets aside the place in which a running job would start again if it were requeued now, and
// reports whether that place is ready. The job's own resources count as free.
func (c *cycle) holdForRequeue(j *job.Job) bool {
	q, reason := c.requeueQuery(j)
	if reason.IsSet() {
		c.noteWait(j.ID, reason)
		return false
	}
	s := c.newRoomSearch(j, c.now)
	undo := c.preemptor.release([]*victim{c.asEnded(j)})
	s.avoid.Union(c.promisedAhead(j))
	s.starts = append(s.starts, c.now)
	r, ok := s.find(q)
	undo()
	if !ok || c.view.MissesDeadline(j, q.Target.Partition, r.slot.Start) {
		return false
	}
	if reason := c.checkLimitsInstead(c.runOf(j, q, &r.slot)); reason.IsSet() {
		c.noteWait(j.ID, reason)
		return false
	}
	s.clear(&r)
	c.finder.Hold(&r.slot)
	c.preemptor.closeAllSurplus()
	for _, id := range c.view.NodeIDs(r.slot.Nodes) {
		if j.Alloc.ShareIndex(id) < 0 {
			c.replacements.Holders[id] = j.ID
		}
	}
	return r.slot.Start <= c.now
}

// checkPlacingAgain returns the partition of a running job, or why the job would get no nodes there if it were pending.
func (c *cycle) checkPlacingAgain(j *job.Job) (part int, reason job.PendingReason) {
	part = c.view.PartitionIndex(j.Alloc.Partition)
	if part < 0 {
		return part, job.ReasonPartitionDown.Withf("partition %s does not exist", j.Alloc.Partition)
	}
	if j.Hold.IsHeld() {
		return part, job.ReasonJobHeldUser.With("it is held, and would not start again")
	}
	if reasons := c.checkPartition(j, part); reasons != nil {
		return part, reasons[0]
	}
	return part, job.PendingReason{}
}

// requeueQuery returns the query of a running job's next attempt, or why that attempt could not start.
func (c *cycle) requeueQuery(j *job.Job) (*fit.Query, job.PendingReason) {
	part, reason := c.checkPlacingAgain(j)
	if reason.IsSet() {
		return nil, reason
	}
	reservation, reason := c.findReservation(j, part)
	request := *j.EffectiveRequest()
	request.Licenses = ""                                     // it holds them
	if size := &request.Size; size.MaxNodes > size.MinNodes { // a move must not cost it nodes
		size.MinNodes = max(size.MinNodes, uint32(len(j.Alloc.Workers())))
		size.NodeCounts = slices.DeleteFunc(slices.Clone(size.NodeCounts), func(n uint32) bool { return n < size.MinNodes })
	}
	target := fit.Target{Class: view.NewClass(&request), Partition: part, Reservation: reservation, UsesSparePools: c.view.MayUseSparePools(j, part)}
	return c.finder.NewQuery(target), reason
}

// asEnded returns a running job as a victim that is gone now.
func (c *cycle) asEnded(j *job.Job) *victim {
	v := &victim{job: j, end: c.now}
	for i := range j.Alloc.Nodes {
		node, ok := c.finder.NodeIndex(j.Alloc.Nodes[i].Node)
		if !ok {
			continue
		}
		allocs := c.view.Nodes[node].Allocs
		if at := slices.IndexFunc(allocs, func(a view.NodeAlloc) bool { return a.Job == j.ID }); at >= 0 {
			v.shares = append(v.shares, victimShare{node: node, until: view.AllocEnd(allocs[at].Until, c.now), freed: allocs[at].Resources})
		}
	}
	return v
}

// checkLimitsInstead returns a reason if a running job's limits do not allow run in place of its allocation.
func (c *cycle) checkLimitsInstead(run limits.Run) job.PendingReason {
	if !c.limits.isEnforced() {
		return job.PendingReason{}
	}
	refusal := c.limits.tracker.CheckStartsReplacing([]*job.Job{run.Job}, nil, []limits.Run{run})
	return refusal.Reason.With(refusal.Detail)
}
