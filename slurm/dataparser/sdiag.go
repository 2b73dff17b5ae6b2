package dataparser

import (
	"strings"
	"time"

	"muster/api"
	"muster/slurm"
)

// WriteStats writes the controller's counters in the format of sdiag --json.
func WriteStats(w *Writer, s *api.StatsReply) {
	c := &s.Cycles
	mean := func(sum uint64) int64 {
		if c.Count == 0 {
			return 0
		}
		return int64(sum / c.Count)
	}
	w.Map("statistics", func() {
		if w.Version <= V44 {
			w.Int("parts_packed", 1)
		}
		w.SetNumber("req_time", s.Now.Unix())
		w.SetNumber("req_time_start", s.Started.Unix())
		w.Int("server_thread_count", int64(s.Threads))
		w.Int("agent_queue_size", 0)
		w.Int("agent_count", 0)
		w.Int("agent_thread_count", 0)
		w.Int("dbd_agent_queue_size", 0)
		w.Int("gettimeofday_latency", 0)
		w.Int("schedule_cycle_max", int64(c.Max))
		w.Int("schedule_cycle_last", int64(c.Last))
		w.Int("schedule_cycle_total", int64(c.Count))
		w.Int("schedule_cycle_sum", int64(c.Sum))
		w.Int("schedule_cycle_mean", mean(c.Sum))
		w.Int("schedule_cycle_mean_depth", mean(c.DepthSum))
		w.Int("schedule_cycle_per_minute", int64(c.Count)/max(1, int64(s.Now.Sub(s.Started)/time.Minute)))
		w.Int("schedule_cycle_depth", int64(c.DepthSum))
		writeExitCounts(w, "schedule_exit", "end_job_queue default_queue_depth max_job_start max_rpc_cnt max_sched_time licenses", c.Count)
		w.Int("schedule_queue_length", int64(c.QueueLen))
		w.Int("jobs_submitted", int64(s.Jobs.Submitted))
		w.Int("jobs_started", int64(s.Jobs.Started))
		w.Int("jobs_completed", int64(s.Jobs.Completed))
		w.Int("jobs_canceled", int64(s.Jobs.Cancelled))
		w.Int("jobs_failed", int64(s.Jobs.Failed))
		w.Int("jobs_pending", int64(s.Jobs.Pending))
		w.Int("jobs_running", int64(s.Jobs.Running))
		w.SetNumber("job_states_ts", s.Now.Unix())
		w.Int("bf_backfilled_jobs", int64(s.Backfilled))
		w.Int("bf_last_backfilled_jobs", int64(s.Backfilled))
		writeBackfillStats(w, s)
		w.List("rpcs_by_message_type", func() {
			for _, call := range slurm.RPCs(s.Calls) {
				w.Map("", func() {
					w.Int("type_id", int64(call.Type))
					w.String("message_type", call.Name)
					w.Int("count", int64(call.Count))
					for _, k := range []string{"queued", "dropped", "cycle_last", "cycle_max"} {
						w.Int(k, 0)
					}
					w.Int("total_time", int64(call.Time))
					w.SetNumber("average_time", int64(call.Mean()))
				})
			}
		})
		w.List("rpcs_by_user", func() {
			for _, u := range s.Users {
				w.Map("", func() {
					w.Int("user_id", int64(u.UID))
					w.String("user", u.User)
					w.Int("count", int64(u.Count))
					w.Int("total_time", int64(u.Sum))
					w.SetNumber("average_time", int64(u.Sum/max(1, u.Count)))
				})
			}
		})
		w.List("pending_rpcs", func() {})
		w.List("pending_rpcs_by_hostlist", func() {})
	})
}

// WriteAccountingStats writes the counters of the accounting queries in the format of slurmdbd's
// statistics. Muster has no rollups, and does not count these RPCs for each user.
func WriteAccountingStats(w *Writer, s *api.StatsReply) {
	w.Map("statistics", func() {
		w.Int("time_start", s.Started.Unix())
		w.Map("rollups", func() {})
		w.List("RPCs", func() {
			for _, call := range s.Calls {
				if call.Method != api.MethodAccounting.Name && call.Method != api.MethodAccountingList.Name {
					continue
				}
				w.Map("", func() {
					w.String("rpc", call.Method)
					w.Int("count", int64(call.Count))
					w.Map("time", func() {
						w.Int("average", int64(call.Sum/max(1, call.Count)))
						w.Int("total", int64(call.Sum))
					})
				})
			}
		})
		w.List("users", func() {})
	})
}

// writeBackfillStats writes the backfill counters. Every scheduling cycle includes backfill, so
// they equal those of the main scheduler.
func writeBackfillStats(w *Writer, s *api.StatsReply) {
	c := &s.Cycles
	mean := func(sum uint64) int64 { return int64(sum / max(1, c.Count)) }
	w.Int("bf_backfilled_het_jobs", 0)
	w.Int("bf_cycle_counter", int64(c.Count))
	w.Int("bf_cycle_mean", mean(c.Sum))
	w.Int("bf_depth_mean", mean(c.DepthSum))
	w.Int("bf_depth_mean_try", mean(c.DepthSum))
	w.Int("bf_cycle_sum", int64(c.Sum))
	w.Int("bf_cycle_last", int64(c.Last))
	w.Int("bf_cycle_max", int64(c.Max))
	writeExitCounts(w, "bf_exit", "end_job_queue bf_max_job_start bf_max_job_test bf_max_time bf_node_space_size state_changed", c.Count)
	w.Int("bf_last_depth", int64(c.LastDepth))
	w.Int("bf_last_depth_try", int64(c.LastDepth))
	w.Int("bf_depth_sum", int64(c.DepthSum))
	w.Int("bf_depth_try_sum", int64(c.DepthSum))
	w.Int("bf_queue_len", int64(c.QueueLen))
	w.Int("bf_queue_len_mean", mean(c.DepthSum))
	w.Int("bf_queue_len_sum", int64(c.DepthSum))
	w.Int("bf_table_size", 0)
	w.Int("bf_table_size_sum", 0)
	w.Int("bf_table_size_mean", 0)
	w.SetNumber("bf_when_last_cycle", s.LastCycle.Unix())
	w.Bool("bf_active", false)
}

// writeExitCounts writes an object with one counter for each space-separated key. The first is n;
// the others count events that never occur in Muster and are 0.
func writeExitCounts(w *Writer, name, keys string, n uint64) {
	w.Map(name, func() {
		for i, k := range strings.Fields(keys) {
			if i > 0 {
				n = 0
			}
			w.Int(k, int64(n))
		}
	})
}
