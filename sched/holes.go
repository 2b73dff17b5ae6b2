package sched

import (
	"slices"

	"muster/accounting"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/fit"
	"muster/sched/profile"
	"muster/sched/quota"
	"muster/sched/view"
)

// A job that is too long for the hole before a backfill reservation may start there all the same if
// the holder of the reservation can preempt it in time. Later cycles keep the holder's planned start
// by earmarking the job (eviction.go).

const (
	// minHole is the shortest run for which a job is started in a hole. Slurm tests the jobs of a
	// NoReserve QOS with the same time.
	minHole job.Minutes = 1
	// maxHoleFailures is the number of kinds of jobs for which a cycle searches the holes in vain.
	maxHoleFailures = 64
	// maxFillerKinds is the number of kinds of jobs that a cycle compares with all reservations in vain.
	maxFillerKinds = 256
)

// holeSearch remembers the failed searches of a cycle.
type holeSearch struct {
	tooLarge fit.Failures // for the resources that are free now, even briefly
	failed   map[refusalKey]bool

	comparesPriorities bool // some preemption rule does
	// unpreemptible holds the number of leading bookings among which such jobs have no preemptor.
	unpreemptible map[fillerKind]int
}

// fillerKind holds what decides which jobs may preempt a job in a hole.
type fillerKind struct {
	qos       string
	partition int16
	account   string // only if the cluster has guarantees
	share     uint64 // likewise; see quota.Ledger.Share
	priority  uint32 // only if preemption compares priorities
}

func (c *cycle) fillerKindOf(j *candidate) fillerKind {
	subject := j.pending.Info.Subject
	kind := fillerKind{qos: subject.QOS, partition: j.entry.Partition}
	if c.isSubjectToGuarantees(j) {
		kind.account = subject.Account
		kind.share = c.guarantees.ledger.Share(c.minimumUse(j))
	}
	if c.holes.comparesPriorities {
		kind.priority = j.pending.Summary.Priority
	}
	return kind
}

func newHoleSearch(v *view.View) holeSearch {
	return holeSearch{failed: map[refusalKey]bool{}, unpreemptible: map[fillerKind]int{}, comparesPriorities: v.ComparesPriorities()}
}

// fillHoles starts a job, or tasks of an array, in holes. It reports whether the entry is done.
func (c *cycle) fillHoles(j *candidate) (done bool) {
	if !c.view.MayPreempt() || len(c.timetable.all) == 0 || j.isHeterogeneous() || j.hasPreempted() || j.queries[0].Target.Reservation != nil {
		return false
	}
	for c.fillHole(j) {
		if !c.advanceAfterStart(j) {
			return true
		}
		if j.tasks == 0 || c.hasAllStarts() {
			c.leavePending(j, []job.PendingReason{c.laterTasksReason(j)})
			return true
		}
	}
	return false
}

// fillHole starts a job, or the next task of an array, in a hole, and reports whether it did.
func (c *cycle) fillHole(j *candidate) bool {
	h := &c.holes
	q := j.queries[0]
	if len(h.failed) >= maxHoleFailures || h.tooLarge.Has(q) {
		return false
	}
	kind := c.fillerKindOf(j)
	checked, known := h.unpreemptible[kind]
	if checked == len(c.timetable.all) || !known && len(h.unpreemptible) >= maxFillerKinds {
		return false
	}
	key := refusalKey{subject: *j.pending.Info.Subject, query: q}
	if h.failed[key] {
		return false
	}
	brief, ok := c.finder.AtWithLimit(q, c.now, minHole)
	if !ok {
		h.tooLarge.Add(q)
		return false
	}
	filler := c.preemptor.asVictim(j.pending.Job, q.Target.Partition)
	if !c.acceptsPreemption(j, filler) {
		return false
	}
	holders := c.preemptingHolders(j, filler, brief, c.timetable.all[checked:])
	if holders == nil {
		h.unpreemptible[kind] = len(c.timetable.all)
		return false
	}

	restore := c.releaseBookings(holders)
	s, ok := c.finder.At(q, c.now)
	restore()
	// A job that can start for good before it would be preempted loses nothing by waiting.
	ok = ok && !c.mayStartBefore(j, firstConflict(holders, &s)) && !c.endangersOthers(holders, &s)
	ok = ok && len(c.preemptingHolders(j, filler, s, holders)) == len(holders) // its charge depends on its nodes
	if ok {
		restore := c.releaseBookings(holders)
		ok = !c.start(j, j.queries, []fit.Slot{s}).Reason.IsSet()
		restore()
	}
	if !ok {
		h.failed[key] = true
		return false
	}
	for _, b := range holders {
		if b.claim.exists() && firstConflict([]*booking{b}, &s) < s.End && !slices.Contains(c.guarantees.reclaiming, b) {
			c.guarantees.reclaiming = append(c.guarantees.reclaiming, b)
		}
	}
	return true
}

// acceptsPreemption reports whether a job may be started only to be preempted. It must return to the
// queue then, unless its QOS is meant for scavenging.
func (c *cycle) acceptsPreemption(j *candidate, filler *victim) bool {
	qos := c.view.QOS(j.pending.Job.QOS)
	return !filler.noRequeue && (filler.wantsRequeue || filler.twin != nil) || qos != nil && qos.Flags.Has(accounting.NoReserve)
}

// preemptingHolders returns the reservations among bookings whose jobs could preempt filler, which
// stands for j on the nodes of s, without starting late.
func (c *cycle) preemptingHolders(j *candidate, filler *victim, s fit.Slot, bookings []*booking) []*booking {
	var charge *quota.Job
	if c.isSubjectToGuarantees(j) {
		charge = c.chargeOf(j, j.queries, []fit.Slot{s})
	}
	// The job may be a borrower now, but covered once other jobs of its account have ended.
	borrowsAt := func(b *booking, cl quota.Claim) bool { return c.guarantees.ledger.MayTake(cl, b.slot.Start, charge) }
	var holders []*booking
	for _, b := range bookings {
		isReservation := b.kind == bookedPlanned || b.kind == bookedOpenEnded
		if !isReservation || !b.claim.exists() && !c.view.Preempts() || !b.mayPreemptLater() {
			continue
		}
		isInTime := func(v *victim) bool {
			return v != nil && max(v.earliestEnd(c.now), v.endIfPreemptedAt(view.EndOf(c.now, minHole))) <= b.slot.Start
		}
		isOwn := b.job.Info.Subject.Account == j.account()
		var preempts bool
		if c.policyPreempts(b, filler) && (charge == nil || isOwn || borrowsAt(b, quota.Claim{})) {
			preempts = isInTime(filler)
		} else {
			preempts = charge != nil && !isOwn && b.claim.exists() && isInTime(filler.twin) && borrowsAt(b, b.claim.Claim)
		}
		// A padded reservation changes its size with the jobs beside it, so it has no definite hole.
		if preempts && !c.finder.IsPadded(b.query, &b.slot) {
			holders = append(holders, b)
		}
	}
	return holders
}

// policyPreempts reports whether the cluster's policy lets the job of a reservation terminate filler.
func (c *cycle) policyPreempts(b *booking, filler *victim) bool {
	if !c.view.Preempts() || filler.suspends {
		return false
	}
	key := c.preemptor.keyOf(b.job.Job, b.query)
	key.priority = c.preemptor.priorityFor(b.job.Job)
	return c.preemptor.mayPreempt(&key, filler)
}

// mayPreemptLater reports whether later cycles keep a reservation by preemption.
func (b *booking) mayPreemptLater() bool {
	isPromised := b.commit || b.kind == bookedOpenEnded
	return isPromised && b.job.Job.Het.Leader == 0 && b.query.Target.Reservation == nil && !b.job.Summary.Terminating
}

// releaseBookings frees the resources of reservations, and returns a function that takes them again.
func (c *cycle) releaseBookings(bookings []*booking) (restore func()) {
	for _, b := range bookings {
		c.finder.Release(&b.slot)
	}
	return func() {
		for _, b := range bookings {
			c.finder.Reserve(&b.slot)
		}
	}
}

// firstConflict returns the earliest start of the bookings that share a node with a slot.
func firstConflict(bookings []*booking, s *fit.Slot) job.Time {
	var nodes bitset.Set
	s.AllNodes(nodes.Add)
	first := view.Never
	for _, b := range bookings {
		if slices.ContainsFunc(b.slot.Nodes, func(a placement.Assignment) bool { return nodes.Has(a.Candidate) }) {
			first = min(first, b.slot.Start)
		}
	}
	return first
}

// endangersOthers reports whether a slot in a hole could delay a reservation whose job cannot preempt
// it. That reservation has room beside the slot only while the holders are released: in the next
// cycle a holder ahead of it may take that room instead of preempting.
func (c *cycle) endangersOthers(holders []*booking, s *fit.Slot) bool {
	conflict := firstConflict(holders, s)
	var others []*booking
	behindHolder := false
	for _, b := range c.timetable.all {
		if slices.Contains(holders, b) {
			behindHolder = true
		} else if behindHolder && b.kind == bookedPlanned && b.slot.End > conflict {
			others = append(others, b)
		}
	}
	return firstConflict(others, s) < s.End
}

// mayStartBefore reports whether a job can get a backfill reservation that begins before a time.
func (c *cycle) mayStartBefore(j *candidate, t job.Time) bool {
	return c.mayReserve(j, 0) && c.earliest(j, j.queries, profile.Window{Before: min(t, c.profile.Horizon())}) != nil
}
