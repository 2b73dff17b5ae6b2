package noded

import (
	"context"
	"slices"
	"time"

	"muster/api/pb"
)

// terminateSteps terminates the steps that are still running after an attempt's script has exited.
// As slurm.conf(5) describes for KillWait, they get SIGCONT and SIGTERM and that much time to
// exit. A background srun of the script, and whatever it writes to, stay alive meanwhile. next is
// then called to kill any survivors, and must not block.
func (n *Node) terminateSteps(ctx context.Context, a *attempt, o *outcome, next func()) {
	n.steps.Sample(a.key) // last chance: exit records are useless for small tasks
	n.postFor(ctx, a, func() {
		tasks := n.taskPIDs(a)
		if !n.hasRunningSteps(a, tasks) || n.isLeaseExpired(a) {
			next()
			return
		}
		e := &pb.Termination{Attempt: toPBAttempt(a.key)}
		if o.code != 0 || o.signal != 0 {
			e.Reason = "FAILED"
		}
		n.steps.AnnounceJobEnd(a.key, e)
		n.beginKillWait(ctx, a, routeStepEnd)
		n.runBackground(ctx, a, func() { // not on a worker: this may take all of KillWait
			for backoff := 5 * time.Millisecond; ctx.Err() == nil && a.timeUntilKill() > 0 && n.hasRunningSteps(a, tasks); backoff = min(2*backoff, 100*time.Millisecond) {
				time.Sleep(backoff)
			}
			next()
		})
	})
}

// taskPIDs returns the PIDs of the attempt's running tasks. It runs on the event loop.
func (n *Node) taskPIDs(a *attempt) []int {
	var pids []int
	for _, s := range n.steps.RunningSteps(a.key, nil) {
		pids = append(pids, s.TaskPIDs...)
	}
	return pids
}

// hasRunningSteps reports whether a step of the attempt runs on this node, or a step started from
// this node runs anywhere. tasks is an earlier result of taskPIDs; it covers the tasks of a previous
// noded process, which belong to no step until their srun reconnects.
func (n *Node) hasRunningSteps(a *attempt, tasks []int) bool {
	if n.steps.HasSteps(a.key) {
		return true
	}
	pids, err := a.tracker.PIDs()
	return err == nil && slices.ContainsFunc(pids, func(pid int) bool {
		return slices.Contains(tasks, pid) || n.cfg.RunsStep != nil && n.cfg.RunsStep(pid)
	})
}
