// Package schedule plans jobs whenever the state has changed, on the controller that leads, and
// commits the starts and promises of each plan.
package schedule

import (
	"context"
	"log/slog"
	"time"

	"muster/internal/clock"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
)

const (
	// restShare: the scheduler rests at least as long as a plan took, so that
	// it uses half of a processor at most while the queue is busy.
	restShare = 1
	// idleShare is how many times the CPU time of a quick plan that found nothing to start it rests,
	// for idleRest at most: what it takes to go through a long queue is not spent on
	// each of many jobs that come and have to wait.
	idleShare = 20
	idleRest  = 100 * time.Millisecond
	// settle is how long a change is left before it is planned for: whoever made it
	// gets the answer before the start of a job takes the processor, and what comes
	// right behind is planned for along with it.
	settle = 2 * time.Millisecond
	// cycleEvery is how often a cycle runs while jobs wait and nothing changes:
	// promises come due by the clock alone. What a plan foresees (Plan.Wake) does not wait for it.
	cycleEvery = 5 * time.Second
)

// planner is the planner with its view of the cluster.
type planner interface {
	plan(snap *state.Snapshot, now job.Time, quick bool) *sched.Plan
}

// Core is what a scheduler needs of the controller.
type Core interface {
	Snapshot() *state.Snapshot
	Changed(*state.Snapshot) <-chan struct{}
	Now() job.Time // state time
}

// Scheduler plans while its controller leads.
type Scheduler struct {
	Core    Core
	Clock   clock.Clock
	Log     *slog.Logger
	Propose func(ctx context.Context, what string, list ...state.Command) bool
	// Show hands the verdicts of a complete plan to readers.
	Show func(*sched.Plan)
	// Planned is told the CPU time of each cycle, Cycle when it ended, how long it took and what came of it.
	Planned func(cpu time.Duration)
	Cycle   func(end time.Time, took time.Duration, plan *sched.Plan)
	// Cycles is the directory that the last KeepCycles cycles are recorded in; "": none.
	Cycles     string
	KeepCycles int

	planner  planner
	promises promiser
	complete pace  // of complete plans
	held     waits // what held the jobs that wait
}

// Run plans whenever the state has changed, until ctx ends.
func (s *Scheduler) Run(ctx context.Context) {
	s.planner = s.recorded(newPlanner())
	for {
		snap := s.Core.Snapshot()
		more, rest, again := s.cycle(ctx, snap)
		if more {
			continue
		}
		end := s.Clock.Now()
		select {
		case <-ctx.Done():
			return
		case <-s.Core.Changed(snap):
		case <-s.Clock.After(again):
		}
		rest = max(rest-s.Clock.Now().Sub(end), settle)
		select {
		case <-ctx.Done():
			return
		case <-s.Clock.After(rest):
		}
	}
}

// cycle plans once and commits the starts and the promises. It tells whether there
// is more to do at once (the plan was cut), and else how long the next one is to wait, whatever
// changes, and after how long it is due though nothing does.
func (s *Scheduler) cycle(ctx context.Context, snap *state.Snapshot) (more bool, rest, again time.Duration) {
	start := s.Clock.Now()
	due := s.complete.wait(start)
	now := s.Core.Now()
	var plan *sched.Plan
	cpu := cpuTime(func() { plan = s.planner.plan(snap, now, due > 0) })
	s.Planned(cpu)
	end := s.Clock.Now()
	list := feed.Commands(plan, snap)
	s.held.tell(list, now)
	rest = min(end.Sub(start)*restShare, time.Second)
	again = cycleEvery
	if plan.Quick {
		again = min(again, due)
		if len(list) == 0 {
			rest = max(rest, min(idleShare*cpu, idleRest))
		}
	} else {
		s.complete.note(start, end)
		promised, wait := s.promises.commands(plan, snap, start)
		list = append(list, promised...)
		s.Show(plan)
		s.held.note(plan, snap, now)
		s.tellDelays(plan, promised)
		if wait > 0 {
			again = min(again, wait)
		}
	}
	if plan.Wake != 0 {
		left := min(int64(plan.Wake-s.Core.Now()), cycleEvery.Milliseconds()) // centuries would overflow
		again = min(again, time.Duration(left)*time.Millisecond)
	}
	s.Cycle(end, end.Sub(start), plan)
	if len(list) > 0 && !s.Propose(ctx, "starts", list...) {
		return false, rest, cycleEvery
	}
	return plan.Truncated, rest, again
}

// tellDelays logs the promises that are broken, when that is committed.
func (s *Scheduler) tellDelays(plan *sched.Plan, promised []state.Command) {
	if len(promised) == 0 {
		return
	}
	for _, d := range plan.Delays {
		s.Log.Info("a promised start moves later", "job", d.Job, "from", d.From, "to", d.To, "cause", d.Cause)
	}
}
