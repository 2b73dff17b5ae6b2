package reservation

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

// This file determines which resources other reservations and running jobs withhold from a
// reservation.

// firstOverlap returns the earliest time at which an occurrence of the reservation coincides with
// an occurrence of other, or 0 if they never do.
func (s *Selector) firstOverlap(other *partition.Reservation) job.Time {
	at, cached := s.overlaps[other.Name]
	if !cached {
		at = firstCoincidence(*s.value, *other.At(s.now), s.timeZone())
		s.overlaps[other.Name] = at
	}
	return at
}

// timeZone returns the cluster's time zone. If this host cannot load it, UTC is used, which
// misplaces later occurrences but not the current ones.
func (s *Selector) timeZone() *time.Location {
	if s.zone == nil {
		s.zone = time.UTC
		if zone, err := time.LoadLocation(s.snap.Cluster().TimeZone); err == nil {
			s.zone = zone
		}
	}
	return s.zone
}

// mayShare reports whether r's flags let it overlap other reservations.
func mayShare(r *partition.Reservation) bool {
	return r.HasFlag(partition.FlagOverlap) || r.IsMaintenance()
}

// underMaintenance reports whether a concurrent maintenance reservation holds the node.
func (s *Selector) underMaintenance(id job.NodeID) bool {
	for other := range s.snap.Reservations() {
		if other.IsMaintenance() && other.Name != s.value.Name && s.firstOverlap(other) != 0 && slices.Contains(other.Nodes, id) {
			return true
		}
	}
	return false
}

// isSelectable reports whether a node may be selected by count. Nodes under maintenance can only be
// reserved by name, kept, or selected by a reservation whose flags ask to overlap.
func (s *Selector) isSelectable(n *partition.Node) bool {
	return n.Settled().Available() && (mayShare(s.value) || slices.Contains(s.value.Nodes, n.ID) || !s.underMaintenance(n.ID))
}

// yieldsTo reports whether the resources that other holds are unavailable to the reservation.
func (s *Selector) yieldsTo(other *partition.Reservation) bool {
	v := s.value
	exclusive := s.onlyFree || !mayShare(v) && !mayShare(other)
	return other.Name != v.Name && exclusive && s.firstOverlap(other) != 0
}

// heldShares yields the jobs whose resources on a node are unavailable to the reservation, with their shares. As in Slurm,
// IGNORE_JOBS makes them available but MAINT does not. As for a job, a node into which an elastic job has grown is available:
// the scheduler takes it back in time.
func (s *Selector) heldShares(id job.NodeID) iter.Seq2[*job.Job, *job.Share] {
	v := s.value
	return func(yield func(*job.Job, *job.Share) bool) {
		for j := range s.snap.JobsOnNode(id) {
			share := &j.Alloc.Nodes[j.Alloc.ShareIndex(id)]
			isIgnored := !s.onlyFree && (v.HasFlag(partition.FlagIgnoreJobs) || share.Tenure == job.Grown)
			isOwn := j.Alloc.Reservation == v.Name || j.Request.Reservation == v.Name
			if !isIgnored && !isOwn && heldUntil(j, share) > max(v.Start, s.now) && !yield(j, share) {
				return
			}
		}
	}
}

func heldUntil(j *job.Job, share *job.Share) job.Time {
	return view.OrNever(cmp.Or(view.Until(j, share), j.Times.LimitEnd))
}

// Obstacles yields the jobs that make a node busy, each with the time until which it may hold the node, or view.Never.
func (s *Selector) Obstacles(id job.NodeID) iter.Seq2[*job.Job, job.Time] {
	return func(yield func(*job.Job, job.Time) bool) {
		for j, share := range s.heldShares(id) {
			if !yield(j, heldUntil(j, share)) {
				return
			}
		}
	}
}

// Overlaps reports whether a conflicting reservation holds the node.
func (s *Selector) Overlaps(id job.NodeID) bool {
	for other := range s.snap.Reservations() {
		if slices.Contains(other.Nodes, id) && s.yieldsTo(other) {
			return true
		}
	}
	return false
}

// IsBusy reports whether a running job makes the node unavailable to the reservation.
func (s *Selector) IsBusy(id job.NodeID) bool {
	for range s.heldShares(id) {
		return true
	}
	return false
}

// LicensesFit reports whether the cluster has enough licenses for the reservation in addition to
// those that concurrent reservations hold.
func (s *Selector) LicensesFit() bool {
	v := s.value
	for other := range s.snap.Reservations() { // demand peaks when some reservation starts
		if at := s.firstOverlap(other); at != 0 && !s.licensesFitAt(at) {
			return false
		}
	}
	return s.licensesFitAt(v.Start)
}

func (s *Selector) licensesFitAt(at job.Time) bool {
	left := make(map[string]int64)
	for _, l := range s.snap.Licenses() {
		left[l.Name] = int64(l.Total)
	}
	instant := partition.Reservation{Start: at, End: at + 1}
	for other := range s.snap.Reservations() {
		competes := other.Name != s.value.Name && len(other.Licenses) > 0
		if competes && firstCoincidence(instant, *other.At(s.now), s.timeZone()) != 0 {
			for _, l := range other.Licenses {
				left[l.Name] -= int64(l.Count)
			}
		}
	}
	return !slices.ContainsFunc(s.value.Licenses, func(l job.License) bool { return int64(l.Count) > left[l.Name] })
}
