package attempt

import (
	"fmt"
	"time"

	"muster/api/pb"
	"muster/job"
	"muster/noded/attempt/lifecycle"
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
	default: // a script that is still starting fails by itself, with the reason in its output
		a.set.Steps.WriteError(a.key, reason)
		a.after(viewLossDelay, end)
	}
}
