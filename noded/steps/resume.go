package steps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/api/pb"
	"muster/internal/owneddir"
	"muster/internal/wire"
	"muster/noded/shepherd"
)

// ReconnectTime is how long after a restart of noded its leader and a waiting srun may take to reach it. srun, its
// agent and gRPC each retry about once a second.
const ReconnectTime = 10 * time.Second

// orphan is a task started by a previous noded process whose srun has not reconnected yet.
type orphan struct {
	last      *shepherd.Event // the shepherd's latest event about it
	ending    *pb.Termination // the termination of its job, if srun is still to be told of it
	adoptedAt time.Time
	isClaimed atomic.Bool // its srun has reconnected
}

// Adopt keeps a task from a previous noded process until its srun reconnects, or the controllers give that up. e is the
// shepherd's latest event about it.
func (r *Runner) Adopt(ctx context.Context, k shepherd.Key, e *shepherd.Event) {
	r.orphans[k] = &orphan{last: e, adoptedAt: time.Now()}
	k.Task = 0
	if !r.watched[k] {
		r.watched[k] = true
		go r.watchOrphans(ctx, k)
	}
}

// NoteLostShepherd records that the shepherd has been replaced since an inherited attempt was launched.
func (r *Runner) NoteLostShepherd(attempt shepherd.Key) { r.lostShepherd[attempt] = true }

// ExpectsSrun returns a function that reports whether an srun may be about to reconnect to tasks of the attempt, which
// hold their last output and their exit status for it. The function is safe for concurrent use.
func (r *Runner) ExpectsSrun(attempt shepherd.Key) func() bool {
	var orphans []*orphan
	for k, o := range r.orphans {
		if k.AttemptKey() == attempt {
			orphans = append(orphans, o)
		}
	}
	return func() bool {
		return slices.ContainsFunc(orphans, func(o *orphan) bool { return !o.isClaimed.Load() && time.Since(o.adoptedAt) < ReconnectTime })
	}
}

// SweepDirs removes the directories of steps whose attempt is not among the known ones. A step without srun keeps
// its directory for a while after its job has ended, and noded may have stopped in that time.
func (r *Runner) SweepDirs(known map[shepherd.Key]bool) {
	entries, err := os.ReadDir(r.cfg.SpoolDir)
	for _, e := range entries {
		var attempt shepherd.Key
		if _, notStep := fmt.Sscanf(e.Name(), "step%d.%d.", &attempt.Job, &attempt.Attempt); notStep == nil && !known[attempt] {
			err = errors.Join(err, owneddir.Remove(filepath.Join(r.cfg.SpoolDir, e.Name())))
		}
	}
	if err != nil {
		r.cfg.Log.Warn("failed to remove the directories of ended steps", "err", err)
	}
}

// stepDir returns the directory that holds the pipes of all tasks in k's step.
func (r *Runner) stepDir(k shepherd.Key) string {
	k.Task = 0
	return filepath.Join(r.cfg.SpoolDir, "step"+k.String())
}

// resume reconnects srun to a step that is running in this process or whose tasks were started by
// a previous one. If the connection broke before the tasks were launched, it launches them.
func (s *server) resume(stream pb.Node_StepServer, st *step) error {
	position := st.start.Resume
	if running := s.runner.steps.find(stepKey{st.grant.Job, st.grant.Attempt, st.grant.Step}); running != nil {
		if running.grant.UID != st.grant.UID || running.nodeIndex != st.nodeIndex || running.events == nil {
			return refuse(stream, errors.New("the resumed step does not match the running one"))
		}
		go running.ackInput()
		return s.serveStream(stream, running, position.Ack)
	}
	ctx := stream.Context()
	if err := s.runner.waitForJob(s.ctx, ctx, st); err != nil {
		return refuse(stream, err)
	}
	result := make(chan error, 1)
	s.runner.host.Post(ctx, func() { result <- st.resolveResume() })
	select {
	case err := <-result:
		if err != nil {
			return refuse(stream, err)
		}
	case <-ctx.Done():
		return ctx.Err()
	}
	if !st.resumed && position.NoLaunch {
		return stream.Send(&pb.StepStreamReply{Event: wire.Encode(nil, &api.StepEvent{Done: true})})
	}
	return s.launch(stream, st, position.Ack)
}

// resolveResume marks the step as resumed if a previous noded process launched its tasks. Otherwise it returns an error
// unless they may be launched now. It runs on the event loop.
func (st *step) resolveResume() error {
	r := st.runner
	for _, rank := range st.nodeGrant.Tasks {
		if o := r.orphans[st.taskKey(rank)]; o != nil {
			st.resumed = true
			st.resumedRunning = st.resumedRunning || o.last.Started != nil
		}
	}
	if st.resumed {
		st.inputConsumed.Store(st.start.Resume.InputConsumed)
		return nil
	}
	if st.grantErr != nil {
		return st.grantErr
	}
	if mayHaveRun(st.grant, st.start.Resume, r.cfg.LeaderNow()) || r.lostShepherd[st.attemptKey()] && st.wasPrepared() {
		return fmt.Errorf("step %d.%d is no longer known on node %s", st.grant.Job, st.grant.Step, r.cfg.Node)
	}
	_, err := r.host.Job(st.attemptKey(), st.grant.UID)
	return err
}

// mayHaveRun reports whether a step of which the node holds no task may have run there nonetheless. While it lives, the
// shepherd holds a task until srun has acknowledged its end, or the controllers have given srun up. The agent
// asks them before it repeats a launch, but goes ahead if they do not answer, so the grant's lifetime applies too.
func mayHaveRun(g *api.Grant, position *api.StepResume, now time.Time) bool {
	return position.Ack > 0 || now.After(g.Expires.Std())
}

// wasPrepared reports whether a previous noded process has begun to launch the step, which it does by creating its
// directory.
func (st *step) wasPrepared() bool {
	_, err := os.Lstat(st.runner.stepDir(st.taskKey(0)))
	return !errors.Is(err, os.ErrNotExist)
}

// discardPreparation removes what a previous noded process had set up for a step whose tasks it did not launch.
func (st *step) discardPreparation(ctx context.Context) error {
	if err := errors.Join(st.killProcesses(ctx), st.createCgroup()); err != nil {
		return err
	}
	st.killLeftovers(ctx)
	st.killsLeftovers.Store(false)
	return owneddir.Remove(st.dir)
}

// launch starts running the step, independently of the stream, and then serves the stream. acked
// is the last event that srun has.
func (s *server) launch(stream pb.Node_StepServer, st *step, acked uint64) error {
	st.events = newEventQueue(acked)
	st.input = newInputQueue(len(st.nodeGrant.Tasks), st.inputConsumed.Load(), &s.runner.inputBudget)
	st.tasksReady = make(chan struct{})
	st.x11 = st.newX11Relay(s.ctx)
	if err := st.selectMPI(s.ctx); err != nil {
		return refuse(stream, err)
	}
	err := st.reserve()
	if err == nil && !s.runner.steps.add(st) {
		err = errors.New("the step has already been launched")
	}
	if err != nil {
		st.unreserve()
		return refuse(stream, err)
	}
	go func() {
		defer close(st.done)
		defer st.unreserve()
		st.guard(s.ctx, func() { st.run(s.ctx) })
		if s.ctx.Err() != nil { // noded is stopping; the tasks may still be running
			return
		}
		defer s.runner.steps.remove(st)
		st.guard(s.ctx, func() {
			st.ended.Store(true)
			st.send(&api.StepEvent{Done: true, Failure: st.failure})
			st.viewers.end()
			st.cleanUp(s.ctx)
		})
	}()
	return s.serveStream(stream, st, acked)
}

// serveStream serves srun's stream until it or the step ends. The step then waits for srun to reconnect.
func (s *server) serveStream(stream pb.Node_StepServer, st *step, acked uint64) error {
	st.events.attach(stream, acked)
	disconnected := make(chan struct{})
	go func() {
		defer close(disconnected)
		st.guard(s.ctx, func() { st.receiveLoop(s.ctx, stream) })
	}()
	select {
	case <-st.done:
		return nil
	case <-disconnected:
	}
	st.events.detach(stream)
	st.watchOnce.Do(func() { go st.guard(s.ctx, func() { st.watchSrun(s.ctx) }) })
	return nil
}

// guard runs f, which works on the step. If f panics, the step fails and its tasks are killed.
func (st *step) guard(ctx context.Context, f func()) {
	cfg := &st.runner.cfg
	err := cfg.Panics.Run("step", func() error {
		f()
		return nil
	}, "job", st.grant.Job, "step", st.grant.Step)
	if err == nil {
		return
	}
	go cfg.Panics.Run("step", func() error { // the caller may be the event loop
		defer st.abandon(ctx)
		st.send(&api.StepEvent{Lost: err.Error()})
		return nil
	})
}

// abandon kills a step whose srun is gone for good.
func (st *step) abandon(ctx context.Context) {
	st.events.close()
	st.signal(ctx, unix.SIGKILL)
}

// takeOver makes the step continue the tasks of a previous noded process. If their job has begun to end meanwhile, srun
// learns why before it learns how the tasks exited.
func (st *step) takeOver(daemonCtx context.Context) {
	result := make(chan *pb.Termination, 1)
	st.runner.host.Post(daemonCtx, func() {
		defer close(result)
		st.guard(daemonCtx, func() { result <- st.adoptOrphans() })
	})
	select {
	case ending := <-result:
		if ending != nil && st.nodeIndex == 0 {
			st.announceJobEnd(ending)
		}
	case <-daemonCtx.Done():
	}
}

// adoptOrphans hands the tasks of a previous noded process to the step, and returns the termination that srun has
// missed, or nil. It runs on the event loop.
func (st *step) adoptOrphans() (ending *pb.Termination) {
	r := st.runner
	for _, t := range st.tasks {
		o := r.orphans[t.key]
		if o == nil {
			text := "noded stopped on node " + r.cfg.Node + " while it launched the tasks"
			o = &orphan{last: &shepherd.Event{Failed: &shepherd.Failure{Key: t.key, Fault: shepherd.FaultNode, Text: text}}}
		}
		delete(r.orphans, t.key)
		o.isClaimed.Store(true)
		ending = cmp.Or(ending, o.ending)
		if o.last.Started != nil {
			r.tasks[t.key] = t
			t.startDelivered = true
			t.loopPID = o.last.Started.PID
			if st.killed { // a kill that the previous process missed arrives right after the request to resume
				t.kill()
			}
		} else {
			t.noteEnd(o.last)
		}
		t.events <- o.last
	}
	return ending
}
