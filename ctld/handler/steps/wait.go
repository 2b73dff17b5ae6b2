package steps

import (
	"context"
	"time"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

const (
	// listingDelay is how long a step waits before it is listed, so that short waits cost no log entries.
	listingDelay = 2 * time.Second
	// unlistingTimeout bounds the removal of a step whose srun has gone.
	unlistingTimeout = 5 * time.Second
)

// stepWait lists a request among the waiting steps of its job. It tries that once, so that a long queue of steps costs
// at most two more log entries for each. The list only informs, so a failure to change it does not fail the step.
type stepWait struct {
	core     service.Core
	r        *service.Request
	req      *api.StepRequest
	since    job.Time
	hasTried bool
}

// await blocks until the state has changed since snap, or until it is time to list the step. l may be nil.
func (w *stepWait) await(ctx context.Context, snap *state.Snapshot, j *job.Job, l *stepLayout) error {
	hasRoom := len(j.Attempt.WaitingSteps) < job.MaxWaitingSteps
	if w.hasTried || !hasRoom || l == nil || l.lacks == "" || w.req.Dequeue || snap.Version() < 2 {
		return service.Await(ctx, w.core.Changed(snap), 0)
	}
	if left := w.since.Add(listingDelay).Sub(w.core.Now()); left > 0 {
		untilDue, cancel := context.WithTimeout(ctx, left)
		defer cancel()
		_ = service.Await(untilDue, w.core.Changed(snap), 0) // only the end of ctx is an error
		return ctx.Err()
	}
	w.hasTried = true
	step := job.WaitingStep{Host: w.req.Host, PID: w.req.PID, Name: w.req.Name, Tasks: l.tasks, Since: w.since, Resource: l.lacks, Node: l.lacksOn}
	w.propose(ctx, &state.StepWait{Job: j.ID, Attempt: j.Attempt.Number, Step: step.Bounded()})
	return ctx.Err()
}

// end removes the step from the list, unless its start has done so.
func (w *stepWait) end(ctx context.Context) {
	j := w.core.Snapshot().Job(w.req.Job)
	if !w.hasTried || j == nil || !j.State.IsActive() || j.WaitingStepIndex(w.req.Host, w.req.PID) < 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unlistingTimeout)
	defer cancel()
	step := job.WaitingStep{Host: w.req.Host, PID: w.req.PID}
	w.propose(ctx, &state.StepWait{Job: j.ID, Attempt: j.Attempt.Number, Step: step.Bounded(), IsOver: true})
}

// propose commits a command without the request's ID, which belongs to the creation of the step.
func (w *stepWait) propose(ctx context.Context, c *state.StepWait) {
	_, _ = w.r.Propose(ctx, w.core, state.NewEnvelope(c, w.r.Actor(), state.RequestID{})) // see stepWait
}
