// Package healthtest starts site-defined health tests on repaired and on idle nodes, and cancels
// the test jobs that cannot start or that delay other jobs.
//
// Pending tests and results are in the replicated state, and the state machine records a result
// when its job ends. A new leader therefore continues where the previous one stopped, except that
// it measures idle time from the start of its term.
package healthtest

import (
	"context"
	"time"

	"muster/ctld/leader/task"
	"muster/ctld/leader/testjob"
	"muster/job"
	"muster/sched"
	"muster/state"
)

// tickInterval is how often a Runner looks for tests to start or cancel.
const tickInterval = 500 * time.Millisecond

// Jobs submits jobs and explains why they wait.
type Jobs interface {
	Diagnosis(job.ID) (sched.Diagnosis, bool)
	Propose(ctx context.Context, e state.Envelope, blobs ...state.Blob) (state.Result, uint64, error)
}

// Runner starts and cancels health tests during one term of leadership.
type Runner struct {
	Env  *task.Env
	Jobs Jobs
	// Envelope wraps a command that the controller issues on its own behalf.
	Envelope func(state.Command) state.Envelope

	tracked *tracker // nil while there is nothing to do
}

// Run starts and cancels tests until ctx is canceled. While no tests are configured, it does not
// read the job table and proposes nothing.
func (r *Runner) Run(ctx context.Context) {
	r.tracked = nil // a panic may have left it inconsistent
	r.Env.Every(ctx, tickInterval, func(_, _ *state.Snapshot) { r.reconcile(ctx) })
}

// reconcile proposes the submissions and cancellations that are due.
func (r *Runner) reconcile(ctx context.Context) {
	snap := r.Env.Core.Snapshot()
	hasTests := snap.Cluster() != nil && len(snap.Cluster().Health.Tests) > 0
	if !hasTests && r.tracked == nil {
		return
	}
	now := r.Env.Core.Now()
	if r.tracked == nil {
		r.tracked = newTracker(now)
	}
	r.tracked.update(snap, now)
	if !hasTests && len(r.tracked.active) == 0 {
		r.tracked = nil
		return
	}
	for _, cmd := range newPlan(r.tracked, r.Jobs.Diagnosis, r.Env.Log, now).commands(ctx) {
		r.propose(ctx, cmd, now)
	}
}

// propose commits a command, and schedules a retry if a submission fails.
func (r *Runner) propose(ctx context.Context, cmd state.Command, now job.Time) {
	submit, isSubmit := cmd.(*state.Submit)
	var blobs []state.Blob
	if isSubmit {
		blobs = append(blobs, testjob.Script())
	}
	result, _, err := r.Jobs.Propose(ctx, r.Envelope(cmd), blobs...)
	if !isSubmit || ctx.Err() != nil {
		return // a cancellation is repeated for as long as it is needed
	}
	request := &submit.Jobs[0].Request
	log := r.Env.Log.With("test", request.HealthTest.Name, "nodes", request.Placement.Nodes, "trigger", request.HealthTest.Trigger.String())
	if err != nil || result.Code != state.OK {
		log.Warn("failed to submit a health test", "reason", result.Text, "err", err)
		r.tracked.postponeJob(request, now)
		return
	}
	log.Info("submitted a health test", "job", result.Jobs[0])
}
