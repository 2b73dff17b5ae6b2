package reservation

import (
	"iter"
	"slices"
	"strings"

	"muster/job"
)

// IsRunningIn reports whether a job holds resources in the named reservation.
func IsRunningIn(j *job.Job, name string) bool {
	holdsResources := j.Alloc != nil && (j.State.IsActive() || j.Alloc.HoldsNodes())
	return holdsResources && (j.Alloc.Reservation == name || j.Request.Reservation == name)
}

// HasJobs reports whether any of the jobs is running in or pending for the named reservation.
func HasJobs(jobs iter.Seq[*job.Job], name string) bool {
	for j := range jobs {
		isPending := j.State == job.Pending && j.Request.Reservation != ""
		if IsRunningIn(j, name) || isPending && slices.Contains(strings.Split(j.Request.Reservation, ","), name) {
			return true
		}
	}
	return false
}
