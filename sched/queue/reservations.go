package queue

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

// addMagneticEntries inserts a Magnetic entry before each entry whose job may start now in an
// advance reservation that it is not bound to, such as a magnetic reservation (see
// view.View.Attracts).
func addMagneticEntries(v *view.View, now job.Time, entries []Entry) []Entry {
	if len(v.Reservations) == 0 {
		return entries
	}
	isAttracted := attractionTest(v, now)
	var attracted []int
	for i := range entries {
		if entries[i].Tasks == 0 && !entries[i].isPlaced && isAttracted(&entries[i]) { // once for a split array
			attracted = append(attracted, i)
		}
	}

	end := len(entries)
	entries = slices.Grow(entries, len(attracted))[:end+len(attracted)]
	for k, i := range slices.Backward(attracted) {
		entries[i].Repeated = true
		magnetic := entries[i]
		magnetic.Magnetic = true
		magnetic.inReservation = true
		copy(entries[i+k+1:], entries[i:end])
		entries[i+k] = magnetic
		end = i
	}
	return entries
}

// attractionTest returns a function that reports whether an entry's job may start now in an advance
// reservation that it is not bound to (see view.View.Attracts).
func attractionTest(v *view.View, now job.Time) func(*Entry) bool {
	anyMagnetic := false
	// A negative result applies to all jobs with the same limits.Subject, unless a magnetic
	// reservation grants access by group: the leader updates the groups job by job.
	cacheable := true
	for _, r := range v.Reservations {
		if r.HasFlag(partition.FlagMagnetic) {
			anyMagnetic = true
			cacheable = cacheable && len(r.Groups) == 0
		}
	}

	var unattracted bitset.Set // subjects
	return func(e *Entry) bool {
		if e.Partition < 0 || !e.inReservation && !anyMagnetic {
			return false
		}
		p := &v.Pending[e.Index]
		subject := int(p.Summary.Subject)
		if !e.inReservation && unattracted.Has(subject) {
			return false
		}
		for _, r := range v.Reservations {
			if v.Attracts(r, p.Job, -1, now) {
				return p.Components == nil && p.Class.Invalid == ""
			}
		}
		if cacheable && !e.inReservation && subject != 0 {
			unattracted.Add(subject)
		}
		return false
	}
}

// moveReservationJobsFirst moves the jobs in advance reservations ahead of the others, as Slurm
// does, but not ahead of a tier that may preempt them. entries must be sorted by tier.
func moveReservationJobsFirst(v *view.View, entries []Entry) {
	if !slices.ContainsFunc(entries, func(e Entry) bool { return e.inReservation }) {
		return
	}
	withinTiers := v.Preempts() && !v.PreemptsByQOS()
	var moved []Entry // in reverse order
	for i, e := range slices.Backward(entries) {
		if e.inReservation {
			moved = append(moved, e)
		} else {
			entries[i+len(moved)] = e
		}
		if i == 0 || withinTiers && v.Tier(int(entries[i-1].Partition)) != v.Tier(int(e.Partition)) {
			slices.Reverse(moved)
			copy(entries[i:], moved)
			moved = moved[:0]
		}
	}
}
