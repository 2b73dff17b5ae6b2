package sched

import (
	"slices"

	"muster/job"
	"muster/sched/fit"
	"muster/sched/quota"
	"muster/sched/view"
)

// This file has what cycle.findEviction tries besides plain preemption and reclaim. Moving jobs is in
// consolidate.go.

const (
	// maxFailedResorts is the number of an account's classes for which a cycle tries the last resorts in vain.
	maxFailedResorts = 16
	// maxResortWork limits the last resorts of a cycle, in running jobs examined. Beyond it, each account may
	// still fail once, for an urgent job.
	maxResortWork = 20_000
)

// A job within its guarantee keeps its reservation against other owners too once it has waited this long and
// its planned start, if it has one, has been postponed this often.
const (
	starvingWait   = 24 * 60 * view.Minute
	starvingDelays = 3
)

// overtakeBlockedOwners searches again without the reservations of other accounts' jobs that cannot start in
// time although they have a claim. Otherwise one pending job that wants a GPU of every node would void all
// guarantees. The overtaken jobs are planned anew in the next cycle, in which this one is due and goes first.
func (c *cycle) overtakeBlockedOwners(j *candidate, timing preemptTiming) *eviction {
	deadline := c.reclaimDeadline()
	blocked := slices.DeleteFunc(slices.Clone(c.timetable.all), func(b *booking) bool {
		isStarving := c.now-b.job.Summary.QueuedSince >= starvingWait && (len(b.job.Job.Delays) >= starvingDelays || b.kind == bookedOpenEnded)
		return !b.isDistant(deadline) || !b.entry.Guaranteed || b.job.Job.Account == j.account() || isStarving
	})
	return c.overtake(j, timing, blocked)
}

// overtakeFormerOwners is like overtakeBlockedOwners for the jobs that have preempted by right of a guarantee which
// other jobs of their account have used since. They will start as borrowers, and could be reclaimed only after their
// minimum run time. Those that lose a node also lose their place among the owners. That may waste their victims,
// so it is the last resort of all.
func (c *cycle) overtakeFormerOwners(j *candidate, timing preemptTiming) *eviction {
	deadline := c.reclaimDeadline()
	var former []*booking
	isFormer := map[int32]bool{} // by index in View.Pending; a job's first booking decides
	for _, b := range c.timetable.preempting {
		if b.kind == bookedCanceled {
			continue
		}
		if _, known := isFormer[b.entry.Index]; !known {
			isFormer[b.entry.Index] = b.claim.from > max(deadline, b.slot.Start) && b.job.Job.Account != j.account()
		}
		if isFormer[b.entry.Index] {
			former = append(former, b)
		}
	}
	e := c.overtake(j, timing, former)
	if e == nil {
		return nil
	}
	isOvertaken := map[int32]bool{}
	for _, b := range former {
		if slices.ContainsFunc(e.slots, func(s fit.Slot) bool { return s.NodeSet().Overlaps(b.slot.NodeSet()) }) {
			isOvertaken[b.entry.Index] = true
		}
	}
	for _, b := range former {
		if isOvertaken[b.entry.Index] {
			b.preempted, b.turn = false, 0
		}
	}
	return e
}

// overtake returns an eviction that starts a job by the reclaim deadline if some reservations are disregarded, or nil.
func (c *cycle) overtake(j *candidate, timing preemptTiming, reservations []*booking) *eviction {
	if len(reservations) == 0 || !j.entry.Guaranteed {
		return nil
	}
	defer c.releaseBookings(reservations)()
	if slots := c.freeSlotsInTime(j); slots != nil {
		return &eviction{slots: slots}
	}
	s := c.newEvictionSearch(j, j.claim, timing, c.reclaimDeadline()+1)
	for i, set := range s.sets {
		s.sets[i] = set.clone() // its failures no longer hold
	}
	if e := s.find(); e != nil {
		return e
	}
	return s.withMoves().find()
}

// freeSlotsInTime returns slots in which a job has its claim and needs no victims of its own, either at once or at the
// reclaim deadline, or nil. It does not use the grid.
func (c *cycle) freeSlotsInTime(j *candidate) []fit.Slot {
	return c.steer(j, j.queries, c.guarantees.hasStrength(j.claim.Strength), func(queries []*fit.Query) []fit.Slot {
		queries = slices.Clone(queries)
		for i, q := range queries {
			queries[i] = q.WithoutGrid()
		}
		slots, _ := c.finder.AllAt(queries, view.CeilSecond(c.now+1))
		if slots == nil {
			slots, _ = c.finder.AllAt(queries, c.reclaimDeadline())
		}
		return slots
	})
}

// unrounded returns an eviction without victims for an owner that is planned for the given time, and late only
// because the grid has rounded that up to a minute, or nil. The job would otherwise be promised the later start, and
// not reclaim in time if the victims of another job are spared.
func (c *cycle) unrounded(j *candidate, planned job.Time) *eviction {
	late := planned - c.reclaimDeadline()
	if j.claim.from > c.now || late <= 0 || late >= view.Minute {
		return nil
	}
	slots := c.freeSlotsInTime(j)
	if slots == nil || !c.limitsAllowSlots(j, j.queries, slots) {
		return nil
	}
	return &eviction{slots: slots}
}

// spareVictims returns e without the victims that would go only to keep room for distant reservations. An
// imminent start goes ahead of those in the next cycle, so such victims would restart at once. The jobs with the
// reservations can reclaim from them when their own time comes.
func (c *cycle) spareVictims(j *candidate, e *eviction) *eviction {
	if j.claim.Strength < quota.FullClaim || j.claim.from > c.now || len(e.victims) == 0 || len(e.slots) > 1 {
		return e
	}
	deadline := c.reclaimDeadline()
	nodes := e.slots[0].NodeSet()
	if idle, ok := c.finder.AtWithLimit(j.queries[0], c.now, minHole); ok {
		idle.AllNodes(nodes.Add)
	}
	distant := slices.DeleteFunc(slices.Clone(c.timetable.all), func(b *booking) bool {
		return b.entry.Index == j.entry.Index || !b.isDistant(deadline) || !b.slot.NodeSet().Overlaps(nodes)
	})
	if len(distant) == 0 {
		return e
	}
	defer c.releaseBookings(distant)()
	q := j.queries[0].OnNodes(nodes.Has)
	fits := func(victims []*victim) (fit.Slot, bool) {
		defer c.preemptor.release(victims)()
		return c.finder.At(q, e.start())
	}
	needed := (&setSearch{fits: fits, trials: maxPruned}).prune(e.victims)
	s, ok := fits(needed)
	if !ok || len(needed) == len(e.victims) || !c.guarantees.hasStrength(quota.FullClaim)(c.chargeOf(j, j.queries, []fit.Slot{s})) {
		return e
	}
	c.alarm.set(c.now + view.Second)
	if len(needed) == 0 {
		if sooner, ok := c.finder.At(q, view.CeilSecond(c.now+1)); ok && len(sooner.Nodes) == len(s.Nodes) {
			s = sooner
		}
	}
	return &eviction{slots: []fit.Slot{s}, victims: needed, isLater: e.isLater}
}

// isDistant reports whether a booking is a reservation that imminent starts go ahead of.
func (b *booking) isDistant(deadline job.Time) bool {
	return b.kind != bookedCanceled && !b.preempted && b.slot.Start > deadline
}

// hasLastResort reports whether a job may try to move jobs or to rebalance. j.claim must be set.
func (c *cycle) hasLastResort(j *candidate) bool {
	if (j.claim.Strength < quota.FullClaim || j.claim.displaces) && !c.mayRebalance(j) {
		return false
	}
	t := c.guarantees.teamOf(j)
	hasBudget := len(t.failedResorts) < maxFailedResorts && c.guarantees.resortWork < maxResortWork
	return hasBudget && !slices.Contains(t.failedResorts, j.classes[0]) || !t.hasFailedUrgently && c.isUrgent(j)
}

// isUrgent reports whether a job has a claim now, and is not known to be blocked in spite of it.
func (c *cycle) isUrgent(j *candidate) bool {
	deadline := c.reclaimDeadline()
	if !j.claim.exists() || j.claim.from > c.now {
		return false
	}
	if j.promise == nil {
		return c.now-j.pending.Summary.ReadyAt <= deadline-c.now
	}
	return j.promise.old.Start <= deadline || j.promise.old.Cover != view.CoveredNow
}

// mayRebalance reports whether a job would borrow, and may take from accounts that have borrowed more.
func (c *cycle) mayRebalance(j *candidate) bool {
	if c.view.Policy.Preempt.RebalanceMinRunTime == 0 || j.claim.exists() && j.claim.from <= c.now {
		return false
	}
	return c.isSubjectToGuarantees(j) && c.isReclaimable(j) && c.guarantees.ledger.Share(c.minimumUse(j)) > 0
}

// fitsBriefly reports whether a job lacks no resources now, but only its turn.
func (c *cycle) fitsBriefly(j *candidate) bool {
	return !slices.ContainsFunc(j.queries, func(q *fit.Query) bool {
		_, fits := c.finder.AtWithLimit(q, c.now, minHole)
		return !fits
	})
}

func (c *cycle) newRebalanceSearch(j *candidate, before job.Time) *evictionSearch {
	c.guarantees.resortWork += len(c.preemptor.allVictims())
	var cl claim
	settled := max(c.now, c.preemptor.lastDeparture()+view.Overrun) // when all that have preempted are to run
	if charge := c.expectedCharge(j, settled, anyCharge); charge != nil {
		cl.Claim = c.guarantees.ledger.ClaimToSurplus(charge)
	}
	return c.newEvictionSearch(j, cl, onlyNow, before)
}
