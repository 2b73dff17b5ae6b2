package metrics

import (
	"context"

	"muster/api"
)

// schedulerMetrics are the figures of sdiag. One cycle both schedules and backfills, so the metrics
// of Slurm's two schedulers describe the same cycles.
var schedulerMetrics = []slurmMetric[api.StatsReply]{
	{"backfilled_jobs", "Jobs started by backfill.", func(s *api.StatsReply) float64 { return float64(s.Backfilled) }},
	{"last_backfilled_jobs", "Jobs started by backfill.", func(s *api.StatsReply) float64 { return float64(s.Backfilled) }},
	{"bf_cycle_cnt", "Scheduling cycles.", func(s *api.StatsReply) float64 { return float64(s.Cycles.Count) }},
	{"bf_cycle_last", "Duration of the last cycle, in microseconds.", func(s *api.StatsReply) float64 { return float64(s.Cycles.Last) }},
	{"bf_cycle_max", "Duration of the longest cycle, in microseconds.", func(s *api.StatsReply) float64 { return float64(s.Cycles.Max) }},
	{"bf_cycle_tot", "Duration of all cycles, in microseconds.", func(s *api.StatsReply) float64 { return float64(s.Cycles.Sum) }},
	{"bf_mean_cycle", "Mean duration of a cycle, in microseconds.", meanCycle},
	{"bf_depth_mean", "Mean number of jobs that a cycle evaluated.", meanDepth},
	{"bf_try_depth_mean", "Mean number of jobs that a cycle evaluated.", meanDepth},
	{"bf_depth_tot", "Jobs that all cycles evaluated.", func(s *api.StatsReply) float64 { return float64(s.Cycles.DepthSum) }},
	{"bf_depth_try_tot", "Jobs that all cycles evaluated.", func(s *api.StatsReply) float64 { return float64(s.Cycles.DepthSum) }},
	{"bf_last_depth", "Jobs that the last cycle evaluated.", func(s *api.StatsReply) float64 { return float64(s.Cycles.LastDepth) }},
	{"bf_last_depth_try", "Jobs that the last cycle evaluated.", func(s *api.StatsReply) float64 { return float64(s.Cycles.LastDepth) }},
	{"bf_queue_len", "Queue length in the last cycle.", func(s *api.StatsReply) float64 { return float64(s.Cycles.QueueLen) }},
	{"bf_queue_len_mean", "Mean queue length.", meanDepth},
	{"bf_queue_len_tot", "Sum of the queue lengths in all cycles.", func(s *api.StatsReply) float64 { return float64(s.Cycles.DepthSum) }},
	{"bf_exit_end", "Cycles that reached the end of the queue.", func(s *api.StatsReply) float64 { return float64(s.Cycles.Count) }},
	{"bf_when_last_cycle", "Unix time of the last cycle.", func(s *api.StatsReply) float64 { return float64(s.LastCycle.Unix()) }},
	{"schedule_cycle_cnt", "Scheduling cycles.", func(s *api.StatsReply) float64 { return float64(s.Cycles.Count) }},
	{"schedule_cycle_depth", "Jobs that all cycles evaluated.", func(s *api.StatsReply) float64 { return float64(s.Cycles.DepthSum) }},
	{"schedule_cycle_last", "Duration of the last cycle, in microseconds.", func(s *api.StatsReply) float64 { return float64(s.Cycles.Last) }},
	{"schedule_cycle_max", "Duration of the longest cycle, in microseconds.", func(s *api.StatsReply) float64 { return float64(s.Cycles.Max) }},
	{"schedule_cycle_tot", "Duration of all cycles, in microseconds.", func(s *api.StatsReply) float64 { return float64(s.Cycles.Sum) }},
	{"schedule_queue_len", "Queue length in the last cycle.", func(s *api.StatsReply) float64 { return float64(s.Cycles.QueueLen) }},
	{"sched_exit_end", "Cycles that reached the end of the queue.", func(s *api.StatsReply) float64 { return float64(s.Cycles.Count) }},
	{"sched_mean_cycle", "Mean duration of a cycle, in microseconds.", meanCycle},
	{"sched_mean_depth_cycle", "Mean number of jobs that a cycle evaluated.", meanDepth},
	{"sched_stats_timestamp", "Unix time of these statistics.", func(s *api.StatsReply) float64 { return float64(s.Now.Unix()) }},
	{"sdiag_job_states_ts", "Unix time of the counts of pending and running jobs.", func(s *api.StatsReply) float64 { return float64(s.Now.Unix()) }},
	{"sdiag_jobs_canceled", "Jobs canceled.", func(s *api.StatsReply) float64 { return float64(s.Jobs.Cancelled) }},
	{"sdiag_jobs_completed", "Jobs completed.", func(s *api.StatsReply) float64 { return float64(s.Jobs.Completed) }},
	{"sdiag_jobs_failed", "Jobs failed.", func(s *api.StatsReply) float64 { return float64(s.Jobs.Failed) }},
	{"sdiag_jobs_pending", "Pending jobs.", func(s *api.StatsReply) float64 { return float64(s.Jobs.Pending) }},
	{"sdiag_jobs_running", "Running jobs.", func(s *api.StatsReply) float64 { return float64(s.Jobs.Running) }},
	{"sdiag_jobs_started", "Jobs started.", func(s *api.StatsReply) float64 { return float64(s.Jobs.Started) }},
	{"sdiag_jobs_submitted", "Jobs submitted.", func(s *api.StatsReply) float64 { return float64(s.Jobs.Submitted) }},
	{"server_thread_cnt", "Client RPCs in progress.", func(s *api.StatsReply) float64 { return float64(s.Threads) }},
}

func meanCycle(s *api.StatsReply) float64 { return float64(s.Cycles.Sum / max(s.Cycles.Count, 1)) }

func meanDepth(s *api.StatsReply) float64 { return float64(s.Cycles.DepthSum / max(s.Cycles.Count, 1)) }

// collectSlurmScheduler adds the leader's statistics, or nothing if the leader cannot be reached.
func (e *Exporter) collectSlurmScheduler(ctx context.Context, f *families) {
	if live := e.Live(ctx); live != nil {
		addSlurmMetrics(f, "slurm_", schedulerMetrics, newRow(&live.Stats))
	}
}
