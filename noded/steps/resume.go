package steps

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/api/pb"
	"muster/internal/rmtree"
	"muster/noded/shepherd"
)

// resumeTime is how long the tasks of a step go on without their srun: while its
// connection is lost, or this daemon or srun's agent is being started again.
const resumeTime = 2 * time.Minute

// orphan is a task that the daemon before has started and whose srun has not come back.
type orphan struct{ last *shepherd.Event }

// Adopt keeps a task of the daemon before for its srun; when that does not come the task is
// ended. e is the last that the shepherd has to say of it.
func (r *Runner) Adopt(ctx context.Context, k shepherd.Key, e *shepherd.Event) {
	o := &orphan{e}
	r.orphans[k] = o
	time.AfterFunc(resumeTime, func() {
		r.node.Do(ctx, func() {
			if r.orphans[k] != o {
				return
			}
			r.cfg.Log.Warn("the srun of a step has not come back, its task is ended", "task", k.String())
			delete(r.orphans, k)
			r.node.Work(ctx, func() {
				if err := rmtree.Remove(r.stepDir(k)); err != nil {
					r.cfg.Log.Warn("directory of a step stays", "task", k.String(), "err", err)
				}
			})
			if o.last.Started != nil {
				r.node.Shepherd().Signal(&shepherd.Signal{Key: k, Number: uint32(unix.SIGKILL), Group: true})
			} else {
				r.node.Shepherd().Taken(k)
			}
		})
	})
}

// stepDir is where the pipes of a task are: those of a step's tasks are together.
func (r *Runner) stepDir(k shepherd.Key) string {
	k.Task = 0
	return filepath.Join(r.cfg.SpoolDir, "step"+k.String())
}

// resume brings srun back to its step: one that runs under this daemon, or one whose
// tasks the daemon before has started.
func (s *server) resume(stream pb.Node_StepServer, st *step) error {
	back := st.start.Resume
	if running := s.runner.shows.find(showKey{st.grant.Job, st.grant.Attempt, st.grant.Step}); running != nil {
		if running.grant.UID != st.grant.UID || running.number != st.number || running.line == nil {
			return refused(stream, errors.New("the step is not this one"))
		}
		go running.sayTaken()
		return s.keep(stream, running, back.Got)
	}
	ctx := stream.Context()
	if err := s.runner.stepJob(ctx, st); err != nil {
		return refused(stream, err)
	}
	found := make(chan bool, 1)
	s.runner.node.Do(ctx, func() {
		any := false
		for _, rank := range st.part.Tasks {
			any = any || s.runner.orphans[st.keyOf(rank)] != nil
		}
		found <- any
	})
	select {
	case any := <-found:
		if !any {
			st.leave()
			return refused(stream, fmt.Errorf("step %d.%d is not known any more on node %s", st.grant.Job, st.grant.Step, s.runner.cfg.Node))
		}
	case <-ctx.Done():
		st.leave()
		return ctx.Err()
	}
	st.again = true
	st.taken.Store(back.Taken)
	return s.launch(stream, st, back.Got)
}

// launch runs the step, whatever becomes of the connection that asked for it, and
// serves that.
func (s *server) launch(stream pb.Node_StepServer, st *step, got uint64) error {
	st.line = newLine(got)
	st.input = newInputQueue(len(st.part.Tasks), st.taken.Load(), &s.runner.inputRoom)
	if err := st.findMPI(s.ctx); err != nil {
		st.leave()
		return refused(stream, err)
	}
	if !s.runner.shows.add(st) {
		st.leave()
		return refused(stream, errors.New("this step was launched before"))
	}
	go func() {
		defer close(st.over)
		st.run(s.ctx)
		if s.ctx.Err() != nil { // its tasks may not have ended
			return
		}
		st.leave()
		st.ended.Store(true)
		st.send(&api.StepEvent{Done: true})
		st.viewers.end()
		st.forget(s.ctx)
		s.runner.shows.remove(st)
	}()
	return s.keep(stream, st, got)
}

// keep serves a connection of srun to its step until one of the two ends.
func (s *server) keep(stream pb.Node_StepServer, st *step, got uint64) error {
	st.line.attach(stream, got)
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		st.hear(s.ctx, stream)
	}()
	select {
	case <-st.over:
		return nil
	case <-gone:
	}
	st.line.detach(stream)
	if st.ended.Load() {
		return nil
	}
	time.AfterFunc(resumeTime, func() {
		select {
		case <-st.over:
		default:
			if !st.line.attached() {
				st.abandon(s.ctx)
			}
		}
	})
	return nil
}

// abandon ends a step whose srun is gone for good.
func (st *step) abandon(ctx context.Context) {
	st.line.close()
	st.signal(ctx, unix.SIGKILL)
}

// adopt hands the tasks of the daemon before over to their step; it is called in the
// loop.
func (st *step) adopt() {
	r := st.runner
	for _, t := range st.tasks {
		o := r.orphans[t.key]
		if o == nil {
			o = &orphan{&shepherd.Event{Failed: r.notSeen(t.key)}}
		}
		delete(r.orphans, t.key)
		if o.last.Started != nil {
			r.tasks[t.key] = t
			t.told = true
		}
		t.events <- o.last
	}
}
