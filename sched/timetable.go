package sched

import (
	"slices"

	"muster/job"
	"muster/partition/placement"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/queue"
	"muster/sched/quota"
	"muster/sched/view"
)

type bookingKind uint8

const (
	bookedStart     bookingKind = iota // the job starts now
	bookedPlanned                      // a backfill reservation with a planned start
	bookedOpenEnded                    // a backfill reservation at the horizon; see reserveAtHorizon
	bookedCanceled                     // a reservation that was given up for another partition
)

// booking is the resources that a cycle has given to one job, array task or component.
type booking struct {
	kind  bookingKind
	entry *queue.Entry
	job   *view.PendingJob
	task  uint32
	query *fit.Query
	slot  fit.Slot

	kept      bool // the slot is the promised one
	commit    bool // the reservation becomes a promise
	preempted bool // jobs were preempted for the reservation
	tentative bool // see view.Promise.Tentative

	// These are set for the first component of a reservation; see bookGuarantee.
	claim  claim      // of the job in this slot
	turn   uint64     // see view.Promise.Turn
	charge *quota.Job // may be nil

	// barrier applies to open-ended reservations. Jobs behind it in the same partition and advance
	// reservation must end by this time.
	barrier job.Time

	run *limits.Run // cache of cycle.runOf
}

// timetable lists a cycle's bookings.
type timetable struct {
	all        []*booking // in the order in which they were made
	openEnded  []*booking
	preempting []*booking
	byJob      map[job.ID][]*booking // those with a planned start
	planned    int                   // how many those are
}

func (t *timetable) add(b *booking) {
	t.all = append(t.all, b)
	switch b.kind {
	case bookedOpenEnded:
		t.openEnded = append(t.openEnded, b)
	case bookedPlanned:
		if t.byJob == nil {
			t.byJob = map[job.ID][]*booking{}
		}
		id := b.job.Summary.ID
		t.byJob[id] = append(t.byJob[id], b)
		t.planned++
		if b.preempted {
			t.preempting = append(t.preempting, b)
		}
	}
}

func (t *timetable) cancel(b *booking) {
	id := b.job.Summary.ID
	t.byJob[id] = slices.DeleteFunc(t.byJob[id], func(other *booking) bool { return other == b })
	t.planned--
	b.kind = bookedCanceled
}

// reservationOf returns a job's first reservation with a planned start, or nil.
func (t *timetable) reservationOf(id job.ID) *booking {
	if list := t.byJob[id]; len(list) > 0 {
		return list[0]
	}
	return nil
}

func sameScope(a, b *fit.Query) bool {
	return a.Target.Partition == b.Target.Partition && a.Target.Reservation == b.Target.Reservation
}

// hasOpenEndedFor reports whether an open-ended reservation already protects a query's jobs.
func (t *timetable) hasOpenEndedFor(q *fit.Query) bool {
	return slices.ContainsFunc(t.openEnded, func(b *booking) bool {
		return sameScope(b.query, q) && (len(t.openEnded) >= maxGroups || competesWith(b.query, q))
	})
}

// checkOpenEnded returns a reason if a start would delay an open-ended reservation in a way that
// the profile does not show.
func (t *timetable) checkOpenEnded(q *fit.Query, s *fit.Slot) job.PendingReason {
	for _, b := range t.openEnded {
		pastBarrier := sameScope(b.query, q) && s.End > b.barrier
		if pastBarrier || s.End > b.slot.Start && sharesReserved(q, s, &b.slot) {
			return job.ReasonPriority.Withf("job %d, which is ahead of it, is waiting for running jobs to end, and this job could run longer than they do", b.job.Summary.ID)
		}
	}
	return job.PendingReason{}
}

// sharesReserved reports whether a start joins running jobs on cores or a GPU of a reserved node.
// Such a start takes nothing that the profile counts as free.
func sharesReserved(q *fit.Query, s, reserved *fit.Slot) bool {
	return slices.ContainsFunc(s.Nodes, func(a placement.Assignment) bool {
		sharesCores := a.Cores == 0 || !a.SharedCores.Empty()
		if !sharesCores && !q.Need.WantsShards() {
			return false
		}
		return slices.ContainsFunc(reserved.Nodes, func(r placement.Assignment) bool {
			hasDevices := len(r.Devices) > 0 && slices.Max(r.Devices) > 0
			return r.Candidate == a.Candidate && (sharesCores || hasDevices)
		})
	})
}
