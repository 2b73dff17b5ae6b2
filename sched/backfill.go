package sched

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/preempt"
	"muster/sched/profile"
	"muster/sched/view"
)

// maxPreemptingTasks is the number of an array's tasks for which one cycle preempts.
const maxPreemptingTasks = 128

// backfiller gives backfill reservations to the jobs that cannot start, and reports why they wait.
type backfiller struct {
	cycle     *cycle.State
	preemptor *preempt.Preemptor
	plan      *Plan

	depth      reservationDepth
	contended  bitset.Set // partitions in which a job is waiting for resources
	extraSteps int        // used by the leaders of contention groups beyond the budget
}

// backfill reserves resources for a job that cannot start now, or for the next tasks of an array,
// so that no job behind it can delay it. It reports whether it has left the job to planDeferred instead.
func (bf *backfiller) backfill(j *cycle.Candidate) (deferred bool) {
	c := bf.cycle
	inTime := true // the previous task starts by the reclaim deadline
	for ; ; j.PlannedTasks++ {
		n := j.PlannedTasks
		var slots []fit.Slot
		entitled := bf.mayReserve(j, n)
		if entitled && bf.deferBeyondDepth(j) {
			return true
		}
		if entitled && c.Limits.IsPlannedFull(j) && !c.Promises.AwaitsVictims(j) {
			j.MarkLimitFull()
		} else if entitled {
			slots = c.Limits.AddPlanned(j, bf.withinGuarantee(j, bf.findSlots(j)))
		}
		// A job in several partitions preempts only after all of them have been tried.
		if n < maxPreemptingTasks && !j.HasSeveralPartitions() {
			timing := preempt.KeepLater
			if n == 0 || inTime && bf.needsOwnReclaim(j) {
				timing = preempt.SearchLater
			}
			if sooner := bf.preempt(j, slots, timing); sooner != nil {
				slots = sooner
			}
		}
		if slots == nil {
			if entitled && n == 0 && !j.LimitFull && !j.HasSeveralPartitions() {
				bf.reserveAtHorizon(j)
			}
			return false
		}
		bf.reserve(j, slots)
		if !j.AdvanceAfterReservation() {
			return false
		}
		inTime = slots[0].Start <= c.ReclaimDeadline()
	}
}

// needsOwnReclaim reports whether a later task of an array is within its guarantee but not promised a start by the
// reclaim deadline, and the cycle can afford a search for one. Each cycle thus finds starts for some more tasks.
func (bf *backfiller) needsOwnReclaim(j *cycle.Candidate) bool {
	if !j.Entry.Guaranteed || !bf.preemptor.MaySearchLater() {
		return false
	}
	p := j.PromisedTask(0)
	return p == nil || p.Start > bf.cycle.ReclaimDeadline()
}

// mayReserve reports whether the nth pending task of a job is entitled to a backfill reservation.
func (bf *backfiller) mayReserve(j *cycle.Candidate, n int) bool {
	c := bf.cycle
	withinBudget := c.Timetable.Planned < c.Budget.Planned && (j.Promise != nil || !c.IsOutOfSteps())
	if !withinBudget && !bf.leadsGroup(j) && !(n == 0 && c.Promises.AwaitsVictims(j)) {
		return false
	}
	return c.PolicyAllowsReservation(j.Pending, j.Queries[0].Partition.Name)
}

// findSlots returns the earliest slots for a job's next task, or nil. A promise that is still free
// stands unless there is a strictly earlier start, so an unchanged cluster gives an unchanged plan.
func (bf *backfiller) findSlots(j *cycle.Candidate) []fit.Slot {
	c := bf.cycle
	p := j.PromisedTask(0)
	if p == nil {
		return bf.earliest(j, j.Queries, profile.Window{})
	}
	if p.Partition != j.Queries[0].Partition.Name {
		if !c.MayImprove() {
			return nil
		}
		return bf.earliest(j, j.Queries, profile.Window{Before: p.Start})
	}

	slots := c.Promises.Keep(j)
	if slots == nil {
		return bf.earliest(j, j.Queries, profile.Window{})
	}
	if c.MayImprove() && !bf.preemptor.FollowsVictims(slots) {
		if sooner := bf.earliest(j, c.Promises.AvoidClearedNodes(j, j.Queries), profile.Window{Before: slots[0].Start}); sooner != nil {
			return sooner
		}
	}
	return slots
}

// earliest searches for the earliest slots in a window, within the cycle's budget. A job with
// --switches gets the sooner of two starts: within its limit, or on any switches after its wait.
func (bf *backfiller) earliest(j *cycle.Candidate, queries []*fit.Query, w profile.Window) []fit.Slot {
	c := bf.cycle
	w.MaxSteps = bf.stepLimit(j)
	if c.Profile.Exhausted(w) {
		return nil
	}
	defer bf.chargeExtraSteps(c.Profile.Steps)

	slots := c.Finder.EarliestAll(queries, w)
	waitEnd := job.Time(0)
	for i, q := range queries {
		if q.LimitsSwitches() {
			waitEnd = max(waitEnd, view.CeilSecond(cycle.SwitchWaitEnd(j.Components[i].Job)))
		}
	}
	if waitEnd == 0 {
		return slots
	}

	anySwitches := make([]*fit.Query, len(queries))
	for i, q := range queries {
		anySwitches[i] = c.QueryFor(j.Classes[i], q.Target.Reservation, false)
	}
	w.From = max(w.From, waitEnd)
	if slots != nil {
		w.Before = slots[0].Start
	}
	if sooner := c.Finder.EarliestAll(anySwitches, w); sooner != nil {
		return sooner
	}
	return slots
}

// reserve makes slots the backfill reservation of a job's next task.
func (bf *backfiller) reserve(j *cycle.Candidate, slots []fit.Slot) {
	c := bf.cycle
	// A promise that slips because its victims are late remains theirs.
	preempted := bf.preemptor.HasPreemptedFor(j.ID()) || j.HasPreemptedFor(slots[0].Start) || j.HasPreempted() && bf.preemptor.FollowsVictims(slots)
	// A new reservation beyond the budget is not committed: jobs ahead without one may need its place.
	commit := preempted || j.Promise != nil || bf.preemptor.IsLeader(j) || !c.IsBeyondBudget() || !c.Groups.HasLeader(int(j.Classes[0].Index))
	bookings := make([]*cycle.Booking, len(slots))
	for i, q := range j.Queries {
		b := &cycle.Booking{
			Kind:      cycle.BookedPlanned,
			Entry:     j.Entry,
			Job:       &j.Components[i],
			Task:      j.Task,
			Query:     q,
			Slot:      slots[i],
			Kept:      j.IsPromised(i, c.View, &slots[i]),
			Commit:    commit && !j.Pending.Summary.Terminating,
			Preempted: preempted,
			Tentative: j.Tentative,
		}
		if b.Kept {
			keepPromisedShares(q, &b.Slot, j.PromisedTask(i))
		}
		c.Finder.Reserve(&b.Slot)
		c.Finder.ClaimSockets(b.Job.Summary.ID, q, &b.Slot)
		c.Timetable.Add(b)
		bookings[i] = b
	}
	bf.bookGuarantee(j, bookings[0], slots)
	if j.Reserved == nil {
		j.Reserved = bookings
	}
	c.Throttles.Add(j.Pending, 1)
	bf.countTowardDepth(j, bookings[0])
	c.Groups.Add(j.Classes[0], j.Queries[0])
	c.Limits.KeepPlace(j)
}

// keepPromisedShares undoes the growth of default shares in a slot with the promised start and nodes. They would take
// what was freed for a job behind, which would then preempt again.
func keepPromisedShares(q *fit.Query, s *fit.Slot, p *view.Promise) {
	if !q.Need.Share.IsSet() || q.Fingerprint() != p.Fingerprint {
		return
	}
	for i := range s.Nodes {
		a, old := &s.Nodes[i], &p.Nodes[i]
		if a.Tasks == old.Tasks && slices.Equal(a.Devices, old.Devices) && fit.Covers(&a.Resources, &old.Resources, true) {
			a.CPUs, a.Cores, a.MemoryMB = old.CPUs, old.Cores, old.MemoryMB
		}
	}
}

// cancelReservation undoes reserve for a job that has one reservation, and returns its slots.
func (bf *backfiller) cancelReservation(j *cycle.Candidate) []fit.Slot {
	c := bf.cycle
	var slots []fit.Slot
	for _, b := range j.Reserved {
		c.Finder.Release(&b.Slot)
		c.Timetable.Cancel(b)
		if b.Charge != nil {
			c.Guarantees.Ledger.Unbook(b.Charge)
		}
		slots = append(slots, b.Slot)
	}
	if slots != nil {
		c.Throttles.Add(j.Pending, -1)
	}
	j.Reserved = nil
	return slots
}

// reserveFrom reserves resources for a job that may not start before some time. Its promise stands
// if it is free and no earlier than keepFrom.
func (bf *backfiller) reserveFrom(j *cycle.Candidate, from, keepFrom job.Time) {
	c := bf.cycle
	var slots []fit.Slot
	if p := j.PromisedTask(0); p != nil && p.Start > c.Now && p.Start >= keepFrom {
		slots = c.Promises.Keep(j)
	}
	if slots == nil && c.Now < from && from < c.Profile.Horizon() {
		slots = bf.earliest(j, j.Queries, profile.Window{From: from})
	}
	if slots != nil {
		bf.reserve(j, slots)
	}
}

// reserveUnderQuota handles a job that is not eligible. If a quota holds it, it displaces other jobs
// or waits for their end.
func (bf *backfiller) reserveUnderQuota(j *cycle.Candidate) {
	if j.LacksQuota {
		bf.reserveByDisplacing(j)
	}
	if j.LacksQuota && j.Reserved == nil {
		bf.reserveUnderGuarantee(j)
	}
	if j.Reserved != nil {
		return
	}
	if from, ok := bf.cycle.Limits.ReservationStart(j, func() bool { return bf.mayReserve(j, 0) }); ok {
		bf.reserveFrom(j, from, from)
	}
}

// reserveForRequeue keeps the place of a preempted job that is still terminating, so that jobs behind
// it do not take the resources that it will need again.
func (bf *backfiller) reserveForRequeue(j *cycle.Candidate) {
	if j.Entry.Magnetic || len(bf.cycle.CheckRules(j.Pending, j.Classes[0])) > 0 || bf.cycle.PrepareQueries(j) != nil || !bf.mayReserve(j, 0) {
		return
	}
	if slots := bf.earliest(j, j.Queries, profile.Window{From: j.Pending.Info.RequeuedAt}); slots != nil {
		bf.reserve(j, slots)
	} else {
		bf.reserveAtHorizon(j)
	}
	if j.Progress != nil {
		j.Progress.Started = true // one reservation is enough
	}
}

// reserveAfterRefusal handles a job that fits now but may not start.
func (bf *backfiller) reserveAfterRefusal(j *cycle.Candidate, refusal fit.Refusal) {
	if refusal.SocketsUntil == 0 {
		j.LacksQuota = bf.cycle.Limits.Holds(j) || refusal.Reason.Reason == job.ReasonAssocGuaranteeLimit
		bf.reserveUnderQuota(j)
	} else if !j.IsHeterogeneous() && !j.HasSeveralPartitions() && bf.mayReserve(j, 0) {
		bf.reserveFrom(j, refusal.SocketsUntil, bf.cycle.Now)
	}
}

// reserveAtHorizon protects a job that has no foreseeable start, because it waits for jobs without
// a time limit or beyond the grid. Its reservation begins at the horizon and has no end, so jobs
// behind it can use its resources only if they have a time limit. One such reservation per
// contention group suffices.
func (bf *backfiller) reserveAtHorizon(j *cycle.Candidate) {
	c := bf.cycle
	if c.Timetable.HasOpenEndedFor(j.Queries[0]) || c.Profile.Exhausted(profile.Window{MaxSteps: bf.stepLimit(j)}) {
		return
	}
	slots := c.Finder.AllAtHorizon(j.Queries)
	if slots == nil {
		return
	}
	for i, q := range j.Queries {
		b := &cycle.Booking{Kind: cycle.BookedOpenEnded, Entry: j.Entry, Job: &j.Components[i], Task: j.Task, Query: q, Slot: slots[i], Barrier: view.Never}
		// The profile does not count what an advance reservation or a limit on cores leaves. There,
		// as in EASY backfill (Lifka, JSSPP 1995), jobs behind must end before the running ones.
		if q.Target.Reservation != nil || q.LimitsCores() {
			b.Barrier = bf.lastCompetingEnd(q)
		}
		if q.Target.Reservation.ConfinesJobs() {
			b.Slot.Nodes = nil
		} else {
			c.Finder.SpareGPUReserve(q, &b.Slot)
			c.Finder.Reserve(&b.Slot)
		}
		c.Timetable.Add(b)
		if i == 0 {
			bf.bookGuarantee(j, b, slots)
		}
	}
	c.Groups.Add(j.Classes[0], j.Queries[0])
	c.Limits.KeepPlace(j)
}

// lastCompetingEnd returns when the jobs in a query's advance reservation, or else in its
// partition, will have ended. It is Never only if there are no such jobs.
func (bf *backfiller) lastCompetingEnd(q *fit.Query) job.Time {
	r := q.Target.Reservation
	competes := func(a *view.NodeAlloc) bool {
		if r == nil {
			return a.Partition == q.Partition.Name
		}
		return a.Record != nil && a.Record.Alloc.Reservation == r.Name
	}
	var last job.Time
	for _, node := range q.Nodes.List {
		allocs := bf.cycle.View.Nodes[node].Allocs
		for i := range allocs {
			if competes(&allocs[i]) {
				last = max(last, view.AllocEnd(allocs[i].Until, bf.cycle.Now))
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

// extraBudgets is how many times Budget.Steps the leaders of contention groups may use together,
// once the budget is spent.
const extraBudgets = 4

// stepLimit returns the step count up to which a search for a job may run, or 0 for no limit.
func (bf *backfiller) stepLimit(j *cycle.Candidate) int {
	steps := bf.cycle.Budget.Steps
	if steps == 0 || !bf.leadsGroup(j) {
		return steps
	}
	return max(steps, bf.cycle.Profile.Steps) + max(0, extraBudgets*steps-bf.extraSteps)
}

// chargeExtraSteps counts the steps beyond the budget of a search that began at the given count.
func (bf *backfiller) chargeExtraSteps(before int) {
	bf.extraSteps += max(0, bf.cycle.Profile.Steps-max(before, cmp.Or(bf.cycle.Budget.Steps, bf.cycle.Profile.Steps)))
}

// leadsGroup reports whether no job ahead has a reservation for everything that a job may be
// waiting for. Such a job gets a reservation even when the cycle's budget is used up.
func (bf *backfiller) leadsGroup(j *cycle.Candidate) bool {
	return bf.cycle.Budget.Planned > 0 && !bf.cycle.Groups.Covers(j.Classes[0], j.Queries[0])
}

// bookGuarantee counts a reservation, whose first booking is b, against the job's guarantee.
func (bf *backfiller) bookGuarantee(j *cycle.Candidate, b *cycle.Booking, slots []fit.Slot) {
	bf.cycle.Guarantees.BookReservation(j, b, slots)
	if bf.preemptor.WillReclaim(j, b) {
		bf.cycle.Guarantees.ProtectClaim(b)
	}
}

// withinGuarantee returns the planned slots of a job or, if it would be refused there, others.
func (bf *backfiller) withinGuarantee(j *cycle.Candidate, slots []fit.Slot) []fit.Slot {
	c := bf.cycle
	if slots == nil || !c.Guarantees.ApplyTo(j) || c.Guarantees.IsReclaimable(j) || c.Guarantees.Ledger.CheckStart(c.Guarantees.ChargeOf(j, j.Queries, slots)) == nil {
		return slots
	}
	return c.Guarantees.EarliestWithin(j, slots[0].Start, bf.earliest)
}

// reserveUnderGuarantee plans a job that cannot be reclaimed for the time at which it need not borrow.
func (bf *backfiller) reserveUnderGuarantee(j *cycle.Candidate) {
	c := bf.cycle
	if !c.Guarantees.ApplyTo(j) || c.Guarantees.IsReclaimable(j) || j.HasSeveralPartitions() || c.Limits.KeepsPlace(j) || !bf.mayReserve(j, 0) {
		return
	}
	slots := c.Guarantees.EarliestWithin(j, c.Now, bf.earliest)
	if slots != nil && slots[0].Start <= c.Now {
		return // something else holds it
	}
	if sooner := bf.preempt(j, slots, preempt.SearchLater); sooner != nil {
		slots = sooner
	}
	if slots != nil {
		bf.reserve(j, slots)
	} else if c.Guarantees.IsNext(j) {
		bf.reserveAtHorizon(j)
	}
}

// reserveByDisplacing preempts for a job, or for the next tasks of an array, that a quota holds.
func (bf *backfiller) reserveByDisplacing(j *cycle.Candidate) {
	if !bf.cycle.View.MayPreempt() || j.IsHeterogeneous() || j.HasSeveralPartitions() && bf.preemptor.HasPreemptedFor(j.ID()) {
		return
	}
	for range maxPreemptingTasks {
		slots := bf.preemptor.Displace(j)
		if slots == nil {
			return
		}
		bf.reserve(j, slots)
		if !j.AdvanceAfterReservation() {
			return
		}
	}
}

// preempt returns slots that begin sooner than planned because running jobs make way, or nil.
func (bf *backfiller) preempt(j *cycle.Candidate, planned []fit.Slot, timing preempt.Timing) []fit.Slot {
	if !bf.preemptor.MayHelp(j) {
		return nil
	}
	return bf.preemptor.Preempt(j, planned, timing, planned != nil || bf.mayReserve(j, 0))
}
