package reliability

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/setof"
	"muster/job"
	"muster/state"
)

// run is the time for which a job held one allocation, including its restarts in place.
type run struct {
	interval
	suspended job.Time
}

// timeline holds the runs of one job.
type timeline struct {
	array job.ID
	task  uint32
	runs  map[uint64]run // by SLUID, which changes with each requeue
	end   job.Time       // of the latest record, or now if the job has not ended

	startups          []interval // from each start or recovery to the first progress
	hasProgressed     bool       // in any record
	hasUnknownStartup bool
}

// timelines maps job IDs to their timelines.
type timelines map[job.ID]*timeline

// loadTimelines returns the timelines of the given jobs and arrays, from the records for which keep
// returns true.
func loadTimelines(ctx context.Context, ledger service.Ledger, snap *state.Snapshot, ids []job.ID, now job.Time, keep func(*job.Job) bool) (timelines, error) {
	all := timelines{}
	add := func(j *job.Job) bool {
		if keep(j) {
			all.add(j, now)
		}
		return true
	}
	if err := ledger.Jobs(ctx, accounting.Lookup{IDs: ids}, add); err != nil {
		return nil, err
	}
	for _, id := range ids {
		if j := snap.Job(id); j != nil {
			add(j)
		}
		for j := range snap.ArrayJobs(id) {
			add(j)
		}
	}
	return all, nil
}

// add adds a record of a job. The records of one allocation share its start time, so the latest record
// covers the earlier ones.
func (all timelines) add(j *job.Job, now job.Time) {
	t := all[j.ID]
	if t == nil {
		t = &timeline{array: j.Array.JobID, task: j.Array.Task, runs: map[uint64]run{}}
		all[j.ID] = t
	}
	end := now
	if j.State.HasEnded() {
		end = j.Times.End
	}
	t.end = max(t.end, end)
	if j.State == job.Pending || j.Alloc == nil || j.WasRejected() {
		return
	}
	if j.State == job.Suspended {
		end = j.Times.Suspend
	}
	t.startups = append(t.startups, interval{cmp.Or(j.Times.Resized, j.Times.Start), cmp.Or(j.Alloc.ProgressAt, end)})
	if j.Alloc.ProgressAt != 0 {
		t.hasProgressed = true
	} else if j.Request.Recovery.HangTimeout == 0 || j.Period(now).Status.Is(job.Completed) { // it may have worked unseen
		t.hasUnknownStartup = true
	}
	if end >= t.runs[j.SLUID].to {
		t.runs[j.SLUID] = run{interval{j.Times.Start, end}, j.Times.TotalSuspended()}
	}
}

// measure returns the uptime of each job that has started, by ascending ID.
func (all timelines) measure(incidents []job.Incident, now job.Time) []api.Uptime {
	lost := map[job.ID][]interval{}
	for _, i := range incidents {
		lost[i.Job] = append(lost[i.Job], interval{i.FaultAt, i.LostUntil(now)})
	}
	var uptimes []api.Uptime
	for _, id := range slices.Sorted(maps.Keys(all)) {
		t := all[id]
		if len(t.runs) == 0 {
			continue
		}
		u := api.Uptime{Job: id, ArrayID: t.array, Task: t.task, Incidents: uint32(len(lost[id]))}
		u.IsMeasured = t.hasProgressed && !t.hasUnknownStartup
		unproductive := slices.Concat(lost[id], t.startups)
		for _, r := range t.runs {
			u.Elapsed = max(u.Elapsed, t.end-r.from)
			if u.IsMeasured {
				u.Productive += max(0, r.to-r.from-r.suspended-r.covered(unproductive))
			}
		}
		uptimes = append(uptimes, u)
	}
	return uptimes
}

// addIncidents adds the incidents that were detected in the period to the report, and the uptime of
// the jobs that they interrupted.
func addIncidents(ctx context.Context, ledger service.Ledger, snap *state.Snapshot, period interval, reply *api.ReliabilityReply) error {
	incidents, err := AllIncidents(ctx, ledger, snap)
	if err != nil {
		return err
	}
	causes := map[job.Cause]*api.IncidentTotals{}
	interrupted := map[job.ID]bool{}
	for _, i := range incidents {
		if !period.contains(i.DetectedAt) {
			continue
		}
		if causes[i.Cause] == nil {
			causes[i.Cause] = &api.IncidentTotals{Cause: i.Cause}
		}
		countIncident(causes[i.Cause], &i)
		countIncident(&reply.Incidents, &i)
		interrupted[i.Job] = true
	}
	if len(interrupted) == 0 {
		return nil
	}
	for _, cause := range slices.Sorted(maps.Keys(causes)) {
		reply.Causes = append(reply.Causes, *causes[cause])
	}
	reply.Uptime, err = TotalUptime(ctx, ledger, snap, slices.Sorted(maps.Keys(interrupted)), incidents, reply.Now)
	return err
}

// TotalUptime returns the elapsed and productive time, summed over those of the given jobs that are measured.
// incidents must include all incidents of these jobs.
func TotalUptime(ctx context.Context, ledger service.Ledger, snap *state.Snapshot, ids []job.ID, incidents []job.Incident, now job.Time) (api.Uptime, error) {
	selected := setof.List(ids)
	all, err := loadTimelines(ctx, ledger, snap, ids, now, func(j *job.Job) bool { return selected[j.ID] })
	if err != nil {
		return api.Uptime{}, err
	}
	var total api.Uptime
	for _, u := range all.measure(incidents, now) {
		if u.IsMeasured {
			total.IsMeasured = true
			total.Elapsed += u.Elapsed
			total.Productive += u.Productive
		}
	}
	return total, nil
}

func countIncident(totals *api.IncidentTotals, i *job.Incident) {
	totals.Count++
	if i.IsOpen() {
		totals.Open++
	}
	if i.ResumedAt != 0 {
		totals.Resumed++
		totals.Downtime += i.ResumedAt - i.FaultAt
	}
}
