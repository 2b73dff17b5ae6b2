// Package task is the runtime of the tasks that the leader runs for one term.
//
// A task works in passes. Each pass derives what is due from a snapshot, preferably with a pure
// function, and proposes commands or starts [Workers]. The runtime schedules the passes, restarts a task
// after a panic, and measures each task.
package task

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/state"
)

// Core gives tasks the replicated state.
type Core interface {
	Snapshot() *state.Snapshot
	// Changed returns a channel that is closed once there is a newer snapshot.
	Changed(*state.Snapshot) <-chan struct{}
	// Now returns the state time.
	Now() job.Time
}

// Metrics records how tasks fare.
type Metrics interface {
	// ObserveTaskPass records a pass. It has succeeded unless the task had an error meanwhile.
	ObserveTaskPass(task string, elapsed time.Duration, succeeded bool)
	// CountTaskError records an error, such as a panic or a failed commit.
	CountTaskError(task string)
}

// Env is the environment that all tasks share. It is safe for concurrent use.
type Env struct {
	Core  Core
	Clock clock.Clock
	Log   *slog.Logger
	Guard *panics.Guard
	// Commit commits commands in the controller's name and returns the result of each.
	Commit  func(ctx context.Context, cmds ...state.Command) ([]state.Result, error)
	Metrics Metrics // used only within Run
}

// running is the task that a context belongs to.
type running struct {
	name   string
	errors atomic.Uint64
}

type runningKey struct{}

// Run calls loop until it returns normally or ctx is canceled, restarting it after each panic. The
// passes and errors under the context that loop receives are recorded under name.
func (e *Env) Run(ctx context.Context, name string, loop func(context.Context)) {
	e.Guard.Restart(context.WithValue(ctx, runningKey{}, &running{name: name}), name, func(ctx context.Context) {
		returned := false
		defer func() {
			if !returned {
				e.CountError(ctx)
			}
		}()
		loop(ctx)
		returned = true
	})
}

// CountError records that the task has failed at something. Panics and failed commits are counted already.
func (e *Env) CountError(ctx context.Context) {
	if task, ok := ctx.Value(runningKey{}).(*running); ok {
		task.errors.Add(1)
		e.Metrics.CountTaskError(task.name)
	}
}

// Measure calls pass and records it. Only a task that schedules its own passes needs to call it.
func (e *Env) Measure(ctx context.Context, pass func()) {
	task, ok := ctx.Value(runningKey{}).(*running)
	if !ok {
		pass()
		return
	}
	start, errors := time.Now(), task.errors.Load()
	pass()
	e.Metrics.ObserveTaskPass(task.name, time.Since(start), task.errors.Load() == errors)
}

// Pass is one pass of a task. previous is the snapshot of the pass before, or nil for the first.
type Pass func(snap, previous *state.Snapshot)

// Every calls pass at each tick of interval until ctx is canceled; see clock.UntilTick. It skips the passes
// before the cluster has a configuration.
func (e *Env) Every(ctx context.Context, interval time.Duration, pass Pass) {
	var previous *state.Snapshot
	for took := time.Duration(0); e.awaitTick(ctx, interval, took); {
		start := time.Now()
		previous = e.runPass(ctx, e.Core.Snapshot(), previous, pass)
		took = time.Since(start)
	}
}

// awaitTick rests for as long as the last pass took, up to interval, and then waits for the next tick. It returns
// false as soon as ctx is canceled.
func (e *Env) awaitTick(ctx context.Context, interval, took time.Duration) bool {
	rest := min(took, interval)
	return e.Sleep(ctx, rest+clock.UntilTick(e.Clock.Now().Add(rest), interval))
}

// runPass calls pass if the cluster is configured, and returns the next pass's previous snapshot.
func (e *Env) runPass(ctx context.Context, snap, previous *state.Snapshot, pass Pass) *state.Snapshot {
	if snap.Cluster() == nil {
		return nil
	}
	e.Measure(ctx, func() { pass(snap, previous) })
	return snap
}

// Sleep waits for d. It returns false as soon as ctx is canceled.
func (e *Env) Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-e.Clock.After(d):
	}
	return ctx.Err() == nil
}

// Outcome is what became of a proposal.
type Outcome uint8

// Outcomes of a proposal.
const (
	// Uncommitted means that the commit failed or that its fate is unknown, as when the term ends.
	Uncommitted Outcome = iota
	// Rejected means that the state machine refused at least one command, usually because the state had
	// changed since the snapshot. The other commands took effect.
	Rejected
	// Applied means that all commands took effect.
	Applied
)

// Propose commits commands and logs any failure. purpose describes the commands in the log.
func (e *Env) Propose(ctx context.Context, purpose string, cmds ...state.Command) Outcome {
	if len(cmds) == 0 {
		return Applied
	}
	results, err := e.Commit(ctx, cmds...)
	if err != nil {
		if ctx.Err() == nil {
			e.Log.Warn("failed to commit commands", "purpose", purpose, "err", err)
			e.CountError(ctx)
		}
		return Uncommitted
	}
	outcome := Applied
	for _, r := range results {
		if r.Code != state.OK {
			e.Log.Debug("command rejected by the state machine", "purpose", purpose, "reason", r.Text)
			outcome = Rejected
		}
	}
	return outcome
}
