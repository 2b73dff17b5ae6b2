package reservation

import (
	"slices"

	"muster/job"
	"muster/partition"
)

// This file says what other reservations and running jobs keep from a reservation.

// meeting is when the reservation and another first hold at once, in any of their occurrences; 0 if never.
func (u *reservationUpdate) meeting(other *partition.Reservation) job.Time {
	const week = 7 * 86_400_000 // after which all that recur repeat
	v, other := &u.value, other.At(u.now)
	from := max(v.Start, other.Start)
	for until := from + week; from < until; {
		mine, _, ok := v.Occurrence(from, until)
		from = max(from, mine)
		theirs, _, also := other.Occurrence(from, until)
		if !ok || !also {
			break
		}
		if theirs <= from {
			return from
		}
		from = theirs
	}
	return 0
}

// yieldsTo tells whether the reservation must leave another what that has of nodes.
func (u *reservationUpdate) yieldsTo(other *partition.Reservation) bool {
	v := &u.value
	shares := func(r *partition.Reservation) bool { return r.Has(partition.Overlap) || r.Maintenance() }
	return other.Name != v.Name && (u.onlyFree || !shares(v) && !shares(other)) && u.meeting(other) != 0
}

// yieldsToJob tells whether the reservation must leave a running job what that has. As in Slurm only
// IGNORE_JOBS waives that, MAINT does not.
func (u *reservationUpdate) yieldsToJob(j *job.Job) bool {
	v := &u.value
	if v.Has(partition.IgnoreJobs) && !u.onlyFree || j.Alloc.Reservation == v.Name || j.Request.Reservation == v.Name {
		return false
	}
	return j.Times.LimitEnd == 0 || j.Times.LimitEnd > max(v.Start, u.now)
}

// overlaps tells whether another reservation keeps a node from this one.
func (u *reservationUpdate) overlaps(id job.NodeID) bool {
	for other := range u.snap.Reservations() {
		if slices.Contains(other.Nodes, id) && u.yieldsTo(other) {
			return true
		}
	}
	return false
}

// busy tells whether a job keeps a node from the reservation.
func (u *reservationUpdate) busy(id job.NodeID) bool {
	for j := range u.snap.OnNode(id) {
		if u.yieldsToJob(j) {
			return true
		}
	}
	return false
}

// licensesFit tells whether the cluster has the licences, beside those that others reserve meanwhile.
func (u *reservationUpdate) licensesFit() bool {
	v := &u.value
	for other := range u.snap.Reservations() { // most are reserved when some reservation begins
		if at := u.meeting(other); at != 0 && !u.licensesFitAt(at) {
			return false
		}
	}
	return u.licensesFitAt(v.Start)
}

func (u *reservationUpdate) licensesFitAt(at job.Time) bool {
	left := make(map[string]int64)
	for _, l := range u.snap.Cluster().Licenses {
		left[l.Name] = int64(l.Total)
	}
	for other := range u.snap.Reservations() {
		if other.Name != u.value.Name && other.At(u.now).Covers(at, at+1) {
			for _, l := range other.Licenses {
				left[l.Name] -= int64(l.Count)
			}
		}
	}
	return !slices.ContainsFunc(u.value.Licenses, func(l job.License) bool { return int64(l.Count) > left[l.Name] })
}
