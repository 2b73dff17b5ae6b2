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
		if !n.hasRunningSteps(a) || n.isLeaseExpired(a) {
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
			for backoff := 5 * time.Millisecond; ctx.Err() == nil && a.timeUntilKill() > 0 && n.hasRunningSteps(a); backoff = min(2*backoff, 100*time.Millisecond) {
				time.Sleep(backoff)
			}
			next()
		})
	})
}

// hasRunningSteps reports whether a step of the attempt runs on this node, or a step started from
// this node runs anywhere.
func (n *Node) hasRunningSteps(a *attempt) bool {
	if n.steps.HasSteps(a.key) {
		return true
	}
	pids, err := a.tracker.PIDs()
	if err != nil || len(pids) == 0 {
		return false
	}
	nonStep := a.tracker.NonStepPIDs()
	if len(nonStep) < len(pids) { // tasks of a previous noded process, whose srun has not reconnected
		return true
	}
	return n.cfg.RunsStep != nil && slices.ContainsFunc(nonStep, n.cfg.RunsStep)
}
