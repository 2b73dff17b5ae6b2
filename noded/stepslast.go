package noded

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
)

// endSteps ends the steps that still run when the script of an attempt has ended, as slurm.conf(5)
// says of KillWait: they get SIGCONT and SIGTERM, and that long to end. An srun in the
// script's background lives on meanwhile, and so what it writes to. Then it calls next,
// beside the loop; what lives on is next's.
func (n *Node) endSteps(ctx context.Context, a *attempt, o *outcome, next func()) {
	n.steps.Sample(a.key) // the last chance: exit records say nothing of small tasks
	n.do(ctx, func() {
		if !n.stepsLeft(a) || n.frozen(a) {
			n.work(ctx, next)
			return
		}
		e := &pb.Ending{Attempt: attemptOf(a.key)}
		if o.code != 0 || o.signal != 0 {
			e.Why = "FAILED"
		}
		n.steps.SayEnding(a.key, e)
		n.steps.Signal(a.key, uint32(unix.SIGCONT), nil)
		n.steps.Signal(a.key, uint32(unix.SIGTERM), nil)
		until := time.Now().Add(n.goes.killWait)
		n.busy.Go(func() { // not as a worker: it may take all of KillWait
			for pause := 5 * time.Millisecond; ctx.Err() == nil && time.Now().Before(until) && n.stepsLeft(a); pause = min(2*pause, 100*time.Millisecond) {
				time.Sleep(pause)
			}
			n.work(ctx, next)
		})
	})
}

// stepsLeft tells whether a step of an attempt runs here, or one that was begun here runs anywhere.
func (n *Node) stepsLeft(a *attempt) bool {
	if n.steps.HasSteps(a.key) {
		return true
	}
	pids, err := a.box.PIDs()
	if err != nil || n.cfg.RunsStep == nil {
		return false
	}
	for _, pid := range pids {
		if n.cfg.RunsStep(pid) {
			return true
		}
	}
	return false
}
