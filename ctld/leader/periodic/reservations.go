package periodic

import (
	"log/slog"
	"slices"
	"time"

	"muster/ctld/leader/reservation"
	"muster/ctld/leader/task"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// reservationUpdater advances recurring reservations, replaces their nodes, and deletes expired
// ones.
type reservationUpdater struct {
	idleSince map[string]job.Time // when each PURGE_COMP reservation was first seen without jobs
	log       *slog.Logger
	watched   task.JobWatchlist
	jobs      []*job.Job // of the current pass; see usesReservation

	previous *state.Snapshot // of the previous pass
	// kept lists the reservations whose nodes the previous pass left as they were. The value is true if a change
	// of jobs cannot alter that.
	kept map[string]bool
}

func usesReservation(j *job.Job) bool {
	return j.Request.Reservation != "" || j.Alloc != nil && j.Alloc.Reservation != ""
}

// commands returns the reservation changes that are due at now.
func (u *reservationUpdater) commands(snap *state.Snapshot, now job.Time) []state.Command {
	var list []state.Command
	idle := make(map[string]job.Time)
	kept := make(map[string]bool)
	replaced := false
	isSameLayout := snap.SameLayout(u.previous)
	u.jobs = u.watched.Select(snap, usesReservation)
	for r := range snap.Reservations() {
		r = r.At(now)
		isSettled, wasKept := u.kept[r.Name]
		switch {
		case r.End != 0 && r.End <= now:
			list = append(list, u.endOutlastingJobs(r)...)
			list = append(list, u.expire(snap, r, now)...)
		case r.Start <= now && u.shouldPurge(snap, r, now, idle):
			u.log.Info("ending unused reservation", "reservation", r.Name, "flags", r.Flags)
			list = append(list, u.expire(snap, r, r.End)...)
		case wasKept && (snap == u.previous || isSettled && isSameLayout):
			kept[r.Name] = isSettled
		default:
			next, ok := reservation.SyncNodes(snap, r)
			if !ok && !replaced { // two replacements from one snapshot could take the same node
				next, ok = reservation.ReplaceNodes(snap, now, r)
				replaced = ok
			}
			if ok {
				u.log.Info("replacing nodes of reservation", "reservation", r.Name, "nodes", next.NodeList, "before", r.NodeList)
				list = append(list, &state.SetReservation{Value: *next})
			} else if !replaced {
				kept[r.Name] = !reservation.MayReplaceNodes(snap, r)
			}
		}
	}
	u.idleSince = idle
	u.kept = kept
	u.previous = snap
	return list
}

// endOutlastingJobs terminates the jobs in an ended reservation whose allocation does not record
// its end (Allocation.ReservationEnd), because they started while it had the FLEX flag.
func (u *reservationUpdater) endOutlastingJobs(r *partition.Reservation) []state.Command {
	var list []state.Command
	for _, j := range u.jobs {
		isUnbounded := j.State.IsActive() && r.ConfinesJobs() && j.Alloc.Reservation == r.Name && j.Alloc.ReservationEnd == 0
		if isUnbounded && j.Attempt.Cancel == nil {
			list = append(list, timeoutCommand(j))
		}
	}
	return list
}

// expire returns the commands for a reservation that has ended. It moves a recurring one to its
// next occurrence, and deletes any other once no job is left in it.
func (u *reservationUpdater) expire(snap *state.Snapshot, r *partition.Reservation, now job.Time) []state.Command {
	zone, err := time.LoadLocation(snap.Cluster().TimeZone)
	if err != nil {
		u.log.Error("failed to load the cluster's time zone; cannot advance reservation", "reservation", r.Name, "err", err)
		return nil
	}
	next := *r
	for next.End <= now {
		if !reservation.Advance(&next, zone) {
			if slices.ContainsFunc(u.jobs, func(j *job.Job) bool { return reservation.IsRunningIn(j, r.Name) }) {
				return nil
			}
			return []state.Command{&state.SetReservation{Delete: true, HoldJobs: true, Value: *r}}
		}
	}
	return []state.Command{&state.SetReservation{Value: next}}
}

// shouldPurge reports whether a PURGE_COMP reservation has been without jobs for long enough, and
// records in idle since when. The count restarts after a leader change or an outage.
func (u *reservationUpdater) shouldPurge(snap *state.Snapshot, r *partition.Reservation, now job.Time, idle map[string]job.Time) bool {
	if !r.HasFlag(partition.FlagPurgeComp) || reservation.HasJobs(slices.Values(u.jobs), r.Name) {
		return false
	}
	since, ok := u.idleSince[r.Name]
	if !ok {
		since = now
	}
	_, outageEnd := snap.LastOutage()
	since = max(since, outageEnd)
	idle[r.Name] = since
	return now.Sub(since) >= time.Duration(r.PurgeSeconds)*time.Second
}
