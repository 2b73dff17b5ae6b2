package sched

import (
	"slices"

	"muster/job"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/queue"
	"muster/sched/quota"
	"muster/sched/view"
)

// spareTurns returns the jobs of View.ShortOfSpares by the number of queue entries that go before them. A new
// spare comes after every job that its own job does not clearly outrank.
func (c *cycle) spareTurns() map[int][]*job.Job {
	if len(c.view.ShortOfSpares) == 0 {
		return nil
	}
	turns := map[int][]*job.Job{}
	for _, j := range c.view.ShortOfSpares {
		tier := c.view.Tier(c.view.PartitionIndex(j.Alloc.Partition))
		turn := len(c.queue)
		for turn > 0 && c.spareOutranks(j, tier, &c.queue[turn-1]) {
			turn--
		}
		turns[turn] = append(turns[turn], j)
	}
	return turns
}

func (c *cycle) spareOutranks(j *job.Job, tier int, e *queue.Entry) bool {
	p := &c.view.Pending[e.Index]
	if promise := c.promises.byJob[p.Summary.ID]; e.Guaranteed || p.IsExpedited() || promise != nil && promise.old.HasPreempted {
		return false
	}
	if other := c.view.Tier(int(e.Partition)); other != tier {
		return tier > other
	}
	if other := p.Info.Subject.QOS; other != j.QOS {
		qos := c.view.QOS(j.QOS)
		return c.view.PreemptsByQOS() && qos != nil && slices.Contains(qos.Preempt, other)
	}
	return j.Alloc.Priority > p.Summary.Priority
}

// replenishSpares gives one more spare to each job whose turn it is, if a node is free. The jobs ahead have
// their reservations, so it delays none of them.
func (c *cycle) replenishSpares() {
	if len(c.sparesDue) == 0 {
		return
	}
	due := c.sparesDue[c.evaluated]
	delete(c.sparesDue, c.evaluated)
	for _, j := range due {
		c.planDeferred()
		if c.isVictim(j.ID) {
			continue
		}
		if at := j.NextSpareAt(); c.now < at {
			c.noteWait(j.ID, job.ReasonResources.Withf("%d spares have failed in a row, so the next one is delayed", j.Alloc.FailedSpares))
			c.alarm.set(at)
			continue
		}
		c.preemptor.closeAllSurplus()
		charge := func(q *fit.Query, s *fit.Slot) job.PendingReason { return c.chargeSpare(j, q, s) }
		if share, ok := c.replacements.Replenish(j, charge); ok {
			c.replacements.Holders[share.Node] = j.ID
			c.plan.Spares = append(c.plan.Spares, Spare{Job: j.ID, Attempt: j.Attempt.Number, Share: share})
		}
	}
}

// chargeSpare counts a new spare against a job's limits and guarantee, or returns why the job may not have it.
func (c *cycle) chargeSpare(j *job.Job, q *fit.Query, s *fit.Slot) job.PendingReason {
	if reason := q.Partition.StateReason(); reason != job.ReasonNone {
		return reason.Withf("partition %s is not starting jobs", q.Partition.Name)
	}
	if reason := c.timetable.checkOpenEnded(q, s); reason.IsSet() {
		return reason
	}
	spare := c.remainingRun(j, new(c.finder.Amounts(q, s)))
	if reason := c.checkExtraLimits(spare); reason.IsSet() {
		return reason
	}
	if reason := c.bookSpare(j, q, s); reason.IsSet() {
		return reason
	}
	if c.limits.isEnforced() {
		c.limits.tracker.RecordStart(j, spare.Alloc, spare.Limit)
	}
	return job.PendingReason{}
}

// bookSpare counts a new spare against a job's guarantee, unless the job would lose its cover by it.
func (c *cycle) bookSpare(j *job.Job, q *fit.Query, s *fit.Slot) job.PendingReason {
	g := &c.guarantees
	running := g.ledger.Running(j.ID)
	if running == nil {
		return job.PendingReason{}
	}
	spare := g.ledger.NewJob(j.ID, j.Account)
	spare.Start, spare.End = c.now, running.End
	spare.Urgency = running.Urgency
	spare.Reclaimable = running.Reclaimable
	c.addSlot(spare, q, s)
	if !g.hasStrength(g.ledger.StandingOf(running).Strength)(spare) {
		return job.ReasonAssocGuaranteeLimit.With("another spare would exceed its account's guarantee")
	}
	reason := g.checkClaimsAhead(spare)
	if !reason.IsSet() {
		g.ledger.Book(spare, quota.Running)
	}
	return reason
}

// remainingRun returns the use of further nodes by a running job, until its time limit.
func (c *cycle) remainingRun(j *job.Job, extra *job.Allocation) limits.Run {
	run := limits.Run{Job: j, Alloc: extra, Limit: job.Unlimited}
	if j.Times.LimitEnd != 0 {
		run.Limit = job.Minutes(max(1, (j.Times.LimitEnd-c.now)/view.Minute))
	}
	return run
}

// checkExtraLimits returns a reason if a running job with further nodes would exceed a limit, or delay a job that
// waits under one.
func (c *cycle) checkExtraLimits(extra limits.Run) job.PendingReason {
	if !c.limits.isEnforced() {
		return job.PendingReason{}
	}
	whole := extra
	whole.Alloc = joinAllocations(extra.Job.Alloc, extra.Alloc)
	if reason := c.checkLimitsInstead(whole); reason.IsSet() {
		return reason
	}
	last := &candidate{entry: &queue.Entry{Index: -1}}
	return c.checkLimitOrder(last, []limits.Run{extra})
}

// joinAllocations returns a copy of a with the nodes of b.
func joinAllocations(a, b *job.Allocation) *job.Allocation {
	sum := *a
	sum.Nodes = slices.Concat(a.Nodes, b.Nodes)
	sum.CPUs += b.CPUs
	sum.MemoryMB += b.MemoryMB
	sum.Billing += b.Billing
	return &sum
}
