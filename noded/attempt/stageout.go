package attempt

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"muster/api/pb"
	"muster/job"
	"muster/noded/steps"
)

var errStageOutStopped = errors.New("the copy was stopped by the job's deadline, a cancellation or a preemption")

// stageOutState enforces the deadline of an attempt's stage-out.
type stageOutState struct {
	endMS int64  // on the attempt clock; 0 until it is known. It is never postponed.
	stop  func() // nil until the stage-out begins
	timer *time.Timer
	// needsAll is set if the script has succeeded although its node lacks a result.
	needsAll atomic.Bool
}

// applyStageOutEnd applies a termination to the deadline of the stage-out.
func (a *runner) applyStageOutEnd(e *pb.Termination) {
	if e.LacksResults {
		a.stageOut.needsAll.Store(true)
	}
	switch {
	case e.StageOutEndMs != 0:
		a.limitStageOut(e.StageOutEndMs)
	case e.Immediate && !e.KeepData:
		a.limitStageOut(a.clock.now())
	}
}

// limitStageOut makes the stage-out end by the given time.
func (a *runner) limitStageOut(endMS int64) {
	s := &a.stageOut
	if s.endMS == 0 || endMS < s.endMS {
		s.endMS = endMS
	}
	if s.stop == nil {
		return
	}
	if s.timer != nil {
		s.timer.Stop()
	}
	if left := a.clock.until(s.endMS); left > 0 {
		s.timer = a.after(left, s.stop)
	} else {
		s.stop()
	}
}

// runStageOut runs the hooks' output transfers in the background, and then calls done there, unless noded is stopping.
// The node sets its own deadline, because the leader may be unreachable. It runs on the event loop.
func (a *runner) runStageOut(done func(*pb.UnsavedResults)) {
	ctx, cancel := context.WithCancelCause(a.set.ctx)
	a.stageOut.stop = func() { cancel(errStageOutStopped) }
	settings := a.launch.GetScratch().GetStaging()
	now := job.Time(a.clock.now())
	a.limitStageOut(int64(job.StageOutDeadline(now, job.Time(a.deadlines.EndMS), seconds(settings.GetTimeoutS()), seconds(settings.GetOverrunS()))))
	a.runBackground(func() { // not on a worker: this may take hours
		defer cancel(nil)
		unsaved := a.hooks.TransferOut(ctx, a.stageOut.needsAll.Load())
		if a.set.ctx.Err() != nil {
			return
		}
		if unsaved != nil && unsaved.Missing == nil && a.launch.Batch { // another node may have what is missing
			results := job.UnsavedResults{Node: a.set.cfg.Node, Dir: unsaved.Dir, Cause: unsaved.Cause, KeptUntil: job.Time(unsaved.KeptUntilMs)}
			a.awaitOutput(steps.ErrorLine(errors.New(results.String())))
		}
		done(unsaved)
	})
}
