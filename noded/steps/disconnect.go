package steps

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/internal/owneddir"
	"muster/internal/retry"
	"muster/job"
	"muster/noded/shepherd"
)

// checkInterval is the average time between two questions to the controllers about a step that has lost its srun.
const checkInterval = 10 * time.Second

// isGivenUp reports whether the controllers want the node to stop waiting for the srun of a step, from which it has been
// disconnected since the given time. history is that of the grant, or 0.
func (r *Runner) isGivenUp(ctx context.Context, k shepherd.Key, history uint64, since time.Time, hasFinished bool) bool {
	if r.cfg.CheckStep == nil {
		return false
	}
	request := &api.StepCheckRequest{
		Job: job.ID(k.Job), Attempt: k.Attempt, Step: job.StepID(k.Step - 1), History: history, FromNode: true, HasFinished: hasFinished,
		Nodes: []api.Disconnection{{Node: r.cfg.Node, AgeMS: uint64(time.Since(since).Milliseconds())}},
	}
	lost := r.cfg.CheckStep(ctx, request)
	if len(lost) > 0 {
		r.cfg.Log.Warn("giving up on the srun of a step", "job", request.Job, "step", request.Step, "reason", lost[0].Reason)
	}
	return len(lost) > 0
}

// watchSrun asks the controllers whenever the step has no srun, and abandons it on their word.
func (st *step) watchSrun(ctx context.Context) {
	for {
		select {
		case <-st.done:
			return
		case <-time.After(retry.Jitter(checkInterval)):
		}
		since := st.events.detachedSince()
		if since.IsZero() || !st.runner.isGivenUp(ctx, st.taskKey(0), st.grant.History, since, st.ended.Load()) {
			continue
		}
		if st.events.detachedSince().Equal(since) {
			st.abandon(ctx)
			return
		}
	}
}

// watchOrphans is like watchSrun for the tasks of a previous noded process. k is the key of their step's task 0.
func (r *Runner) watchOrphans(ctx context.Context, k shepherd.Key) {
	type census struct{ tasks, running int }
	since := time.Now()
	for retry.Wait(ctx, checkInterval) {
		counted := make(chan census, 1)
		r.host.Post(ctx, func() {
			var c census
			for _, o := range r.orphansOf(k) {
				c.tasks++
				if o.last.Started != nil {
					c.running++
				}
			}
			if c.tasks == 0 {
				delete(r.watched, k)
			}
			counted <- c
		})
		select {
		case c := <-counted:
			if c.tasks == 0 {
				return
			}
			isResumed := r.steps.find(stepKey{job.ID(k.Job), k.Attempt, job.StepID(k.Step - 1)}) != nil
			if !isResumed && r.isGivenUp(ctx, k, 0, since, c.running == 0) {
				r.host.Post(ctx, func() { r.discardOrphans(ctx, k) })
			}
		case <-ctx.Done():
		}
	}
}

// orphansOf returns the orphans of the step to which the task k belongs. It runs on the event loop.
func (r *Runner) orphansOf(k shepherd.Key) map[shepherd.Key]*orphan {
	found := map[shepherd.Key]*orphan{}
	for task, o := range r.orphans {
		if task.AttemptKey() == k.AttemptKey() && task.Step == k.Step {
			found[task] = o
		}
	}
	return found
}

// discardOrphans kills and forgets the orphans of a step. It runs on the event loop.
func (r *Runner) discardOrphans(ctx context.Context, k shepherd.Key) {
	orphans := r.orphansOf(k)
	if len(orphans) == 0 { // srun has just claimed them
		return
	}
	for task, o := range orphans {
		delete(r.orphans, task)
		if o.last.Started != nil {
			r.host.Shepherd().Signal(&shepherd.Signal{Key: task, Number: uint32(unix.SIGKILL), Group: true})
		} else {
			r.host.Shepherd().Ack(task)
		}
	}
	r.host.RunWorker(ctx, func() {
		if err := owneddir.Remove(r.stepDir(k)); err != nil {
			r.cfg.Log.Warn("failed to remove step directory", "task", k.String(), "err", err)
		}
	})
}
