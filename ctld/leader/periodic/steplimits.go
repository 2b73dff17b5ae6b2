package periodic

import (
	"context"
	"slices"
	"syscall"
	"time"

	"muster/ctld/leader/task"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// stepLimits finds steps that have exceeded their srun --time limit, excluding time spent
// suspended. The leader enforces this limit rather than the nodes, because it can change while the
// step runs (scontrol update StepId=).
type stepLimits struct {
	jobs     task.JobWatchlist
	nextKill map[expiredStep]job.Time // when SIGKILL may be repeated for a step that has not ended
}

// A step ends only when its srun says so, which a user can withhold. These bound the signals that such steps cause.
const (
	maxKillInterval   = time.Minute // the interval grows with the time that a step is overdue
	maxSignalsPerTick = 1024        // messages to nodes for one job; the other steps wait
)

// expiredStep is a step that has exceeded its time limit.
type expiredStep struct {
	job     job.ID
	attempt uint32
	step    job.StepID
	kill    bool // already sent SIGTERM, and KillWait has passed
}

// expired returns the steps that must be signaled now.
func (s *stepLimits) expired(snap *state.Snapshot, now job.Time, killWait time.Duration) []expiredStep {
	var out []expiredStep
	nextKill := map[expiredStep]job.Time{}
	for _, j := range s.jobs.Select(snap, hasLimitedStep) {
		if j.State != job.Running || j.IsUnconfirmed() || j.Attempt.Cancel != nil && !j.InGraceTime() {
			continue
		}
		signals := 0
		for i := range j.Attempt.Steps {
			step := &j.Attempt.Steps[i]
			deadline := step.Start.Add(step.Limit.Duration()) + j.Times.TotalSuspended() + step.Suspended
			if step.TimedOut {
				deadline = deadline.Add(killWait)
			}
			if !hasLimit(*step) || now < deadline {
				continue
			}
			e := expiredStep{j.ID, j.Attempt.Number, step.ID, step.TimedOut}
			next := s.nextKill[e]
			if now >= next && signals < maxSignalsPerTick {
				out = append(out, e)
				signals += len(step.Nodes)
				next = now.Add(min(now.Sub(deadline), maxKillInterval))
			}
			if e.kill {
				nextKill[e] = next
			}
		}
	}
	s.nextKill = nextKill
	return out
}

func hasLimitedStep(j *job.Job) bool { return slices.ContainsFunc(j.Attempt.Steps, hasLimit) }

func hasLimit(s job.Step) bool { return s.IsActive() && s.Limit != 0 && s.Limit != job.Unlimited }

// terminateSteps ends expired steps the way jobs are ended: with SIGTERM first, and SIGKILL after
// KillWait.
func (r *Runner) terminateSteps(ctx context.Context, expired []expiredStep) {
	// Each command copies its job's steps, so a large log entry would hold up all other commits.
	const stepsPerEntry = 32
	for batch := range slices.Chunk(expired, stepsPerEntry) {
		r.terminateBatch(ctx, batch)
	}
}

func (r *Runner) terminateBatch(ctx context.Context, expired []expiredStep) {
	var commands []state.Command
	var signals []service.Signal
	for _, s := range expired {
		sig := service.Signal{Job: s.job, Attempt: s.attempt, Number: uint8(syscall.SIGKILL), Step: &s.step}
		if !s.kill {
			commands = append(commands, &state.StepCancel{Job: s.job, Attempt: s.attempt, Step: s.step, TimedOut: true})
			sig.Number = uint8(syscall.SIGTERM)
			sig.TimedOut = true
		}
		signals = append(signals, sig)
	}
	// A command is rejected only if its step has ended, and then the signal reaches nothing.
	if r.Env.Propose(ctx, "step time limit", commands...) == task.Uncommitted {
		return // retried on a later tick
	}
	go r.Env.Guard.Do("step termination", func() { // a node may be slow to respond
		for i, err := range r.Signal(ctx, signals...) {
			if err != nil {
				r.Env.Log.Warn("failed to signal step after its time limit", "job", expired[i].job, "step", expired[i].step, "err", err)
			}
		}
	})
}
