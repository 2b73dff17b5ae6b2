package reservation

import (
	"slices"
	"strings"

	"muster/state"
)

// InUse reports whether any job is running in the named reservation.
func InUse(snap *state.Snapshot, name string) bool {
	for j := range snap.AllocatedJobs() {
		if j.Alloc != nil && (j.Alloc.Reservation == name || j.Request.Reservation == name) {
			return true
		}
	}
	return false
}

// HasJobs reports whether any job is running in or pending for the named reservation.
func HasJobs(snap *state.Snapshot, name string) bool {
	if InUse(snap, name) {
		return true
	}
	for j := range snap.PendingJobs() {
		if j.Request.Reservation != "" && slices.Contains(strings.Split(j.Request.Reservation, ","), name) {
			return true
		}
	}
	return false
}
