package attempt

import (
	"context"
	"errors"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/attempt/launch"
	"muster/noded/attempt/lifecycle"
	"muster/noded/hook"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// scriptState holds the work that surrounds a batch script.
type scriptState struct {
	hooks      *hook.Group
	taskEpilog *shepherd.Spec // nil if there is none
	setupErr   error          // if set, the script was replaced by failureSpec
	// abortTeardown is set once the script has exited and its TaskEpilog or hooks are running.
	abortTeardown context.CancelFunc
}

// bindScript binds the hooks and the TaskEpilog of the batch script, if it has either.
func (a *runner) bindScript(p *launch.Prepared) {
	group := &hook.Group{Options: launch.ScriptOptions(p.Request), FirstNode: true, Template: *p.Spec, Runner: a.set.Steps}
	s := &scriptState{hooks: a.hooks.BindGroup(group)}
	if path := a.hooks.Settings.Programs.TaskEpilog; path != "" {
		s.taskEpilog = steps.EpilogSpec(p.Spec, 1, path)
	}
	if s.hooks.HasHooks() || s.taskEpilog != nil {
		a.script = s
	}
}

// launchScript loads the login environment of a batch script, if it needs one, and starts the script.
func (a *runner) launchScript(p *launch.Prepared) {
	if !p.NeedsLoginEnv() {
		a.startScript(p)
		return
	}
	ctx, cancel := context.WithCancel(a.set.ctx)
	a.start.cancel = cancel
	a.runBackground(func() { // not on a worker: the user's login scripts may hang
		defer cancel()
		err := a.set.cfg.Preparer.LoadLoginEnv(ctx, p, a.set.Steps)
		if a.set.ctx.Err() != nil {
			return
		}
		a.post(func() {
			switch {
			case a.phase != lifecycle.Starting:
			case a.deadlines.Ending != nil:
				a.finish(&outcome{signal: uint32(unix.SIGTERM), detail: "the script never started, because the user's login scripts were still running"})
			case err != nil:
				a.failLaunch(&outcome{failed: true, inconclusive: errors.Is(err, hook.ErrTimeout), detail: err.Error()}, nil)
			default:
				a.startScript(p)
			}
		})
	})
}

// startScript sets up the hooks of a batch script and sends the script to the shepherd.
func (a *runner) startScript(p *launch.Prepared) {
	cfg := &a.set.cfg
	a.bindScript(p)
	steps.AddTaskPrologs(p.Spec, cfg.Steps.Shepherd, a.hooks.Settings.Programs.TaskProlog, "")
	if a.script == nil || !a.script.hooks.HasHooks() {
		cfg.Shepherd.Launch(p.Spec)
		return
	}
	hooks := a.script.hooks
	a.runBackground(func() { // not on a worker: the user can delay a hook's helper
		err := hooks.Setup(a.set.ctx)
		if a.set.ctx.Err() != nil {
			return
		}
		a.post(func() {
			switch {
			case a.phase != lifecycle.Starting:
			case a.deadlines.Ending != nil:
				a.finish(&outcome{signal: uint32(unix.SIGTERM)})
			case errors.Is(err, hook.ErrTimeout):
				a.failLaunch(&outcome{failed: true, inconclusive: true, detail: err.Error()}, nil)
			case err != nil:
				cfg.Log.Warn("failed to set up batch script", "job", a.key.Job, "attempt", a.key.Attempt, "err", err)
				a.script.setupErr = err
				cfg.Shepherd.Launch(failureSpec(p.Spec, err))
			default:
				hooks.Wrap(p.Spec)
				cfg.Shepherd.Launch(p.Spec)
			}
		})
	})
}

// failureSpec returns a replacement for a batch script that writes err to the job's output and exits
// with 1. A failed launch would instead requeue the job, and leave the user without an output file.
func failureSpec(script *shepherd.Spec, err error) *shepherd.Spec {
	s := *script
	s.Path = "/bin/false"
	s.Args = []string{s.Path}
	s.Banner = steps.ErrorLine(err)
	return &s
}

// handleExit processes the shepherd's report that the batch script has exited. It runs the TaskEpilog, tears
// down the script's hooks, and then finishes the attempt. Until then the attempt counts as running, so that
// its time limit and termination requests apply.
func (a *runner) handleExit(e *shepherd.Exit) {
	o := &outcome{code: e.Status, signal: e.Signal, endMS: a.clock.at(e.EndMS),
		usage: pb.Usage{UserUs: e.UserUS, SystemUs: e.SystemUS, MaxRssKb: e.MaxRSSKB, ReadKb: e.ReadKB, WrittenKb: e.WrittenKB}}
	s := a.script
	if s == nil || s.setupErr == nil {
		o.exit = e
	}
	switch {
	case a.phase.HasEnded():
	case s == nil:
		a.finish(o)
	case s.setupErr != nil:
		o.fail(s.setupErr)
		a.finish(o)
	case s.abortTeardown == nil: // or the shepherd has repeated the exit
		a.tearDownScript(o)
	}
}

func (a *runner) tearDownScript(o *outcome) {
	s := a.script
	ctx, abort := context.WithCancel(a.set.ctx)
	s.abortTeardown = abort
	if a.kills.wholeJob.Load() {
		abort()
	}
	a.pid = 0                         // the kernel may reuse it
	if a.phase != lifecycle.Running { // the script ended while noded was down or disconnected
		a.enter(lifecycle.Running)
	}
	a.runBackground(func() {
		defer abort()
		a.runTaskEpilog(s.taskEpilog)
		err := s.hooks.Teardown(ctx)
		if a.set.ctx.Err() != nil {
			return
		}
		if s.hooks.HasHooks() {
			o.endMS = a.clock.now()
		}
		if err != nil {
			a.awaitOutput(steps.ErrorLine(err))
			o.fail(err)
		}
		a.post(func() {
			if !a.phase.HasEnded() {
				a.finish(o)
			}
		})
	})
}

// runTaskEpilog runs the TaskEpilog of a batch script, unless spec is nil.
func (a *runner) runTaskEpilog(spec *shepherd.Spec) {
	if spec == nil {
		return
	}
	timeout := seconds(a.hooks.Settings.Programs.Timeout)
	if status := a.set.Steps.RunEpilog(a.set.ctx, spec, timeout); status != 0 {
		a.set.cfg.Log.Warn("TaskEpilog failed", "job", a.key.Job, "attempt", a.key.Attempt, "status", status)
	}
}
