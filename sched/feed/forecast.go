package feed

import (
	"muster/job"
	"muster/sched"
	"muster/sched/probe"
	"muster/sched/view"
	"muster/state"
)

// Forecast returns when and where a job would start if it were submitted now, or nil if no start
// can be predicted. It builds a complete view and runs a scheduling cycle.
func Forecast(snap *state.Snapshot, now job.Time, b sched.Budget, n *state.NewJob) *probe.Forecast {
	f := New()
	f.Update(snap)
	j := snap.DraftJob(n, now)
	w, _ := f.queueEntry(snap, j) // always succeeds for a plain job
	f.merge(nil, []view.PendingJob{w})
	return probe.ForecastStart(&f.view, now, b, j.ID)
}
