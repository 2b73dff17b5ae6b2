package cycle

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

// BookingKind says whether a Booking is a start or a reservation.
type BookingKind uint8

// The kinds of bookings.
const (
	BookedStart     BookingKind = iota // the job starts now
	BookedPlanned                      // a backfill reservation with a planned start
	BookedOpenEnded                    // a backfill reservation at the horizon; see reserveAtHorizon in package sched
	BookedCanceled                     // a reservation that was given up for another partition
)

// Booking is the resources that a cycle has given to one job, array task or component.
type Booking struct {
	Kind  BookingKind
	Entry *queue.Entry
	Job   *view.PendingJob
	Task  uint32
	Query *fit.Query
	Slot  fit.Slot

	Kept      bool // the slot is the promised one
	Commit    bool // the reservation becomes a promise
	Preempted bool // jobs were preempted for the reservation
	Tentative bool // see view.Promise.Tentative

	// These are set for the first component of a reservation; see Guarantees.BookReservation.
	Claim  Claim      // of the job in this slot
	Turn   uint64     // see view.Promise.Turn
	Charge *quota.Job // may be nil

	// Barrier applies to open-ended reservations. Jobs behind it in the same partition and advance
	// reservation must end by this time.
	Barrier job.Time

	run *limits.Run // cache of State.RunOf
}

// Timetable lists a cycle's bookings.
type Timetable struct {
	All        []*Booking // in the order in which they were made
	openEnded  []*Booking
	Preempting []*Booking
	ByJob      map[job.ID][]*Booking // those with a planned start
	Planned    int                   // how many those are
	Deferred   []DeferredJob         // in queue order
}

// Add lists a booking. The caller takes its resources.
func (t *Timetable) Add(b *Booking) {
	t.All = append(t.All, b)
	switch b.Kind {
	case BookedOpenEnded:
		t.openEnded = append(t.openEnded, b)
	case BookedPlanned:
		if t.ByJob == nil {
			t.ByJob = map[job.ID][]*Booking{}
		}
		id := b.Job.Summary.ID
		t.ByJob[id] = append(t.ByJob[id], b)
		t.Planned++
		if b.Preempted {
			t.Preempting = append(t.Preempting, b)
		}
	}
}

// Cancel gives up a booking with a planned start. The caller releases its resources.
func (t *Timetable) Cancel(b *Booking) {
	id := b.Job.Summary.ID
	t.ByJob[id] = slices.DeleteFunc(t.ByJob[id], func(other *Booking) bool { return other == b })
	t.Planned--
	b.Kind = BookedCanceled
}

// reservationOf returns a job's first reservation with a planned start, or nil.
func (t *Timetable) reservationOf(id job.ID) *Booking {
	if list := t.ByJob[id]; len(list) > 0 {
		return list[0]
	}
	return nil
}

func sameScope(a, b *fit.Query) bool {
	return a.Target.Partition == b.Target.Partition && a.Target.Reservation == b.Target.Reservation
}

// OpenEnded returns the open-ended reservations, of which there are few. The caller must not modify them.
func (t *Timetable) OpenEnded() []*Booking { return t.openEnded }

// HasOpenEndedFor reports whether an open-ended reservation already protects a query's jobs.
func (t *Timetable) HasOpenEndedFor(q *fit.Query) bool {
	return slices.ContainsFunc(t.openEnded, func(b *Booking) bool {
		return sameScope(b.Query, q) && (len(t.openEnded) >= maxGroups || CompetesWith(b.Query, q))
	})
}

// CheckOpenEnded returns a reason if a start would delay an open-ended reservation in a way that
// the profile does not show.
func (t *Timetable) CheckOpenEnded(q *fit.Query, s *fit.Slot) job.PendingReason {
	for _, b := range t.openEnded {
		pastBarrier := sameScope(b.Query, q) && s.End > b.Barrier
		if pastBarrier || s.End > b.Slot.Start && sharesReserved(q, s, &b.Slot) {
			return job.ReasonPriority.Withf("job %d, which is ahead of it, is waiting for running jobs to end, and this job could run longer than they do", b.Job.Summary.ID)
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

// MayPreemptLater reports whether later cycles keep a reservation by preemption.
func (b *Booking) MayPreemptLater() bool {
	isPromised := b.Commit || b.Kind == BookedOpenEnded
	return isPromised && b.Job.Job.Het.Leader == 0 && b.Query.Target.Reservation == nil && !b.Job.Summary.Terminating
}

// ReleaseBookings frees the resources of reservations, and returns a function that takes them again.
func (c *State) ReleaseBookings(bookings []*Booking) (restore func()) {
	for _, b := range bookings {
		c.Finder.Release(&b.Slot)
	}
	return func() {
		for _, b := range bookings {
			c.Finder.Reserve(&b.Slot)
		}
	}
}

// IsDistant reports whether a booking is a reservation that imminent starts go ahead of.
func (b *Booking) IsDistant(deadline job.Time) bool {
	return b.Kind != BookedCanceled && !b.Preempted && b.Slot.Start > deadline
}

// DeferredJob is a job beyond the reservation depth, which is planned after its peers.
type DeferredJob struct {
	Job  *Candidate
	Done int // Job.Progress.TasksDone() at the time
}

// DeferredAt returns the position of a job among the deferred ones, or -1. index refers to View.Pending.
func (t *Timetable) DeferredAt(index int32) int {
	return slices.IndexFunc(t.Deferred, func(deferred DeferredJob) bool { return deferred.Job.Entry.Index == index })
}
