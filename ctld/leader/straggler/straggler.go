// Package straggler finds nodes that are persistently slower than the other nodes of a job
// (sbatch --on-straggler).
//
// The samples arrive with heartbeats and stay in the leader's memory, so a new leader starts its
// windows from the beginning. Only findings are committed.
package straggler

import (
	"context"
	"time"

	"muster/api"
	"muster/conf/settings"
	"muster/ctld/leader/straggler/pace"
	"muster/ctld/leader/task"
	"muster/job"
	"muster/state"
)

const (
	// samplesPerWindow is how often the nodes' latest heartbeats are read in each window, unless
	// maxSampleInterval requires more.
	samplesPerWindow = 10
	// maxSampleInterval also bounds the time until a new window length takes effect.
	maxSampleInterval = 5 * time.Second
	// slowWindows is how many windows in a row a node must be slow in to count as a straggler.
	slowWindows = 3
)

// Detector compares the nodes of each running job during one term of leadership.
type Detector struct {
	Env *task.Env
	// Live returns the latest heartbeat of a node.
	Live func(node string) (api.NodeLive, bool)

	jobs task.JobWatchlist
}

// watch is the comparison of the nodes of one run.
type watch struct {
	nodes       pace.Comparison
	windowStart job.Time
	sampledAt   job.Time
}

// Run samples and compares nodes until ctx is canceled.
func (d *Detector) Run(ctx context.Context) {
	var watches map[state.Run]*watch
	for {
		interval := maxSampleInterval
		if window := windowOf(&d.Env.Core.Snapshot().Cluster().Recovery); window > 0 {
			d.Env.Measure(ctx, func() { watches = d.update(ctx, watches) })
			interval = min(interval, window/samplesPerWindow)
		} else {
			watches = nil
			d.jobs = task.JobWatchlist{} // it would keep an old snapshot in memory
		}
		if !d.Env.Sleep(ctx, interval) {
			return
		}
	}
}

func windowOf(config *settings.Recovery) time.Duration {
	return time.Duration(config.StragglerWindow) * time.Second
}

// update samples every watched job, acts on the windows that have ended, and returns the watches of the
// current runs.
func (d *Detector) update(ctx context.Context, previous map[state.Run]*watch) map[state.Run]*watch {
	snap := d.Env.Core.Snapshot()
	config := &snap.Cluster().Recovery
	now := d.Env.Core.Now()
	watches := map[state.Run]*watch{}
	for _, j := range d.jobs.Select(snap, (*job.Job).IsWatchedForStragglers) {
		run := state.RunOf(j)
		w := previous[run]
		if w == nil {
			w = &watch{windowStart: now}
		}
		watches[run] = w
		d.sample(w, j)
		w.sampledAt = now
		if now.Sub(w.windowStart) < windowOf(config) {
			continue
		}
		w.windowStart = now
		report := w.closeWindow(j, config)
		if len(report.Slow)+len(report.CaughtUp) > 0 {
			d.Env.Propose(ctx, "stragglers", report)
		}
	}
	return watches
}

// sample adds the latest heartbeat of each node of j that has sent one since the previous sample.
func (d *Detector) sample(w *watch, j *job.Job) {
	for _, share := range j.Alloc.Workers() {
		live, _ := d.Live(share.Name)
		if !share.IsInUse() || live.Usage == nil || live.UsageAt < w.sampledAt {
			continue
		}
		if load := live.Usage.Find(j.ID, j.Attempt.Number); load != nil {
			w.nodes.Add(share.Node, load.Pace)
		}
	}
}

// closeWindow returns the new stragglers of j, and the former stragglers that have caught up.
func (w *watch) closeWindow(j *job.Job, config *settings.Recovery) *state.ReportStragglers {
	thresholds := pace.Thresholds{Percent: int(config.StragglerPercent), Windows: slowWindows}
	w.nodes.CloseWindow(thresholds)
	report := &state.ReportStragglers{Run: state.RunOf(j)}
	for _, share := range j.Alloc.Workers() {
		verdict := w.nodes.Verdict(share.Node, thresholds)
		switch {
		case !share.IsInUse():
		case verdict.IsSlow && !j.Alloc.IsStraggler(share.Node):
			report.Slow = append(report.Slow, state.Straggler{Node: share.Node, Evidence: verdict.Evidence})
		case verdict.IsNormal && j.Alloc.IsStraggler(share.Node):
			report.CaughtUp = append(report.CaughtUp, share.Node)
		}
	}
	return report
}
