// Package healthcheck schedules the runs of the site's HealthCheckProgram (slurm.conf(5)).
//
// Periodic runs are aligned to multiples of the interval in state time. They therefore keep their
// schedule across a failover, and write nothing to Raft. The run after the start of a node daemon is
// tracked in the replicated state (partition.Node.HealthCheckPending), because the node gets no
// jobs before it has ended.
package healthcheck

import (
	"context"
	"time"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/ctld/nodes/nodecmd"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const (
	tickInterval = time.Second
	// responseTimeout is how long after the program's timeout a node may take to respond.
	responseTimeout = 5 * time.Second
)

// Nodes sends commands to node daemons.
type Nodes interface {
	nodecmd.Sender
	// PostCommand does not wait, and does nothing if the node is not connected.
	PostCommand(node string, cmd *pb.NodeCommand)
}

// Runner schedules the HealthCheckProgram during one term of leadership.
type Runner struct {
	Env   *task.Env
	Nodes Nodes
}

// Run starts the runs that are due, once a second, until ctx is canceled.
func (r *Runner) Run(ctx context.Context) {
	starting := task.NewWorkers[job.NodeID](r.Env, "health check")
	previous := r.Env.Core.Now()
	var pending task.NodeWatchlist
	var agenda task.NodeAgenda
	starting.Every(ctx, tickInterval, func(snap, _ *state.Snapshot) {
		now := r.Env.Core.Now()
		config := &snap.Cluster().Programs.HealthCheck
		for _, n := range pending.Select(snap, func(n *partition.Node) bool { return n.HealthCheckPending && n.IsResponsive() }) {
			starting.Start(n.ID, func(ctx context.Context) state.Command { return r.runAtStart(ctx, config, n) })
		}
		r.runPeriodic(&agenda, snap, previous, now)
		previous = now
	})
}

// runPeriodic starts the periodic runs that fall into the time span (previous, now].
func (r *Runner) runPeriodic(agenda *task.NodeAgenda, snap *state.Snapshot, previous, now job.Time) {
	config := &snap.Cluster().Programs.HealthCheck
	if !config.IsPeriodic() {
		*agenda = task.NodeAgenda{} // it would keep an old snapshot in memory
		return
	}
	for _, n := range agenda.TakeDue(snap, now) {
		agenda.Schedule(n.ID, nextRun(config, n.ID, now))
		if isDue(config, n.ID, previous, now) && n.IsResponsive() && !n.HealthCheckPending && matchesState(config.States, n, snap.NodeUse(n.ID)) {
			r.Nodes.PostCommand(n.Name, nodecmd.RunHealthCheck().Message)
		}
	}
}

// runAtStart runs the program on a node whose daemon has started, and returns the command that admits
// the node. It returns nil if the node does not respond.
func (r *Runner) runAtStart(ctx context.Context, config *settings.HealthCheck, n *partition.Node) state.Command {
	if config.RunsAtStart(true) { // otherwise it has been disabled since the node registered
		runCtx, cancel := context.WithTimeout(ctx, time.Duration(config.Timeout)*time.Second+responseTimeout)
		defer cancel()
		if _, err := nodecmd.RunHealthCheck().Send(runCtx, r.Nodes, n.Name); err != nil {
			return nil
		}
	}
	return &state.HealthCheckExit{Node: n.ID, Started: n.Started}
}

// isDue reports whether a periodic run of a node falls into the time span (previous, now].
func isDue(config *settings.HealthCheck, id job.NodeID, previous, now job.Time) bool {
	return config.IsPeriodic() && nextRun(config, id, previous) <= now
}

// nextRun returns the time of a node's first periodic run after the given time.
func nextRun(config *settings.HealthCheck, id job.NodeID, after job.Time) job.Time {
	interval := job.Time(config.Interval) * 1000
	var offset job.Time
	if config.States&settings.HealthCheckCycle != 0 {
		// Fibonacci hashing spreads any range of node IDs evenly over the interval.
		const goldenRatio = 0x9e37 // in units of 2^-16
		offset = interval * job.Time(uint16(id)*goldenRatio) >> 16
	}
	return ((after+offset)/interval+1)*interval - offset
}

// matchesState reports whether HealthCheckNodeState selects a node. use is nil if it has no jobs.
func matchesState(states settings.HealthCheckStates, n *partition.Node, use *state.NodeUse) bool {
	size := n.Size()
	switch {
	case n.State == partition.NodeFuture || n.Flags&(partition.NodeRebootIssued|partition.NodeInvalidReg) != 0:
		return false
	case states&settings.HealthCheckAny == settings.HealthCheckAny:
		return true
	case use != nil && size.Occupancy(use.BusyCPUs(&size)) != partition.Allocated:
		return states&settings.HealthCheckMixed != 0
	case use != nil:
		return states&settings.HealthCheckAlloc != 0
	case n.State != partition.NodeUp:
		return false
	case n.WithHealth().Flags&partition.NodeDrain != 0: // as sinfo shows it
		return states&settings.HealthCheckIdle != 0
	}
	return states&(settings.HealthCheckIdle|settings.HealthCheckNondrainedIdle) != 0
}
