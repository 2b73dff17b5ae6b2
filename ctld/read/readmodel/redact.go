package readmodel

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"muster/ctld/service"
	"muster/job"
	"muster/slurm"
	"muster/state"
)

// The scheduler's explanations mention other jobs and reservations in these forms.
var (
	jobMention         = regexp.MustCompile(`\bjob \d+(_\d+)?`)
	reservationMention = regexp.MustCompile(`\breservation [^\s,;]+`)
)

// Redact prepares a sentence of the scheduler about the present for the caller. It names jobs as
// squeue does, and removes the jobs and reservations that are hidden.
func Redact(snap *state.Snapshot, r *service.Request, detail string) string {
	return redact(snap, r, detail, displayID)
}

// RedactStored is like Redact for a sentence whose job IDs were stored earlier, such as the cause of a
// delay or a dependency. The ID of an array or heterogeneous job then stands for all of it, because the
// record with that ID may hold other tasks by now.
func RedactStored(snap *state.Snapshot, r *service.Request, detail string) string {
	return redact(snap, r, detail, func(j *job.Job) string {
		if j.ID == j.Array.JobID || j.ID == j.Het.Leader {
			return j.ID.String()
		}
		return displayID(j)
	})
}

// displayID names a job in explanations: 12, 12_3, 12_[4-9] or 12+1.
func displayID(j *job.Job) string {
	if j.IsArrayMeta() { // JobDisplayID would replace a long list by a SLUID
		return fmt.Sprintf("%d_[%s]", j.Array.JobID, slurm.AbbreviateIndices(j.Array.Pending))
	}
	return service.JobDisplayID(j)
}

// RedactReason returns the detail of a pending reason as the caller should see it.
func RedactReason(snap *state.Snapshot, r *service.Request, reason job.PendingReason) string {
	if reason.Reason == job.ReasonDependency || reason.Reason == job.ReasonDependencyNeverSatisfied {
		return RedactStored(snap, r, reason.Detail)
	}
	return Redact(snap, r, reason.Detail)
}

func redact(snap *state.Snapshot, r *service.Request, detail string, name func(*job.Job) string) string {
	vis := r.Visibility(snap, "jobs")
	detail = jobMention.ReplaceAllStringFunc(detail, func(mention string) string {
		number, _, hasTask := strings.Cut(mention[len("job "):], "_")
		var j *job.Job
		if id, err := strconv.ParseUint(number, 10, 32); err == nil {
			j = vis.Job(snap, job.ID(id))
		}
		switch {
		case j == nil && !vis.SeesAll():
			return "another job"
		case j == nil || hasTask:
			return mention
		}
		return "job " + name(j)
	})
	return reservationMention.ReplaceAllStringFunc(detail, func(mention string) string {
		if name := mention[len("reservation "):]; snap.Reservation(name) != nil && r.HidesReservation(snap, name) {
			return "a reservation"
		}
		return mention
	})
}
