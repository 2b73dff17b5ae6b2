package noded

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/wire"
	"muster/job"
	"muster/noded/hook"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// scriptState holds the work that surrounds a batch script. It is owned by the event loop.
type scriptState struct {
	hooks      *hook.Group
	taskEpilog *shepherd.Spec // nil if there is none
	setupErr   error          // if set, the script was replaced by failureSpec
	// abortTeardown is set once the script has exited and its TaskEpilog or hooks are running.
	abortTeardown context.CancelFunc
}

// scriptOptions returns the options of a request that the hooks of its batch script act on.
func scriptOptions(req *job.Request) hook.Options { return hook.Options{Container: req.Container} }

// retainedRequest returns the encoded part of a request that scriptOptions needs after a restart, or nil
// if that part is empty.
func retainedRequest(req *job.Request) []byte {
	if scriptOptions(req) == (hook.Options{}) {
		return nil
	}
	return wire.Encode(nil, &job.Request{Container: req.Container})
}

// newScriptState binds the hooks and the TaskEpilog of the batch script that spec launches. It returns
// nil if the script has neither.
func (n *Node) newScriptState(a *attempt, req *job.Request, spec *shepherd.Spec) *scriptState {
	s := &scriptState{hooks: a.hooks.BindGroup(&hook.Group{Options: scriptOptions(req), FirstNode: true, Template: *spec, Runner: n.steps})}
	if path := a.hooks.Settings.Programs.TaskEpilog; path != "" {
		s.taskEpilog = steps.EpilogSpec(spec, 1, path)
	}
	if !s.hooks.HasHooks() && s.taskEpilog == nil {
		return nil
	}
	return s
}

// restoreScriptState is like newScriptState for a script that a previous noded process launched. The
// user's environment is gone.
func (n *Node) restoreScriptState(a *attempt) *scriptState {
	if !a.launch.Batch || a.tracker == nil {
		return nil
	}
	req := new(job.Request)
	if err := wire.Decode(a.launch.GetInfo().GetRequest(), req); err != nil {
		n.log.Error("failed to decode job request", "job", a.key.Job, "err", err)
	}
	return n.newScriptState(a, req, n.scriptSpec(a, req, "", nil, a.tracker))
}

// launchScript sets up the hooks of a batch script and sends the script to the shepherd.
func (n *Node) launchScript(ctx context.Context, a *attempt, req *job.Request, spec *shepherd.Spec) {
	launch := func() {
		steps.AddTaskPrologs(spec, n.cfg.Shepherd, a.hooks.Settings.Programs.TaskProlog, "")
		n.shepherd.Launch(spec)
	}
	a.script = n.newScriptState(a, req, spec)
	if a.script == nil || !a.script.hooks.HasHooks() {
		launch()
		return
	}
	hooks := a.script.hooks
	n.runBackground(ctx, a, func() { // not on a worker: the user can delay a hook's helper
		err := hooks.Setup(ctx)
		if ctx.Err() != nil {
			return
		}
		n.postFor(ctx, a, func() {
			switch {
			case a.state != starting:
			case a.ending != nil:
				n.finish(ctx, a, &outcome{signal: uint32(unix.SIGTERM)})
			case err != nil:
				n.log.Warn("failed to set up batch script", "job", a.key.Job, "attempt", a.key.Attempt, "err", err)
				a.script.setupErr = err
				n.shepherd.Launch(failureSpec(spec, err))
			default:
				hooks.Wrap(spec)
				launch()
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

// handleScriptEnd runs the TaskEpilog, tears down the script's hooks, and then finishes the attempt.
// Until then the attempt counts as running, so that its time limit and termination requests apply.
func (n *Node) handleScriptEnd(ctx context.Context, a *attempt, o *outcome) {
	s := a.script
	if s == nil {
		n.finish(ctx, a, o)
		return
	}
	if s.setupErr != nil {
		o.fail(s.setupErr)
		n.finish(ctx, a, o)
		return
	}
	if s.abortTeardown != nil {
		return // the shepherd has repeated the exit
	}
	teardownCtx, abort := context.WithCancel(ctx)
	s.abortTeardown = abort
	if a.kills.wholeJob.Load() {
		abort()
	}
	a.pid = 0               // the kernel may reuse it
	if a.state != running { // the script ended while noded was down or disconnected
		n.markRunning(ctx, a)
	}
	n.runBackground(ctx, a, func() {
		defer abort()
		n.runTaskEpilog(ctx, a, s.taskEpilog)
		err := s.hooks.Teardown(teardownCtx)
		if ctx.Err() != nil {
			return
		}
		if s.hooks.HasHooks() {
			o.endMS = a.clock.now()
		}
		if err != nil {
			n.writeJobOutput(ctx, a, steps.ErrorLine(err))
			o.fail(err)
		}
		n.postFor(ctx, a, func() {
			if n.attempts[a.key] == a && a.state != finishing {
				n.finish(ctx, a, o)
			}
		})
	})
}

// runTaskEpilog runs the TaskEpilog of a batch script, unless spec is nil.
func (n *Node) runTaskEpilog(ctx context.Context, a *attempt, spec *shepherd.Spec) {
	if spec == nil {
		return
	}
	timeout := time.Duration(a.hooks.Settings.Programs.Timeout) * time.Second
	if status := n.steps.RunEpilog(ctx, spec, timeout); status != 0 {
		n.log.Warn("TaskEpilog failed", "job", a.key.Job, "attempt", a.key.Attempt, "status", status)
	}
}

// writeJobOutput appends text to the standard error of a batch script and waits up to messageTimeout
// for the write. It must not be called on the event loop.
func (n *Node) writeJobOutput(ctx context.Context, a *attempt, text string) {
	timeoutCtx, written := context.WithTimeout(ctx, messageTimeout)
	defer written()
	n.post(ctx, func() {
		a.onMessageWritten = written
		n.shepherd.WriteMessage(&shepherd.Message{Key: a.key, Text: text})
	})
	<-timeoutCtx.Done()
}
