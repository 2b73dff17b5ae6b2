package attempt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/attempt/launch"
	"muster/noded/attempt/lifecycle"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// stepHost implements steps.Host.
type stepHost struct{ s *Set }

func (h stepHost) Post(ctx context.Context, f func()) { h.s.cfg.Loop.Post(ctx, f) }

func (h stepHost) RunWorker(ctx context.Context, f func()) { h.s.cfg.Loop.RunWorker(ctx, f) }

func (h stepHost) Shepherd() *shepherd.Client { return h.s.cfg.Shepherd.Current() }

func (h stepHost) Job(k shepherd.Key, uid uint32) (*steps.Job, error) {
	s := h.s
	a := s.runners[k]
	switch {
	case s.done.has(k), a != nil && a.isEnding():
		reason := s.done.ends[k].reason
		if a != nil {
			reason = a.end.failure
		}
		return nil, errors.New(cmp.Or(reason, fmt.Sprintf("job %d is ending on node %s", k.Job, s.cfg.Node)))
	case a == nil:
		return nil, steps.ErrJobNotStarted
	case !a.phase.IsActive():
		return nil, steps.ErrJobStarting
	case !a.runsStepsOf(uid):
		return nil, fmt.Errorf("job %d on node %s does not accept steps", k.Job, s.cfg.Node)
	}
	return a.stepJob(), nil
}

func (h stepHost) EndingJob(k shepherd.Key, uid uint32) *steps.Job {
	if a := h.s.runners[k]; a != nil && a.isEnding() && a.waitsForSteps() && a.runsStepsOf(uid) {
		return a.stepJob()
	}
	return nil
}

func (a *runner) isEnding() bool { return a.deadlines.Ending != nil || a.phase.HasEnded() }

// waitsForSteps reports whether the end of the attempt still leaves its steps time to finish.
func (a *runner) waitsForSteps() bool {
	return !a.deadlines.Ending.GetImmediate() && !a.end.isGraceOver.Load()
}

func (a *runner) runsStepsOf(uid uint32) bool {
	return a.tracker != nil && a.launch.User != "" && a.launch.Uid == uid
}

func (a *runner) stepJob() *steps.Job {
	return &steps.Job{Launch: a.launch, Tracker: a.tracker, Hooks: a.hooks, Lease: launch.ShepherdLease(a.launch, a.tracker)}
}

func (h stepHost) Script(k shepherd.Key, uid uint32) (j *steps.Job, pid int) {
	if a := h.s.runners[k]; a != nil && a.phase == lifecycle.Running && a.launch.Uid == uid {
		return &steps.Job{Launch: a.launch, Tracker: a.tracker, Hooks: a.hooks, ScriptPeak: &a.usage.scriptMemory}, a.pid
	}
	return nil, 0
}

func (h stepHost) InKillWait(k shepherd.Key) bool {
	a := h.s.runners[k]
	return a != nil && a.deadlines.Ending != nil && !a.deadlines.Ending.Immediate
}

func (h stepHost) AfterReconcile(k shepherd.Key, f func()) {
	s := h.s
	a := s.runners[k]
	if a == nil || !a.isAdopted() || s.isReconciled {
		f()
		return
	}
	once := sync.OnceFunc(func() { s.guard(k, f) })
	s.onReconciled = append(s.onReconciled, once)
	a.after(a.facts().Until(a.adoptedMS)+steps.ReconnectTime, once)
}

// SignalStep ignores a SIGTERM once the job is being terminated. srun sends one only to end a step after a
// task has failed. If the job's own SIGTERM caused that, another could interrupt tasks that are saving their work.
func (h stepHost) SignalStep(k shepherd.Key, step uint32, sig unix.Signal) {
	switch a := h.s.runners[k]; {
	case a == nil:
	case sig != unix.SIGTERM:
		a.signal(lifecycle.RouteSrun, sig, &step)
	case a.deadlines.Ending == nil && a.deadlines.KillMS == 0:
		a.signal(lifecycle.RouteStepEnd, sig, &step)
	}
}

func (h stepHost) LaunchFailed(l *pb.Launch) { h.s.cfg.Prober.RequestProbe(l) }

func (h stepHost) TaskExited(e *shepherd.Exit) {
	if a := h.s.runners[e.Key.AttemptKey()]; a != nil {
		u := &a.usage.exitedTasks
		u.UserUs += e.UserUS
		u.SystemUs += e.SystemUS
		u.ReadKb += e.ReadKB
		u.WrittenKb += e.WrittenKB
		if e.Status != 0 || e.Signal != 0 {
			a.end.taskFailedAt = time.Now()
			h.s.cfg.Checks.NoteTaskFailure()
		}
	}
}

// TasksEnded finishes a terminating attempt without a script here that was waiting for its last task.
func (h stepHost) TasksEnded(_ context.Context, k shepherd.Key) {
	a := h.s.runners[k]
	if a != nil && a.phase == lifecycle.Holding && a.deadlines.Ending != nil && !h.s.Steps.HasTasks(k) {
		a.finishHolding()
	}
}
