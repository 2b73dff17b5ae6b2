package attempt

import (
	"context"
	"errors"
	"fmt"
	"time"

	"muster/api/pb"
	"muster/job"
	"muster/noded/attempt/lifecycle"
	"muster/noded/link"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// viewLossDelay is how long a node without the batch script leaves it to the leader to end an attempt that has lost its view. If
// srun learned of it first, its failure would end the job without the cause.
const viewLossDelay = 2 * time.Second

// handleViewLoss fails an attempt that cannot see its snapshot.
func (a *runner) handleViewLoss(loss *shepherd.ViewLoss) {
	if a.end.hasLostView || a.data.isParked || a.phase == lifecycle.Released || a.deadlines.Ending != nil {
		return
	}
	a.end.hasLostView = true
	cfg := &a.set.cfg
	reason := fmt.Errorf("on node %s, %s", cfg.Node, loss.Text)
	cfg.Log.Warn("job has lost its snapshot", "job", a.key.Job, "attempt", a.key.Attempt, "err", loss.Text)
	a.report(&pb.Report{AtMs: a.clock.now(), LostSnapshot: true, Detail: reason.Error()})
	cfg.Journal.FlushSoon()
	end := func() { a.terminate(&pb.Termination{State: uint32(job.Failed)}) }
	switch {
	case a.phase == lifecycle.Running:
		a.writeOutput(steps.ErrorLine(reason))
		end()
	case a.phase.HasEnded():
	case a.phase.IsWaiting(): // no step can have reached this node
		a.terminate(&pb.Termination{State: uint32(job.Failed), SnapshotLoss: link.Truncate(reason.Error())})
	default: // a script that is still starting fails by itself, with the reason in its output
		a.set.Steps.WriteError(a.key, reason)
		a.after(viewLossDelay, end)
	}
}

// checkSnapshot runs outside the event loop. If the node cannot read the snapshot, it has the attempt terminated.
func (a *runner) checkSnapshot(ctx context.Context) error {
	err := a.hooks.CheckSnapshot(ctx)
	if err != nil && ctx.Err() == nil {
		a.post(func() { a.handleViewLoss(&shepherd.ViewLoss{Key: a.key, Text: err.Error()}) })
	}
	return err
}

// recheckSnapshot repeats the check of an adopted attempt for which the leader may be waiting. An attempt without a script is
// always adopted as started, because nothing on the node tells whether it has, and a running one must not be launched again.
func (a *runner) recheckSnapshot() {
	if !a.isAdopted() || a.phase != lifecycle.Holding || !a.launch.GetSnapshot().GetCheck() || a.start.hasRechecked {
		return
	}
	a.start.hasRechecked = true
	a.runBackground(func() {
		if a.checkSnapshot(a.set.ctx) != nil {
			return
		}
		a.post(func() {
			if !a.isEnding() {
				a.reportStaged()
			}
		})
	})
}

// tellOfLoss writes to the output of a launched script why another node has lost the snapshot.
func (a *runner) tellOfLoss(reason string) {
	switch line := steps.ErrorLine(errors.New(reason)); a.phase {
	case lifecycle.Starting:
		a.output.queued += line
	case lifecycle.Running:
		a.writeOutput(line)
	}
}

// launchLossMessage creates the output of a script that will not run, with the reason.
func (a *runner) launchLossMessage(script *shepherd.Spec, reason string) {
	spec := failureSpec(script, errors.New(reason))
	spec.MountNamespace.View = nil // it may be what this node lacks, like the next two
	spec.Dir = "/"
	spec.Stdin = ""
	a.enter(lifecycle.Starting)
	a.set.cfg.Shepherd.Launch(spec)
	a.after(a.facts().KillWait, func() {
		if a.phase == lifecycle.Starting { // the output file hangs
			a.killScript()
		}
	})
}
