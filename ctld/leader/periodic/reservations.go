package periodic

import (
	"log/slog"
	"strings"
	"time"

	"muster/api/slurm"
	"muster/ctld/reservation"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// purgeComp is how long a reservation with PURGE_COMP may be without jobs, unless
// the flag says how long (scontrol(1)).
const purgeComp = 5 * time.Minute

// reserving moves recurring reservations on, replaces nodes, and takes those away
// whose time is over.
type reserving struct {
	idle map[string]job.Time // since when a reservation is known to have no jobs
	log  *slog.Logger
}

// due makes the commands for what is due at a moment.
func (v *reserving) due(snap *state.Snapshot, now job.Time) []state.Command {
	var list []state.Command
	idle := make(map[string]job.Time)
	for r := range snap.Reservations() {
		r = r.At(now)
		switch {
		case r.End != 0 && r.End <= now:
			list = append(append(list, outlasting(snap, r)...), v.over(snap, r, now)...)
		case r.Start <= now && v.purged(snap, r, now, idle):
			v.log.Info("a reservation that nobody uses ends", "reservation", r.Name, "flags", r.Flags)
			list = append(list, v.over(snap, r, r.End)...)
		default:
			next, ok := reservation.SyncNodes(snap, r)
			if !ok {
				next, ok = reservation.Replenished(snap, now, r)
			}
			if ok {
				v.log.Info("nodes of a reservation are replaced", "reservation", r.Name, "nodes", next.NodeList, "before", r.NodeList)
				list = append(list, &state.Reservation{Value: *next})
			}
		}
	}
	v.idle = idle
	return list
}

// outlasting ends the jobs that do not know of their reservation's end (Allocation.Until): they started while it
// had FLEX, or while a controller did not know that field.
func outlasting(snap *state.Snapshot, r *partition.Reservation) []state.Command {
	var list []state.Command
	for j := range snap.Holding() {
		if r.Binds() && j.Alloc.Reservation == r.Name && j.Alloc.Until == 0 && j.State.Active() && j.Cancel == nil {
			attempt := j.Attempt
			list = append(list, &state.End{Targets: []state.Target{{Job: j.ID}}, To: job.Timeout, Reason: job.ReasonTimeLimit, Attempt: &attempt})
		}
	}
	return list
}

// over is what becomes of a reservation that has ended: its next occurrence, or
// nothing, once no job is left in it.
func (v *reserving) over(snap *state.Snapshot, r *partition.Reservation, now job.Time) []state.Command {
	zone, err := time.LoadLocation(snap.Cluster().TimeZone)
	if err != nil {
		v.log.Error("a reservation cannot recur: the cluster's time zone is not known on this controller", "reservation", r.Name, "err", err)
		return nil
	}
	next := *r
	for next.End <= now {
		if !reservation.Advance(&next, zone) {
			if reservation.InUse(snap, r.Name) {
				return nil
			}
			return []state.Command{&state.Reservation{Delete: true, Hold: true, Value: *r}}
		}
	}
	return []state.Command{&state.Reservation{Value: next}}
}

// purged tells whether a reservation with PURGE_COMP has had no jobs for long enough,
// and notes since when. A new leader begins to count anew.
func (v *reserving) purged(snap *state.Snapshot, r *partition.Reservation, now job.Time, idle map[string]job.Time) bool {
	wait, ok := purgeAfter(r)
	if !ok || reservation.Wanted(snap, r.Name) {
		return false
	}
	since, ok := v.idle[r.Name]
	if !ok {
		since = now
	}
	idle[r.Name] = since
	return now.Sub(since) >= wait
}

// purgeAfter reads PURGE_COMP[=hh:mm:ss].
func purgeAfter(r *partition.Reservation) (time.Duration, bool) {
	for _, f := range r.Flags {
		name, text, timed := strings.Cut(f, "=")
		if name != partition.PurgeComp {
			continue
		}
		if seconds, err := slurm.ParseSeconds(text); timed && err == nil {
			return time.Duration(seconds) * time.Second, true
		}
		return purgeComp, true
	}
	return 0, false
}
