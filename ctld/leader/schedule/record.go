package schedule

import (
	"log/slog"

	"muster/job"
	"muster/sched"
	"muster/sched/cyclelog"
	"muster/sched/view"
	"muster/state"
)

// recordingPlanner records each scheduling cycle for muster sim replay, except cycles without
// pending jobs.
type recordingPlanner struct {
	inner  planner
	cycles *cyclelog.Log // nil after a write error
	log    *slog.Logger
}

// withRecording wraps p in a recordingPlanner if recording is enabled.
func (s *Scheduler) withRecording(p planner) planner {
	if s.RecordDir == "" {
		return p
	}
	cycles, err := cyclelog.Open(s.RecordDir, s.KeepCycles)
	if err != nil {
		s.Log.Warn("failed to open the cycle log; scheduling cycles will not be recorded", "err", err)
		return p
	}
	return &recordingPlanner{inner: p, cycles: cycles, log: s.Log}
}

// plan implements planner. A write error disables recording but does not affect scheduling.
func (r *recordingPlanner) plan(snap *state.Snapshot, now job.Time, quick bool) *sched.Plan {
	plan := r.inner.plan(snap, now, quick)
	if r.cycles == nil || len(plan.Starts)+len(plan.Diagnoses) == 0 {
		return plan
	}
	if err := r.cycles.AddView(snap, r.view(snap), now, cycleBudget(quick), plan); err != nil {
		r.log.Warn("failed to record scheduling cycle; recording disabled", "err", err)
		r.cycles = nil
	}
	return plan
}

func (r *recordingPlanner) view(snap *state.Snapshot) *view.View { return r.inner.view(snap) }
