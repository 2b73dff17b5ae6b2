package periodic

import (
	"context"
	"maps"
	"slices"
	"time"

	"syscall"

	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// stepLimits finds the steps that have run for longer than srun --time lets them, suspended
// time not counted. Their nodes know nothing of that: it may change while they run (scontrol
// update StepId=).
type stepLimits struct {
	snap *state.Snapshot // as last looked at
	jobs map[job.ID]bool // with such steps
}

// signalTime is how long a node may take to pass a signal on.
const signalTime = 10 * time.Second

// lateStep is a step whose time is over.
type lateStep struct {
	job     job.ID
	attempt uint32
	step    job.StepID
	known   bool // its tasks were told to end, and have not for as long as they may take
}

// look finds what is to be ended now.
func (s *stepLimits) look(snap *state.Snapshot, now job.Time, killWait time.Duration) []lateStep {
	if s.jobs == nil {
		s.jobs = map[job.ID]bool{}
	}
	for id := range snap.DiffJobs(s.snap) {
		delete(s.jobs, id)
		if j := snap.Job(id); j != nil && slices.ContainsFunc(j.Steps, hasLimit) {
			s.jobs[id] = true
		}
	}
	s.snap = snap
	var out []lateStep
	for _, id := range slices.Sorted(maps.Keys(s.jobs)) {
		j := snap.Job(id)
		if j.State != job.Running || j.Cancel != nil && !j.InGrace() {
			continue
		}
		for i := range j.Steps {
			step := &j.Steps[i]
			over := step.Start.Add(step.Limit.Duration()) + j.Times.Suspended() + step.Suspended
			if step.Late {
				over = over.Add(killWait)
			}
			if hasLimit(*step) && now >= over {
				out = append(out, lateStep{id, j.Attempt, step.ID, step.Late})
			}
		}
	}
	return out
}

func hasLimit(s job.Step) bool { return s.Active() && s.Limit != 0 && s.Limit != job.Unlimited }

// endSteps has the tasks of late steps end, as those of late jobs do: first they are asked, and
// killed after KillWait.
func (k *Runner) endSteps(ctx context.Context, late []lateStep) {
	for _, s := range late {
		signals := []syscall.Signal{syscall.SIGKILL}
		if !s.known {
			if !k.Propose(ctx, "end of a step", &state.StepCancel{Job: s.job, Attempt: s.attempt, Step: s.step, Late: true}) {
				continue // it is tried again
			}
			signals = []syscall.Signal{syscall.SIGTERM, syscall.SIGCONT}
		}
		go func() { // a node may take long to answer
			ctx, cancel := context.WithTimeout(ctx, signalTime)
			defer cancel()
			for i, number := range signals {
				if err := k.Core.Signal(ctx, service.Signal{Job: s.job, Number: uint8(number), Step: &s.step, Late: !s.known && i == 0}); err != nil {
					k.Log.Warn("a step whose time is over was not told so", "job", s.job, "step", s.step, "err", err)
				}
			}
		}()
	}
}
