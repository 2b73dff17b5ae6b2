package feed

import (
	"muster/job"
	"muster/sched"
	"muster/state"
)

// Forecast says when and where a job would start if it were submitted now; nil if no start is in sight.
// It costs as much as a first view and a plan.
func Forecast(snap *state.Snapshot, now job.Time, b sched.Budget, n *state.NewJob) *sched.Forecast {
	f := New()
	f.Update(snap)
	j := snap.Draft(n, now)
	w, _ := f.waits(snap, j) // a plain job always does
	f.merge(nil, []sched.PendingJob{w})
	return f.view.Forecast(now, b, j.ID)
}
