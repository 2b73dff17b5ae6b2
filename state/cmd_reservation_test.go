package state

import (
	"testing"
	"time"

	"muster/job"
	"muster/partition"
)

func TestSetReservation_DeletionDetachesPendingJobs(t *testing.T) {
	for _, c := range []struct {
		name, requested, left string
		flags                 []string
		holdJobs, isHeld      bool
	}{
		{name: "ended", requested: "a", holdJobs: true, isHeld: true},
		{name: "one of two", requested: "a,b", left: "b", holdJobs: true},
		{name: "another", requested: "b", left: "b", holdJobs: true},
		{name: "ended without holds", requested: "a", flags: []string{partition.FlagNoHoldJobsAfterEnd}, holdJobs: true},
		{name: "deleted without holds", requested: "a", flags: []string{partition.FlagNoHoldJobsAfterEnd}},
	} {
		h := newHarness(t)
		r := partition.Reservation{Name: "a", Flags: c.flags}
		h.must(&SetReservation{Create: true, Value: r})
		id := h.submit(func(n *NewJob) { n.Request.Reservation = c.requested })
		h.must(&SetReservation{Delete: true, HoldJobs: c.holdJobs, Value: r})
		if j := h.job(id); j.Request.Reservation != c.left || j.Hold.IsHeld() != c.isHeld {
			t.Errorf("%s: the job requests %q and has the hold %v", c.name, j.Request.Reservation, j.Hold)
		}
	}
}

func TestSetReservation_NewEndAppliesToRunningJobs(t *testing.T) {
	h := newHarness(t)
	r := partition.Reservation{Name: "a", Start: h.now, End: h.now.Add(5 * time.Minute), Nodes: h.ids("n1")}
	h.must(&SetReservation{Create: true, Value: r})
	id := h.submit(func(n *NewJob) { n.Request.Reservation = "a" })
	start := h.startCmd(id, job.NoTask, 0, "n1")
	start.Alloc.Reservation = r.Name
	start.Alloc.ReservationEnd = r.End
	h.must(start)
	ownEnd := start.Limit.EndAfter(h.now)
	for _, length := range []time.Duration{2 * time.Minute, 8 * time.Minute, time.Hour, 3 * time.Minute} {
		r.End = r.Start.Add(length)
		h.must(&SetReservation{Value: r})
		if got, want := h.job(id).Times.LimitEnd, min(r.End, ownEnd); got != want {
			t.Errorf("in a reservation of %v, the job ends at %d, want %d", length, got, want)
		}
	}
}
