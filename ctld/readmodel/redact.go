package readmodel

import (
	"regexp"
	"strconv"

	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// The scheduler's explanations mention other jobs and reservations in these forms.
var (
	jobMention         = regexp.MustCompile(`\bjob \d+`)
	reservationMention = regexp.MustCompile(`\breservation [^\s,;]+`)
)

// Redact removes the jobs and reservations that are hidden from the caller from the
// explanation of a pending reason.
func Redact(snap *state.Snapshot, r *service.Request, detail string) string {
	if vis := r.Visibility(snap, "jobs"); !vis.SeesAll() {
		detail = jobMention.ReplaceAllStringFunc(detail, func(mention string) string {
			id, err := strconv.ParseUint(mention[len("job "):], 10, 32)
			if err != nil || vis.Job(snap, job.ID(id)) == nil {
				return "another job"
			}
			return mention
		})
	}
	return reservationMention.ReplaceAllStringFunc(detail, func(mention string) string {
		if name := mention[len("reservation "):]; snap.Reservation(name) != nil && r.HidesReservation(snap, name) {
			return "a reservation"
		}
		return mention
	})
}
