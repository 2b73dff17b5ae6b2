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
type stepLimits struct{ jobs task.JobWatchlist }

// signalTimeout is how long a node may take to deliver a signal.
const signalTimeout = 10 * time.Second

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
	for _, j := range s.jobs.Select(snap, hasLimitedStep) {
		if j.State != job.Running || j.IsUnconfirmed() || j.Cancel != nil && !j.InGraceTime() {
			continue
		}
		for i := range j.Steps {
			step := &j.Steps[i]
			deadline := step.Start.Add(step.Limit.Duration()) + j.Times.TotalSuspended() + step.Suspended
			if step.TimedOut {
				deadline = deadline.Add(killWait)
			}
			if hasLimit(*step) && now >= deadline {
				out = append(out, expiredStep{j.ID, j.Attempt, step.ID, step.TimedOut})
			}
		}
	}
	return out
}

func hasLimitedStep(j *job.Job) bool { return slices.ContainsFunc(j.Steps, hasLimit) }

func hasLimit(s job.Step) bool { return s.IsActive() && s.Limit != 0 && s.Limit != job.Unlimited }

// terminateSteps ends expired steps the way jobs are ended: with SIGTERM first, and SIGKILL after
// KillWait.
func (r *Runner) terminateSteps(ctx context.Context, expired []expiredStep) {
	for _, s := range expired {
		sig := service.Signal{Job: s.job, Attempt: s.attempt, Number: uint8(syscall.SIGKILL), Step: &s.step}
		if !s.kill {
			if r.Env.Propose(ctx, "step time limit", &state.StepCancel{Job: s.job, Attempt: s.attempt, Step: s.step, TimedOut: true}) != task.Applied {
				continue // retried on the next tick
			}
			sig.Number = uint8(syscall.SIGTERM)
			sig.TimedOut = true
		}
		go r.Env.Guard.Do("step termination", func() { // a node may be slow to respond
			ctx, cancel := context.WithTimeout(ctx, signalTimeout)
			defer cancel()
			if err := r.Signal(ctx, sig); err != nil {
				r.Env.Log.Warn("failed to signal step after its time limit", "job", s.job, "step", s.step, "err", err)
			}
		}, "job", s.job)
	}
}
