package schedule

import (
	"log/slog"

	"muster/job"
	"muster/sched"
	"muster/sched/cyclelog"
	"muster/state"
)

// recording is a planner whose cycles are recorded, for muster sim replay. Cycles
// in which nothing waits are not.
type recording struct {
	planner
	cycles *cyclelog.Log // nil: recording has failed
	log    *slog.Logger
}

// recorded makes a planner record its cycles if the scheduler is told to.
func (s *Scheduler) recorded(p planner) planner {
	if s.Cycles == "" {
		return p
	}
	cycles, err := cyclelog.Open(s.Cycles, s.KeepCycles)
	if err != nil {
		s.Log.Warn("cycles of the planner are not recorded", "error", err)
		return p
	}
	return &recording{planner: p, cycles: cycles, log: s.Log}
}

// plan implements planner. That a cycle cannot be recorded keeps no job waiting.
func (r *recording) plan(snap *state.Snapshot, now job.Time, quick bool) *sched.Plan {
	plan := r.planner.plan(snap, now, quick)
	if r.cycles == nil || len(plan.Starts)+len(plan.Diagnoses) == 0 {
		return plan
	}
	if err := r.cycles.Add(snap, now, cycleBudget(quick), plan); err != nil {
		r.log.Warn("cycles of the planner are no longer recorded", "error", err)
		r.cycles = nil
	}
	return plan
}
