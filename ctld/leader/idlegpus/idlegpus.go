// Package idlegpus reports the jobs that have left GPUs unused for [policy] idle_gpu_notice.
//
// The nodes count the idle time, and the replicated state knows what has been reported, so a new leader
// continues where the last one stopped. Only findings that are news are committed.
package idlegpus

import (
	"context"
	"time"

	"muster/api"
	"muster/ctld/leader/task"
	"muster/job"
	"muster/state"
)

const (
	// interval is the time between two looks at the jobs.
	interval = 10 * time.Second
	// settleSeconds is how long a report may wait for further GPUs to reach the period. No period is shorter.
	settleSeconds = 60
)

// Reporter reports idle GPUs during one term of leadership.
type Reporter struct {
	Env *task.Env
	// Use returns a job's use according to the recent heartbeats of its nodes.
	Use func(*state.Snapshot, *job.Job) api.TopJob

	jobs task.JobWatchlist
}

// Run reports idle GPUs until ctx is canceled.
func (r *Reporter) Run(ctx context.Context) {
	r.Env.Every(ctx, interval, func(snap, _ *state.Snapshot) {
		if report := r.findNews(snap, r.Env.Core.Now()); report != nil {
			r.Env.Propose(ctx, "idle GPUs", report)
		}
	})
}

// findNews returns the report that is due, or nil. What does not fit is left to the next pass.
func (r *Reporter) findNews(snap *state.Snapshot, now job.Time) *state.ReportIdleGPUs {
	if snap.Version() < 2 {
		return nil
	}
	period := snap.Cluster().IdleGPUs.NoticeSeconds()
	var findings []state.IdleFinding
	for _, j := range r.jobs.Select(snap, (*job.Job).IsExpectedToUseGPUs) {
		use := r.Use(snap, j)
		idle := use.Load.IdleSeconds.AtLeast(period)
		// GPUs that fell idle together reach the period a few heartbeats apart, and belong in one report.
		isSettling := idle.Count > 0 && idle.LongestSeconds-period < settleSeconds && use.Load.IdleSeconds.AtLeast(period-settleSeconds).Count > idle.Count
		// Missing measurements, as after a failover, must not look as if GPUs were in use again.
		isKnown := uint64(use.Load.GPUs.Measured) >= use.GPUs || idle.Count > 0 && j.Attempt.Idle != job.WhollyIdle
		if isKnown && !isSettling && len(findings) < state.MaxIdleFindings && snap.IsIdleNews(j, idle, now) {
			findings = append(findings, state.IdleFinding{Run: state.RunOf(j), Idle: idle})
		}
	}
	if findings == nil {
		return nil
	}
	return &state.ReportIdleGPUs{Findings: findings}
}
