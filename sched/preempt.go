package sched

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/fit"
	"muster/sched/quota"
	"muster/sched/view"
)

// This file decides when and by which right a pending job preempts. An evictionSearch finds the time,
// and the preemptor (victims.go, victimsearch.go) the victims.

// preemptTiming limits the starts that preempt considers.
type preemptTiming uint8

const (
	onlyNow     preemptTiming = iota // the victims are signalled in this cycle
	keepLater                        // also a later start that is already promised
	searchLater                      // also any later start
)

// preempt returns slots that begin sooner than planned because running jobs make way, or nil.
// planned may be nil, and must not be reserved. The victims are added to the plan, unless they have
// time left.
func (c *cycle) preempt(j *candidate, planned []fit.Slot, timing preemptTiming) []fit.Slot {
	if !c.mayGainByPreemption(j) {
		return nil
	}
	before := view.Never
	if planned != nil {
		before = planned[0].Start
		if j.hasPreemptedFor(before) || j.promise != nil && c.followsVictims(planned) {
			return nil
		}
	}
	if c.budget.Quick {
		c.needsFull = true
		return nil
	}
	if slices.ContainsFunc(j.queries, func(q *fit.Query) bool { return c.finder.Infeasible(q) != nil }) {
		return nil
	}
	if j.claim.exists() {
		t := c.guarantees.teamOf(j)
		t.leader = cmp.Or(t.leader, j.id())
	}
	mayDisplace := j.claim.displaces && timing != onlyNow
	if planned == nil && !c.mayReserve(j, 0) && !c.guarantees.isLeader(j) {
		timing = onlyNow
	}
	e := c.findEviction(j, timing, before)
	if e == nil && mayDisplace {
		e = c.newOwnAccountSearch(j, timing, before).find()
	}
	if e == nil && mayDisplace {
		e = c.displace(j, before)
	}
	if e == nil {
		return nil
	}
	c.evict(j, e)
	return e.slots
}

// newOwnAccountSearch returns a search among the less urgent jobs of a job's account. If their nodes are
// enough, no more of them need to go to make room in the guarantee.
func (c *cycle) newOwnAccountSearch(j *candidate, timing preemptTiming, before job.Time) *evictionSearch {
	s := c.newEvictionSearch(j, j.claim, timing, before)
	s.sets[0] = s.sets[0].subset(func(v *victim) bool { return v.job.Account == j.account() })
	s.claim = claim{}
	return s
}

// findEviction tries a job's rights from the mildest on, until one starts it as soon as a guarantee
// promises. It returns the eviction with the first start before the given time, or nil.
func (c *cycle) findEviction(j *candidate, timing preemptTiming, before job.Time) (best *eviction) {
	try := func(s *evictionSearch) bool {
		e := s.find()
		if e != nil {
			best, before = e, e.start()
		}
		return e != nil
	}
	reclaims := j.claim.exists() && !j.claim.displaces
	if reclaims && try(c.newEvictionSearch(j, j.claim, timing, before)) && before <= c.reclaimDeadline() {
		return c.spareVictims(j, best)
	}
	// A job in several partitions first tries to preempt now in each of them.
	isFirstRound := timing == onlyNow && j.hasSeveralPartitions()
	if reclaims && best == nil && !isFirstRound {
		if e := c.unrounded(j, before); e != nil {
			return e
		}
	}
	try(c.newEvictionSearch(j, claim{}, timing, before))
	if before <= c.reclaimDeadline() || !c.hasLastResort(j) || isFirstRound {
		return best
	}

	isLate := reclaims && j.claim.Strength == quota.FullClaim && before-j.claim.from > c.reclaimDeadline()-c.now
	if isLate {
		try(c.newEvictionSearch(j, j.claim, timing, before).withMoves())
	}
	if isLate && j.claim.from <= c.now && before > c.reclaimDeadline() {
		e := c.overtakeBlockedOwners(j, timing)
		if e == nil {
			e = c.overtakeFormerOwners(j, timing)
		}
		if e != nil {
			c.alarm.set(c.now + view.Second)
			return e
		}
	}
	if c.mayRebalance(j) && !c.fitsBriefly(j) {
		try(c.newRebalanceSearch(j, before))
	}
	if before > c.reclaimDeadline() {
		t := c.guarantees.teamOf(j)
		t.failedResorts = append(t.failedResorts, j.classes[0])
		t.hasFailedUrgently = t.hasFailedUrgently || c.isUrgent(j)
	}
	return best
}

// mayGainByPreemption is a cheap test that rules out most jobs of a long queue. It sets j.claim.
func (c *cycle) mayGainByPreemption(j *candidate) bool {
	if !c.view.MayPreempt() || j.pending.Class.Request.HealthTest != nil {
		return false
	}
	for _, q := range j.queries {
		if !canUsePreemption(q) {
			return false
		}
	}
	j.claim = c.claimOf(j)
	if c.hasLastResort(j) {
		return true
	}
	set := c.preemptor.victimsOfSubject(j.pending, j.claim.Claim, j.queries[0])
	mayPlanLater := j.promise != nil || j.claim.displaces || c.preemptor.laterSearches < maxLaterSearches
	return !set.isFutile(j.queries[0]) || mayPlanLater && !set.isEmpty()
}

// canUsePreemption is false if a required node is unavailable, or if the job's cores come from the
// pool of an advance reservation.
func canUsePreemption(q *fit.Query) bool {
	r := q.Target.Reservation
	return !q.LacksRequiredNodes() && (r == nil || len(r.Cores) == 0)
}

// evict takes the resources of an eviction's victims for a job. It preempts those whose grace time must
// begin now, and sets the alarm for the others.
func (c *cycle) evict(j *candidate, e *eviction) {
	pr := c.preemptor
	s := &e.slots[0]
	j.hasEviction = true
	pr.yield(e.victims, s.End)
	var suspended, gone []*victim
	for _, v := range e.victims {
		v.cause = e.causeOf(v, j)
		due := max(s.Start-v.grace-view.Overrun, v.exemptUntil)
		switch {
		case e.isLater && (due > c.now || v.suspends):
			c.alarm.set(due)
			pr.reclaimers[j.id()] = pr.reclaimers[j.id()] || v.byGuarantee
		case v.suspended:
			suspended = append(suspended, v)
		case v.suspends && v.endsBy(s.Start):
			// If it were suspended, it would keep memory and GRES that the job counts on.
		default:
			c.addPreemption(v, j)
		}
		if !v.signalled && !v.suspends && pr.ledger != nil && s.Start > c.reclaimDeadline() {
			pr.shorten(v, j.id())
		} else {
			gone = append(gone, v)
		}
	}
	pr.handOverCores(suspended)
	pr.markGone(gone, j.id(), s)
	for i := range e.restarts {
		c.finder.Reserve(&e.restarts[i])
	}
}

// causeOf returns the rule by which a victim of the eviction goes for a job.
func (e *eviction) causeOf(v *victim, j *candidate) job.PreemptCause {
	switch {
	case slices.Contains(e.moved, v):
		return job.PreemptedToMove
	case !v.byGuarantee || v.job.Account == j.pending.Job.Account:
		return job.PreemptedByRank
	case e.rebalances:
		return job.PreemptedToRebalance
	}
	return job.PreemptedToReclaim
}

func (c *cycle) addPreemption(v *victim, j *candidate) {
	c.preemptor.preemptors[j.id()] = true
	v.signalled = true
	if v.isPart() {
		c.addShrink(v, j.id())
		return
	}
	grace := uint32(v.grace / view.Second)
	if v.savesInKillWait {
		grace = 0
	}
	c.plan.Preempt = append(c.plan.Preempt, Preemption{
		Victim:  v.job.ID,
		Attempt: v.job.Attempt.Number,
		For:     j.id(),
		Cause:   v.cause,
		Suspend: v.suspends,
		Requeue: !v.suspends && v.requeues(),
		Grace:   grace,
	})
}

// promisedNodeSet returns the nodes of a job's promise, or nil if it has none.
func (c *cycle) promisedNodeSet(j *candidate) *bitset.Set {
	if j.promise == nil {
		return nil
	}
	return c.nodeSetOf(j.promise.old)
}

func (c *cycle) nodeSetOf(p *view.Promise) *bitset.Set {
	nodes := &bitset.Set{}
	for _, n := range p.Nodes {
		if node, ok := c.finder.NodeIndex(n.Node); ok {
			nodes.Add(node)
		}
	}
	return nodes
}

// anyAllocOnPromisedNodes reports whether a job on the nodes of j's promise passes a test.
func (c *cycle) anyAllocOnPromisedNodes(j *candidate, test func(*view.NodeAlloc) bool) bool {
	for node := range c.promisedNodeSet(j).All {
		allocs := c.view.Nodes[node].Allocs
		for i := range allocs {
			if test(&allocs[i]) {
				return true
			}
		}
	}
	return false
}

// awaitsVictims reports whether jobs that were preempted for a job's promise are still terminating.
// Such a job keeps its reservation regardless of the budget.
func (c *cycle) awaitsVictims(j *candidate) bool {
	return j.hasPreempted() && c.anyAllocOnPromisedNodes(j, (*view.NodeAlloc).IsPreempted)
}

// followsVictims reports whether slots begin when preempted jobs have left them. Their job looks
// no further, or the victims would have gone in vain.
func (c *cycle) followsVictims(slots []fit.Slot) bool {
	if !c.view.MayPreempt() {
		return false
	}
	for _, s := range slots {
		for i := range s.Nodes {
			allocs := c.view.Nodes[s.Nodes[i].Candidate].Allocs
			for k := range allocs {
				end := view.AllocEnd(allocs[k].Until, c.now)
				if end <= s.Start && s.Start <= end+view.Overrun && allocs[k].IsPreempted() {
					return true
				}
			}
		}
	}
	return false
}

// isPromisedSuspendedCores reports whether a job's promise is due on the nodes of suspended jobs.
// The profile counts their cores as taken, so such a promise never looks free.
func (c *cycle) isPromisedSuspendedCores(j *candidate) bool {
	if c.view.PreemptSuspended == 0 || j.promise == nil || j.promise.started {
		return false
	}
	due := j.promise.old.Start <= view.AllocEnd(c.now, c.now)
	return due && c.anyAllocOnPromisedNodes(j, func(a *view.NodeAlloc) bool { return a.PreemptSuspended })
}

// startOverSuspended starts a job on the cores of suspended jobs that it may preempt.
func (c *cycle) startOverSuspended(j *candidate, q *fit.Query) (fit.Refusal, bool) {
	if c.view.PreemptSuspended == 0 || !c.view.Preempts() || j.isHeterogeneous() || !canUsePreemption(q) {
		return fit.Refusal{}, false
	}
	victims, s, ok := c.findSuspendedVictims(j, q)
	if !ok || s.Start > c.now {
		return fit.Refusal{}, false
	}
	pr := c.preemptor
	pr.yield(victims, s.End)
	undo := pr.handOverCores(victims)
	refusal := c.start(j, []*fit.Query{q}, []fit.Slot{s})
	if !refusal.Reason.IsSet() {
		pr.markGone(victims, j.id(), &s)
		return refusal, true
	}

	undo()
	pr.unyield(victims, s.End)
	if narrow := c.narrowToLimits(j.pending, q, &s); narrow != nil {
		if _, ok := c.startOverSuspended(j, narrow); ok {
			return fit.Refusal{}, true
		}
	}
	return refusal, false
}

// findSuspendedVictims searches among the suspended jobs, first on the job's promised nodes.
func (c *cycle) findSuspendedVictims(j *candidate, q *fit.Query) ([]*victim, fit.Slot, bool) {
	pr := c.preemptor
	set := pr.victimsOf(j.pending.Job, quota.Claim{}, q, true)
	if nodes := c.promisedNodeSet(j); nodes != nil && set.remaining > 0 {
		search := pr.findVictimsKeepingOrder
		if c.isPromisedSuspendedCores(j) { // the order was checked before they were suspended
			search = pr.findVictims
		}
		onPromised := set.subset(func(v *victim) bool { return v.isOn(nodes) })
		if victims, s, ok := search(q.OnNodes(nodes.Has), onPromised, view.Never); ok {
			return victims, s, true
		}
	}
	return pr.findVictimsKeepingOrder(q, set, view.Never)
}
