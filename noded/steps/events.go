package steps

import (
	"context"

	"muster/noded/shepherd"
)

// HandleEvent processes a shepherd event about a step task or a task epilog. It returns false if
// the event concerns neither.
func (r *Runner) HandleEvent(ctx context.Context, e *shepherd.Event) bool {
	return r.handleEpilogEvent(e) || r.handleTaskEvent(ctx, e)
}

// handleTaskEvent passes a shepherd event to the task's goroutine. It returns false if the event
// is not about a task.
func (r *Runner) handleTaskEvent(ctx context.Context, e *shepherd.Event) bool {
	k := e.Key()
	if k.Step == 0 {
		return false
	}
	if o := r.orphans[k]; o != nil {
		o.last = e
		if e.Exited != nil {
			r.host.TasksEnded(ctx, k.AttemptKey())
		}
		return true
	}
	ended := e.Failed != nil || e.Exited != nil
	if r.tasks[k] == nil && ended {
		r.host.Shepherd().Ack(k) // a duplicate, resent after the connection broke
	}
	if t := r.tasks[k]; t != nil && e.MessageWritten == nil && !(e.Started != nil && t.startDelivered) {
		if e.Started != nil {
			t.startDelivered = true
			t.loopPID = e.Started.PID
		}
		if e.Started != nil && t.step.killed {
			t.kill()
		}
		if e.Failed != nil && e.Failed.Fault == shepherd.FaultNode {
			r.host.LaunchFailed(t.step.job.Launch)
		}
		if e.Exited != nil {
			t.applyExcuse(e.Exited)
			r.host.TaskExited(e.Exited)
		}
		if ended {
			delete(r.tasks, k)
			t.noteEnd(e)
		}
		t.events <- e
	}
	return true
}

// ShepherdDied fails the tasks and epilogs of the selected attempts after the shepherd has died,
// since their exit status is lost.
func (r *Runner) ShepherdDied(selected func(attempt shepherd.Key) bool) {
	for k, o := range r.orphans {
		if selected(k.AttemptKey()) {
			o.last = &shepherd.Event{Failed: r.lostFailure(k)}
		}
	}
	for k := range r.epilogs {
		if selected(k.AttemptKey()) {
			r.finishEpilog(k, processResult{failure: r.lostFailure(k)})
		}
	}
	for k, t := range r.tasks {
		if selected(k.AttemptKey()) {
			delete(r.tasks, k)
			t.events <- &shepherd.Event{Failed: r.lostFailure(k)}
		}
	}
}

// lostFailure returns the failure reported for a task whose exit status is lost.
func (r *Runner) lostFailure(k shepherd.Key) *shepherd.Failure {
	return &shepherd.Failure{Key: k, Fault: shepherd.FaultNode, Text: "the shepherd of node " + r.cfg.Node + " died"}
}
