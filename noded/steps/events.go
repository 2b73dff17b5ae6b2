package steps

import (
	"context"

	"golang.org/x/sys/unix"

	"muster/noded/shepherd"
)

// Take takes the shepherd's word on a task, or on a program that runs after one; false if
// it is on neither.
func (r *Runner) Take(ctx context.Context, e *shepherd.Event) bool {
	return r.epilogEvent(e) || r.taskEvent(ctx, e)
}

// taskEvent passes the shepherd's word on a task to its goroutine; false if it
// is none of a task's.
func (r *Runner) taskEvent(ctx context.Context, e *shepherd.Event) bool {
	var k shepherd.Key
	switch {
	case e.Started != nil:
		k = e.Started.Key
	case e.Failed != nil:
		k = e.Failed.Key
	case e.Exited != nil:
		k = e.Exited.Key
	case e.Noted != nil:
		k = *e.Noted
	}
	if k.Step == 0 {
		return false
	}
	if o := r.orphans[k]; o != nil {
		o.last = e
		if e.Exited != nil {
			r.node.TasksEnded(ctx, k.Attempted())
		}
		return true
	}
	ended := e.Failed != nil || e.Exited != nil
	if r.tasks[k] == nil && ended {
		r.node.Shepherd().Taken(k) // it says again what it has said before the connection broke
	}
	if t := r.tasks[k]; t != nil && e.Noted == nil && !(e.Started != nil && t.told) {
		if e.Started != nil {
			t.told = true
			t.process = e.Started.PID
		}
		if e.Started != nil && t.step.killed {
			r.node.Shepherd().Signal(&shepherd.Signal{Key: k, Number: uint32(unix.SIGKILL), Group: true})
		}
		if e.Exited != nil {
			r.node.TaskExited(e.Exited)
		}
		if ended {
			delete(r.tasks, k)
		}
		t.events <- e
	}
	return true
}

// ShepherdDied ends the tasks of a shepherd that has died: nobody saw how they ended.
func (r *Runner) ShepherdDied() {
	for k, o := range r.orphans {
		o.last = &shepherd.Event{Failed: r.notSeen(k)}
	}
	for k := range r.epilogs {
		r.epilogEnded(k, notRun)
	}
	for k, t := range r.tasks {
		delete(r.tasks, k)
		t.events <- &shepherd.Event{Failed: r.notSeen(k)}
	}
}

// notSeen is the end of a task that nobody saw.
func (r *Runner) notSeen(k shepherd.Key) *shepherd.Failure {
	return &shepherd.Failure{Key: k, Fault: shepherd.FaultNode, Text: "the shepherd of node " + r.cfg.Node + " died"}
}
