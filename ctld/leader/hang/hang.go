// Package hang detects jobs that have stopped making progress (sbatch --hang-timeout).
//
// Each node measures the time since its last sign of progress (package noded/telemetry/progress). Progress on any
// node counts, so the leader queries all nodes of a job whenever its timeout could have passed. The
// measurements stay on the nodes, and a new leader continues with them.
package hang

import (
	"context"
	"time"

	"muster/api/pb"
	"muster/ctld/leader/task"
	"muster/ctld/nodes/nodecmd"
	"muster/internal/retry"
	"muster/job"
	"muster/state"
)

const (
	// responseTimeout is how long a node may take to respond, in addition to the work requested.
	responseTimeout = 2 * time.Second
	// retryDelay is the time between queries while a node does not respond, and the minimum time
	// between queries during a job's startup.
	retryDelay = time.Second
	// delayPerNode is added to retryDelay for each node of a starting job, so that large jobs are
	// queried less often.
	delayPerNode = 5 * time.Millisecond
	// minDelay is the minimum time between any two queries of a job.
	minDelay = 50 * time.Millisecond
	// maxInitialGrace bounds the time after a watch starts in which a job is not declared hung. After an
	// election, its srun may have been waiting for a leader.
	maxInitialGrace = 30 * time.Second
)

// Nodes is the part of the dispatcher that a Detector uses.
type Nodes interface {
	nodecmd.Sender
	LastHeard(node string) time.Time
}

// Detector watches the jobs with a hang timeout during one term of leadership.
type Detector struct {
	Env   *task.Env
	Nodes Nodes
}

// Run watches each job while it must make progress, until ctx is canceled.
func (d *Detector) Run(ctx context.Context) {
	workers := task.NewWorkers[state.Run](d.Env, "hang detection")
	unwatched := map[state.Run]bool{}
	workers.OnChange(ctx, func(snap, previous *state.Snapshot) {
		for id := range snap.DiffJobs(previous) {
			if run, ok := watchedRun(previous, id); ok && snap.WatchedJob(run) == nil {
				workers.Cancel(run)
				delete(unwatched, run)
			}
			if run, ok := watchedRun(snap, id); ok && (previous == nil || previous.WatchedJob(run) == nil) {
				unwatched[run] = true
			}
		}
		for run := range unwatched {
			if workers.IsBusy(run) {
				continue // the job has resumed before the watch from before its suspension has returned
			}
			delete(unwatched, run)
			workers.Start(run, func(ctx context.Context) state.Command {
				d.Env.Guard.Restart(ctx, "hang detection", func(ctx context.Context) { d.watch(ctx, run) })
				return nil
			})
		}
	})
}

// watchedRun returns the run of a job that must make progress in snap, which may be nil.
func watchedRun(snap *state.Snapshot, id job.ID) (state.Run, bool) {
	if snap == nil {
		return state.Run{}, false
	}
	j := snap.Job(id)
	if j == nil || !j.ExpectsProgress() {
		return state.Run{}, false
	}
	return state.RunOf(j), true
}

// watch checks a run repeatedly until ctx is canceled.
func (d *Detector) watch(ctx context.Context, run state.Run) {
	started := time.Now()
	for {
		delay := retryDelay
		if j := d.Env.Core.Snapshot().WatchedJob(run); j != nil {
			grace := min(time.Duration(j.Request.Recovery.HangTimeout)*time.Second, maxInitialGrace)
			delay = d.check(ctx, j, grace-time.Since(started))
		}
		if !d.Env.Sleep(ctx, delay+minDelay+retry.Jitter(minDelay)) {
			return
		}
	}
}

// check queries the nodes of a job, commits its first progress or its hang, and returns the time until
// the next check. The job is not hung while grace is positive.
func (d *Detector) check(ctx context.Context, j *job.Job, grace time.Duration) time.Duration {
	run := state.RunOf(j)
	nodes := nodecmd.WorkerNames(j)
	query := nodecmd.Progress(&pb.ProgressQuery{Attempt: toAttempt(j), Generation: run.Generation})
	now := d.Env.Core.Now()
	replies := query.AskAll(ctx, d.Nodes, nodes, responseTimeout)
	snap := d.Env.Core.Snapshot()
	views := make([]nodeProgress, len(nodes))
	for i, name := range nodes {
		n := snap.NodeByName(name)
		views[i] = nodeProgress{
			status:       replies[i].Result,
			silence:      time.Since(d.Nodes.LastHeard(name)),
			unresponsive: n != nil && n.UnresponsiveSince != 0,
		}
	}
	v := evaluateProgress(&j.Request.Recovery, j.Alloc.ProgressAt != 0, views)
	v.remaining = max(v.remaining, grace)
	if ctx.Err() != nil {
		return 0
	}
	if v.firstAge > 0 && j.Alloc.ProgressAt == 0 {
		d.Env.Propose(ctx, "first progress", &state.FirstProgress{Run: run, At: now.Add(-v.firstAge)})
	}
	switch {
	case v.remaining <= 0 && snap.MayBeStalled(j, now):
		return retryDelay
	case v.remaining <= 0:
		d.reportHang(ctx, j, v, now.Add(-v.idle))
		return retryDelay
	case v.isStarting:
		return min(v.remaining, retryDelay+time.Duration(len(nodes))*delayPerNode)
	}
	return v.remaining
}

// nodeProgress is the leader's knowledge of a job's progress on one node.
type nodeProgress struct {
	status       *pb.ProgressStatus // nil if the node did not respond
	silence      time.Duration      // since its last message of any kind
	unresponsive bool               // it is marked as not responding
}

// verdict combines the progress of all nodes of a job.
type verdict struct {
	isStarting bool          // the startup timeout applies
	timeout    time.Duration // the timeout that applies
	remaining  time.Duration // the job is hung unless this is positive
	idle       time.Duration // since the last progress on any node
	firstAge   time.Duration // since the first progress on any node; 0 if there was none
}

// evaluateProgress decides whether a job is hung. hasProgressed means that its first progress is already known.
func evaluateProgress(o *job.RecoveryOptions, hasProgressed bool, views []nodeProgress) verdict {
	v := verdict{idle: maxDuration}
	for _, w := range views {
		v.firstAge = max(v.firstAge, toDuration(w.status.GetFirstAgeMs()))
	}
	v.isStarting = !hasProgressed && v.firstAge == 0
	v.timeout = time.Duration(o.HangTimeout) * time.Second
	if v.isStarting {
		v.timeout = time.Duration(o.StartupSeconds()) * time.Second
	}
	v.remaining = startupLeft(o, views)
	isUncertain := len(views) == 0
	for _, w := range views {
		if w.status != nil {
			idle := toDuration(w.status.IdleMs)
			v.idle = min(v.idle, idle)
			// An extension can be withdrawn, so it delays the next check by one timeout at most.
			v.remaining = max(v.remaining, v.timeout-idle, min(toDuration(w.status.ExtensionMs), v.timeout))
			continue
		}
		// The job's progress may be visible only on the silent node. That node is ignored only if another
		// node has seen progress and can therefore tell that it has stopped.
		hasFailed := w.unresponsive && w.silence >= v.timeout && v.firstAge > 0
		isUncertain = isUncertain || !hasFailed
	}
	if isUncertain && v.remaining <= 0 {
		v.remaining = retryDelay
	}
	return v
}

// startupLeft returns the rest of an explicit startup timeout. Progress does not end it, because a script may
// print a banner and then load its data for minutes.
func startupLeft(o *job.RecoveryOptions, views []nodeProgress) time.Duration {
	var left time.Duration
	for _, w := range views {
		if w.status != nil {
			left = max(left, time.Duration(o.StartupTimeout)*time.Second-toDuration(w.status.RunningMs))
		}
	}
	return left
}

// maxDuration bounds the durations that a node reports.
const maxDuration = 10 * job.MaxHangTimeout * time.Second

func toDuration(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), maxDuration.Milliseconds())) * time.Millisecond
}

func toAttempt(j *job.Job) *pb.Attempt {
	return &pb.Attempt{Job: uint32(j.ID), Attempt: j.Attempt.Number}
}
