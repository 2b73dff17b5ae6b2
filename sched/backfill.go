package sched

import (
	"cmp"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/fit"
	"muster/sched/profile"
	"muster/sched/view"
)

const (
	// improvementShare is the fraction of Budget.Steps, as a divisor, during which a cycle looks for
	// earlier starts for jobs whose promises still hold. Such a search costs as much as a new one.
	improvementShare = 16
	// maxPreemptingTasks is the number of an array's tasks for which one cycle preempts.
	maxPreemptingTasks = 128
)

// backfill reserves resources for a job that cannot start now, or for the next tasks of an array,
// so that no job behind it can delay it. It reports whether it has left the job to planDeferred instead.
func (c *cycle) backfill(j *candidate) (deferred bool) {
	inTime := true // the previous task starts by the reclaim deadline
	for ; ; j.plannedTasks++ {
		n := j.plannedTasks
		var slots []fit.Slot
		entitled := c.mayReserve(j, n)
		if entitled && c.deferBeyondDepth(j) {
			return true
		}
		if entitled && c.limits.isPlannedFull(j) && !c.awaitsVictims(j) {
			j.markLimitFull()
		} else if entitled {
			slots = c.withinPlannedLimits(j, c.withinGuarantee(j, c.findSlots(j)))
		}
		// A job in several partitions preempts only after all of them have been tried.
		if n < maxPreemptingTasks && !j.hasSeveralPartitions() {
			timing := keepLater
			if n == 0 || inTime && c.needsOwnReclaim(j) {
				timing = searchLater
			}
			if sooner := c.preempt(j, slots, timing); sooner != nil {
				slots = sooner
			}
		}
		if slots == nil {
			if entitled && n == 0 && !j.limitFull && !j.hasSeveralPartitions() {
				c.reserveAtHorizon(j)
			}
			return false
		}
		c.reserve(j, slots)
		if !c.advanceAfterReservation(j) {
			return false
		}
		inTime = slots[0].Start <= c.reclaimDeadline()
	}
}

// needsOwnReclaim reports whether a later task of an array is within its guarantee but not promised a start by the
// reclaim deadline, and the cycle can afford a search for one. Each cycle thus finds starts for some more tasks.
func (c *cycle) needsOwnReclaim(j *candidate) bool {
	if !j.entry.Guaranteed || c.preemptor.laterSearches >= maxLaterSearches {
		return false
	}
	p := j.promisedTask(0)
	return p == nil || p.Start > c.reclaimDeadline()
}

// advanceAfterReservation moves on from a task that has got a reservation, and reports whether the
// entry has another. A job in several partitions gets only one reservation.
func (c *cycle) advanceAfterReservation(j *candidate) bool {
	if j.hasSeveralPartitions() {
		return false
	}
	if j.hasLaterTasks() {
		j.progress.lastTask = j.task
		j.progress.reservedTasks++
	}
	return j.advance() && j.tasks > 0
}

// mayReserve reports whether the nth pending task of a job is entitled to a backfill reservation.
func (c *cycle) mayReserve(j *candidate, n int) bool {
	withinBudget := c.timetable.planned < c.budget.Planned && (j.promise != nil || !c.isOutOfSteps())
	if !withinBudget && !c.leadsGroup(j) && !(n == 0 && c.awaitsVictims(j)) {
		return false
	}
	return c.policyAllowsReservation(j.pending, j.queries[0].Partition.Name)
}

// policyAllowsReservation applies the NoReserve flag and the MinPrioThreshold of sacctmgr(1).
func (c *cycle) policyAllowsReservation(p *view.PendingJob, partition string) bool {
	if qos := c.view.QOS(p.Job.QOS); qos != nil && qos.Flags.Has(accounting.NoReserve) {
		return false
	}
	return c.limits.tracker == nil || c.limits.tracker.MayReserve(p.Info.Subject, p.Summary.Priority, partition)
}

func (c *cycle) isBeyondBudget() bool {
	return c.timetable.planned >= c.budget.Planned || c.isOutOfSteps()
}

func (c *cycle) isOutOfSteps() bool {
	return c.budget.Steps > 0 && c.profile.Steps >= c.budget.Steps
}

func (c *cycle) mayImprove() bool {
	return c.budget.Steps == 0 || c.profile.Steps < c.budget.Steps/improvementShare
}

// findSlots returns the earliest slots for a job's next task, or nil. A promise that is still free
// stands unless there is a strictly earlier start, so an unchanged cluster gives an unchanged plan.
func (c *cycle) findSlots(j *candidate) []fit.Slot {
	p := j.promisedTask(0)
	if p == nil {
		return c.earliest(j, j.queries, profile.Window{})
	}
	if p.Partition != j.queries[0].Partition.Name {
		if !c.mayImprove() {
			return nil
		}
		return c.earliest(j, j.queries, profile.Window{Before: p.Start})
	}

	slots := c.keepPromise(j)
	if slots == nil {
		return c.earliest(j, j.queries, profile.Window{})
	}
	if c.mayImprove() && !c.followsVictims(slots) {
		if sooner := c.earliest(j, c.avoidClearedNodes(j, j.queries), profile.Window{Before: slots[0].Start}); sooner != nil {
			return sooner
		}
	}
	return slots
}

// earliest searches for the earliest slots in a window, within the cycle's budget. A job with
// --switches gets the sooner of two starts: within its limit, or on any switches after its wait.
func (c *cycle) earliest(j *candidate, queries []*fit.Query, w profile.Window) []fit.Slot {
	w.MaxSteps = c.stepLimit(j)
	if c.profile.Exhausted(w) {
		return nil
	}
	defer c.chargeExtraSteps(c.profile.Steps)

	slots := c.finder.EarliestAll(queries, w)
	waitEnd := job.Time(0)
	for i, q := range queries {
		if q.LimitsSwitches() {
			waitEnd = max(waitEnd, view.CeilSecond(switchWaitEnd(j.components[i].Job)))
		}
	}
	if waitEnd == 0 {
		return slots
	}

	anySwitches := make([]*fit.Query, len(queries))
	for i, q := range queries {
		anySwitches[i] = c.queryFor(j.classes[i], q.Target.Reservation, false)
	}
	w.From = max(w.From, waitEnd)
	if slots != nil {
		w.Before = slots[0].Start
	}
	if sooner := c.finder.EarliestAll(anySwitches, w); sooner != nil {
		return sooner
	}
	return slots
}

// reserve makes slots the backfill reservation of a job's next task.
func (c *cycle) reserve(j *candidate, slots []fit.Slot) {
	// A promise that slips because its victims are late remains theirs.
	preempted := c.preemptor.hasPreemptedFor(j.id()) || j.hasPreemptedFor(slots[0].Start) || j.hasPreempted() && c.followsVictims(slots)
	// A new reservation beyond the budget is not committed: jobs ahead without one may need its place.
	commit := preempted || j.promise != nil || c.guarantees.isLeader(j) || !c.isBeyondBudget() || !c.groups.hasLeader(int(j.classes[0].index))
	bookings := make([]*booking, len(slots))
	for i, q := range j.queries {
		b := &booking{
			kind:      bookedPlanned,
			entry:     j.entry,
			job:       &j.components[i],
			task:      j.task,
			query:     q,
			slot:      slots[i],
			kept:      j.isPromised(i, c.view, &slots[i]),
			commit:    commit && !j.pending.Summary.Terminating,
			preempted: preempted,
			tentative: j.tentative,
		}
		c.finder.Reserve(&b.slot)
		c.finder.ClaimSockets(b.job.Summary.ID, q, &b.slot)
		c.timetable.add(b)
		bookings[i] = b
	}
	c.bookGuarantee(j, bookings[0], slots)
	if j.reserved == nil {
		j.reserved = bookings
	}
	c.throttles.add(j.pending, 1)
	c.countTowardDepth(j, bookings[0])
	c.groups.add(j.classes[0], j.queries[0])
	c.limits.noteWaiting(j.entry, waitsForNodes, nil)
}

// cancelReservation undoes reserve for a job that has one reservation, and returns its slots.
func (c *cycle) cancelReservation(j *candidate) []fit.Slot {
	var slots []fit.Slot
	for _, b := range j.reserved {
		c.finder.Release(&b.slot)
		c.timetable.cancel(b)
		if b.charge != nil {
			c.guarantees.ledger.Unbook(b.charge)
		}
		slots = append(slots, b.slot)
	}
	if slots != nil {
		c.throttles.add(j.pending, -1)
	}
	j.reserved = nil
	return slots
}

// reserveFrom reserves resources for a job that may not start before some time. Its promise stands
// if it is free and no earlier than keepFrom.
func (c *cycle) reserveFrom(j *candidate, from, keepFrom job.Time) {
	var slots []fit.Slot
	if p := j.promisedTask(0); p != nil && p.Start > c.now && p.Start >= keepFrom {
		slots = c.keepPromise(j)
	}
	if slots == nil && c.now < from && from < c.profile.Horizon() {
		slots = c.earliest(j, j.queries, profile.Window{From: from})
	}
	if slots != nil {
		c.reserve(j, slots)
	}
}

// reserveUnderQuota handles a job that is not eligible. If a quota holds it, it displaces other jobs
// or waits for their end.
func (c *cycle) reserveUnderQuota(j *candidate) {
	if j.lacksQuota {
		c.reserveByDisplacing(j)
	}
	if j.lacksQuota && j.reserved == nil {
		c.reserveUnderGuarantee(j)
	}
	if j.reserved == nil {
		c.reserveUnderLimit(j)
	}
}

// reserveForRequeue keeps the place of a preempted job that is still terminating, so that jobs behind
// it do not take the resources that it will need again.
func (c *cycle) reserveForRequeue(j *candidate) {
	if j.entry.Magnetic || len(c.checkRules(j.pending, j.classes[0])) > 0 || c.prepareQueries(j) != nil || !c.mayReserve(j, 0) {
		return
	}
	if slots := c.earliest(j, j.queries, profile.Window{From: j.pending.Info.RequeuedAt}); slots != nil {
		c.reserve(j, slots)
	} else {
		c.reserveAtHorizon(j)
	}
	if j.progress != nil {
		j.progress.started = true // one reservation is enough
	}
}

// reserveAfterRefusal handles a job that fits now but may not start.
func (c *cycle) reserveAfterRefusal(j *candidate, refusal fit.Refusal) {
	if refusal.SocketsUntil == 0 {
		waiter := c.limits.waiterOf(j.entry)
		j.lacksQuota = waiter != nil && waiter.cause == waitsForLimit || refusal.Reason.Reason == job.ReasonAssocGuaranteeLimit
		c.reserveUnderQuota(j)
	} else if !j.isHeterogeneous() && !j.hasSeveralPartitions() && c.mayReserve(j, 0) {
		c.reserveFrom(j, refusal.SocketsUntil, c.now)
	}
}

// reserveAtHorizon protects a job that has no foreseeable start, because it waits for jobs without
// a time limit or beyond the grid. Its reservation begins at the horizon and has no end, so jobs
// behind it can use its resources only if they have a time limit. One such reservation per
// contention group suffices.
func (c *cycle) reserveAtHorizon(j *candidate) {
	if c.timetable.hasOpenEndedFor(j.queries[0]) || c.profile.Exhausted(profile.Window{MaxSteps: c.stepLimit(j)}) {
		return
	}
	slots := c.finder.AllAtHorizon(j.queries)
	if slots == nil {
		return
	}
	for i, q := range j.queries {
		b := &booking{kind: bookedOpenEnded, entry: j.entry, job: &j.components[i], task: j.task, query: q, slot: slots[i], barrier: view.Never}
		// The profile does not count what an advance reservation or a limit on cores leaves. There,
		// as in EASY backfill (Lifka, JSSPP 1995), jobs behind must end before the running ones.
		if q.Target.Reservation != nil || q.LimitsCores() {
			b.barrier = c.lastCompetingEnd(q)
		}
		if q.Target.Reservation.ConfinesJobs() {
			b.slot.Nodes = nil
		} else {
			c.finder.Reserve(&b.slot)
		}
		c.timetable.add(b)
		if i == 0 {
			c.bookGuarantee(j, b, slots)
		}
	}
	c.groups.add(j.classes[0], j.queries[0])
	c.limits.noteWaiting(j.entry, waitsForNodes, nil)
}

// lastCompetingEnd returns when the jobs in a query's advance reservation, or else in its
// partition, will have ended. It is Never only if there are no such jobs.
func (c *cycle) lastCompetingEnd(q *fit.Query) job.Time {
	r := q.Target.Reservation
	competes := func(a *view.NodeAlloc) bool {
		if r == nil {
			return a.Partition == q.Partition.Name
		}
		return a.Record != nil && a.Record.Alloc.Reservation == r.Name
	}
	var last job.Time
	for _, node := range q.Nodes.List {
		allocs := c.view.Nodes[node].Allocs
		for i := range allocs {
			if competes(&allocs[i]) {
				last = max(last, view.AllocEnd(allocs[i].Until, c.now))
			}
		}
	}
	switch {
	case last == 0:
		return view.Never
	case r != nil && r.End != 0:
		return min(last, r.End-view.Second)
	}
	return min(last, view.Never-1)
}

// jobProgress combines the evaluations of a job that has several entries.
type jobProgress struct {
	partitions    int  // number of partitions that the job names
	evaluated     int  // partitions evaluated so far
	started       bool // nothing of the job remains pending
	startedTasks  int
	reservedTasks int    // by entries that stand for part of an array
	lastTask      uint32 // the last array index that either counts

	reasons   []job.PendingReason // from all partitions, those of best first
	eligible  []*candidate        // partitions in which only resources are lacking
	best      *candidate          // the partition with the earliest reservation; may be nil
	withdrawn []fit.Slot          // the reservation of best, while another partition is evaluated
	bestSince int                 // number of bookings in the timetable when best got its reservation
}

// tasksDone returns how many tasks have started or have a reservation. p may be nil.
func (p *jobProgress) tasksDone() int {
	if p == nil {
		return 0
	}
	return p.startedTasks + p.reservedTasks
}

func (c *cycle) progressOf(j *candidate) *jobProgress {
	p := c.progress[j.entry.Index]
	if p == nil {
		p = &jobProgress{partitions: 1 + len(c.classOf(j.pending).others)}
		c.progress[j.entry.Index] = p
	}
	return p
}

// withdrawOtherPartition releases the reservation that a job has in an earlier partition, which
// may share nodes with this one. mergePartition restores it if it remains the better choice.
func (c *cycle) withdrawOtherPartition(j *candidate) {
	if p := j.progress; p != nil && p.best != nil {
		p.withdrawn = c.cancelReservation(p.best)
	}
}

// unbookOwnReservation takes a job's reservation in an earlier partition off its guarantee, where it would leave no
// room for the job itself, and returns a function that undoes that. p may be nil.
func (c *cycle) unbookOwnReservation(p *jobProgress) (undo func()) {
	if p == nil || p.best == nil || p.best.reserved == nil || p.best.reserved[0].charge == nil {
		return func() {}
	}
	return c.guarantees.ledger.Unbook(p.best.reserved[0].charge)
}

// mergePartition adds the outcome in one partition to a job's progress. Only the earliest
// reservation remains.
func (c *cycle) mergePartition(j *candidate, reasons []job.PendingReason) {
	p := j.progress
	p.evaluated++
	previous := p.withdrawn
	improves := j.reserved != nil && (previous == nil || j.reserved[0].slot.Start < previous[0].Start)
	if improves && previous != nil && c.hasDisplacedInto(p, &previous[0], j.reserved[0]) {
		improves = false
	}
	if improves {
		p.withdrawn = nil
		p.best = j
		p.bestSince = len(c.timetable.all)
		p.reasons = concat(reasons, p.reasons)
		return
	}
	p.reasons = concat(p.reasons, reasons)
	c.restoreOtherPartition(j)
}

// restoreOtherPartition undoes withdrawOtherPartition, at the cost of any reservation in this partition.
func (c *cycle) restoreOtherPartition(j *candidate) {
	p := j.progress
	if p == nil || p.withdrawn == nil {
		return
	}
	previous := p.withdrawn
	p.withdrawn = nil
	c.cancelReservation(j)
	// Tasks that started in this partition may have used up the throttle or taken the resources.
	if j.tasks > 0 && c.finder.FirstBlocked(p.best.queries, previous) < 0 {
		p.best.task = j.task
		c.reserve(p.best, previous)
	} else {
		p.best = nil
	}
}

// hasDisplacedInto reports whether the earlier reservation of a job in another partition may be possible
// only because its current reservation has pushed back a job that is queued between the two partitions.
// If the job moved, the next cycle would move that job forward again and postpone the new promise.
func (c *cycle) hasDisplacedInto(p *jobProgress, current *fit.Slot, earlier *booking) bool {
	gap := current.Start - earlier.slot.End
	return slices.ContainsFunc(c.timetable.all[p.bestSince:], func(b *booking) bool {
		if b.kind != bookedPlanned || b.job == earlier.job || b.slot.End <= current.Start {
			return false
		}
		spansBoth := b.slot.End-b.slot.Start > gap
		return spansBoth && mayUseNodesOf(b.query, current) && mayUseNodesOf(b.query, &earlier.slot)
	})
}

// mayUseNodesOf reports whether a query allows any node of a slot.
func mayUseNodesOf(q *fit.Query, s *fit.Slot) bool {
	return slices.ContainsFunc(s.Nodes, func(a placement.Assignment) bool { return q.Nodes.Mask.Has(a.Candidate) })
}

// finishPartitions runs after a job's last partition. The job preempts in the first partition where
// that helps, so no job is preempted for one that has room elsewhere.
func (c *cycle) finishPartitions(p *jobProgress, task uint32) {
	rebook := c.unbookOwnReservation(p)
	p.eligible = slices.DeleteFunc(p.eligible, func(j *candidate) bool { return !c.mayGainByPreemption(j) && p.best != nil })
	rebook()
	if len(p.eligible) == 0 {
		return
	}
	var slots []fit.Slot
	if p.best != nil {
		slots = c.cancelReservation(p.best)
	}
	if j, sooner := c.preemptInAny(p.eligible, task, slots); sooner != nil {
		p.best = j
		slots = sooner
	}
	if slots != nil {
		c.reserve(p.best, slots)
	} else if c.mayReserve(p.eligible[0], 0) {
		c.reserveAtHorizon(p.eligible[0])
	}
}

// preemptInAny preempts in the first partition in which that gives a sooner start than planned. A
// partition in which the job can preempt now comes before one in which it has to wait.
func (c *cycle) preemptInAny(partitions []*candidate, task uint32, planned []fit.Slot) (*candidate, []fit.Slot) {
	for _, timing := range []preemptTiming{onlyNow, searchLater} {
		for _, j := range partitions {
			j.task = task
			if sooner := c.preempt(j, planned, timing); sooner != nil {
				return j, sooner
			}
		}
	}
	return nil, nil
}

// extraBudgets is how many times Budget.Steps the leaders of contention groups may use together,
// once the budget is spent.
const extraBudgets = 4

// stepLimit returns the step count up to which a search for a job may run, or 0 for no limit.
func (c *cycle) stepLimit(j *candidate) int {
	steps := c.budget.Steps
	if steps == 0 || !c.leadsGroup(j) {
		return steps
	}
	return max(steps, c.profile.Steps) + max(0, extraBudgets*steps-c.groups.extraSteps)
}

// chargeExtraSteps counts the steps beyond the budget of a search that began at the given count.
func (c *cycle) chargeExtraSteps(before int) {
	c.groups.extraSteps += max(0, c.profile.Steps-max(before, cmp.Or(c.budget.Steps, c.profile.Steps)))
}

// leadsGroup reports whether no job ahead has a reservation for everything that a job may be
// waiting for. Such a job gets a reservation even when the cycle's budget is used up.
func (c *cycle) leadsGroup(j *candidate) bool {
	return c.budget.Planned > 0 && !c.groups.covers(j.classes[0], j.queries[0])
}
