package sched

import (
	"cmp"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/quota"
	"muster/sched/view"
)

// This file decides when a pending job preempts. The preemptor (victims.go, victimsearch.go)
// decides whom.

// preemptTiming limits the starts that preempt considers.
type preemptTiming uint8

const (
	onlyNow     preemptTiming = iota // the victims are signalled in this cycle
	keepLater                        // also a later start that is already promised
	searchLater                      // also any later start
)

// preempt returns slots that begin sooner than planned because running jobs make way, or nil.
// planned may be nil, and must not be reserved. The victims are added to the plan, unless they have
// time left; see preemptLater.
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
	if j.isHeterogeneous() {
		return c.preemptForComponents(j, before)
	}

	q := j.queries[0]
	granted := j.claim
	if granted.displaces { // that is the last resort
		j.claim = claim{}
	}
	s, ok := c.preemptNow(j, q, before)
	if !ok && timing == onlyNow {
		j.claim = granted
		return nil
	}
	if !ok && c.finder.Infeasible(q) == nil && (planned != nil || c.mayReserve(j, 0)) {
		s, ok = c.preemptLater(j, q, before, timing == searchLater)
	}
	if granted.displaces && !ok {
		j.claim = granted
		s, ok = c.displace(j, before)
	}
	if !ok {
		return nil
	}
	return []fit.Slot{s}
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
	set := c.preemptor.victimsOfSubject(j.pending, j.claim.strength, j.queries[0])
	mayPlanLater := j.promise != nil || j.claim.displaces || c.preemptor.laterSearches < maxLaterSearches
	return !set.isFutile(j.queries[0]) || mayPlanLater && !set.isEmpty()
}

// canUsePreemption is false if a required node is unavailable, or if the job's cores come from the
// pool of an advance reservation.
func canUsePreemption(q *fit.Query) bool {
	r := q.Target.Reservation
	return !q.LacksRequiredNodes() && (r == nil || len(r.Cores) == 0)
}

// preemptNow preempts the cheapest jobs without which a job starts before the given time.
func (c *cycle) preemptNow(j *candidate, q *fit.Query, before job.Time) (fit.Slot, bool) {
	pr := c.preemptor
	record := j.pending.Job
	victims, s, ok := pr.findVictimsKeepingOrder(q, pr.victimsOf(record, j.claim.strength, q, false), before)
	if !ok || c.view.MissesDeadline(record, q.Target.Partition, s.Start) || !c.claimCovers(j, q, &s, victims) {
		return fit.Slot{}, false
	}
	if !c.limitsAllowSlot(j, q, &s) {
		if narrow := c.narrowToLimits(j.pending, q, &s); narrow != nil {
			return c.preemptNow(j, narrow, before)
		}
		return fit.Slot{}, false
	}

	c.evict(j, victims, &s)
	return s, true
}

// evict preempts victims now, and takes their resources for a job's slot.
func (c *cycle) evict(j *candidate, victims []*victim, s *fit.Slot) {
	pr := c.preemptor
	pr.yield(victims, s.End)
	var suspended []*victim
	for _, v := range victims {
		switch {
		case v.suspended:
			suspended = append(suspended, v)
		case v.suspends && v.endsBy(s.Start):
			// If it were suspended, it would keep memory and GRES that the job counts on.
		default:
			c.addPreemption(v, j)
		}
	}
	pr.handOverCores(suspended)
	pr.markGone(victims, j.id(), s)
}

func (c *cycle) limitsAllowSlot(j *candidate, q *fit.Query, s *fit.Slot) bool {
	return c.limits.tracker == nil || c.limitsAllowLater(j, []limits.Run{c.runOf(j.pending.Job, q, s)}, s.Start)
}

func (c *cycle) addPreemption(v *victim, j *candidate) {
	c.plan.Preempt = append(c.plan.Preempt, Preemption{
		Victim:  v.job.ID,
		Attempt: v.job.Attempt,
		For:     j.id(),
		Reclaim: v.byGuarantee && v.job.Account != j.pending.Job.Account,
		Suspend: v.suspends,
		Requeue: !v.suspends && v.requeues(),
		Grace:   uint32(v.grace / view.Second),
	})
	c.preemptor.preemptors[j.id()] = true
	v.signalled = true
}

// preemptForComponents preempts for all components of a heterogeneous job, or for none. It never
// suspends jobs.
func (c *cycle) preemptForComponents(j *candidate, before job.Time) []fit.Slot {
	queries := make([]*fit.Query, len(j.queries))
	var longest job.Minutes
	for i, q := range j.queries {
		queries[i] = q.WithoutGrid()
		longest = max(longest, q.Limit)
	}
	var victims []*victim
	var start job.Time
	fit.TryOrders(len(queries), func(order []int) (stuck int) {
		victims, start, stuck = c.findVictimsInOrder(j, queries, order, before)
		return stuck
	})
	if len(victims) == 0 || start >= before || c.view.MissesDeadline(j.pending.Job, queries[0].Target.Partition, start) {
		return nil
	}

	pr := c.preemptor
	end := view.EndOf(start, longest)
	pr.yield(victims, end)
	slots, _ := c.finder.AllAt(queries, start)
	if slots == nil {
		pr.unyield(victims, end)
		return nil
	}
	for _, v := range victims {
		c.addPreemption(v, j)
	}
	pr.markGone(victims, j.id(), &slots[0])
	return slots
}

// findVictimsInOrder finds victims for one component after the other, and the time at which all can
// start. It leaves the profile unchanged. order and stuck are as in fit.TryOrders.
func (c *cycle) findVictimsInOrder(j *candidate, queries []*fit.Query, order []int, before job.Time) (all []*victim, start job.Time, stuck int) {
	pr := c.preemptor
	start = c.now
	var used bitset.Set
	var runs []limits.Run
	for position, i := range order {
		q := queries[i].Excluding(&used)
		record := j.components[i].Job
		var victims []*victim
		s, ok := c.finder.At(q, start) // the victims so far may leave enough
		if !ok {
			set := pr.victimsOf(record, j.claim.strength, q, false).subset(func(v *victim) bool { return !v.suspends })
			victims, s, ok = pr.findVictims(q, set, before)
		}
		if ok && c.limits.tracker != nil {
			runs = append(runs, c.runOf(record, q, &s))
			ok = c.limitsAllowLater(j, runs, max(start, s.Start))
		}
		if !ok {
			return nil, view.Never, position
		}

		pr.yield(victims, s.End)
		c.finder.Reserve(&s)
		setGone(victims, true)
		defer func() {
			setGone(victims, false)
			c.finder.Release(&s)
			pr.unyield(victims, s.End)
		}()
		for k := range s.Nodes {
			used.Add(s.Nodes[k].Candidate)
		}
		all = append(all, victims...)
		start = max(start, s.Start)
	}
	return all, start, 0
}

func setGone(victims []*victim, gone bool) {
	for _, v := range victims {
		cmp.Or(v.original, v).gone = gone
		if v.twin != nil {
			v.twin.gone = gone
		}
	}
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
	set := pr.victimsOf(j.pending.Job, quota.NoClaim, q, true)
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
