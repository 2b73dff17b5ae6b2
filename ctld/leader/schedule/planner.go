package schedule

import (
	"time"

	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
)

// stepsPerCycle bounds one cycle of the planner; a plan that is cut goes on in
// the next one.
const stepsPerCycle = 2_000_000

// follower is the planner with a view that follows the roots.
type follower struct {
	feed   *feed.Feed
	memory *sched.Cache
}

func newPlanner() planner { return follower{feed.New(), &sched.Cache{}} }

func (f follower) plan(snap *state.Snapshot, now job.Time, quick bool) *sched.Plan {
	return f.memory.Plan(f.feed.Update(snap), now, cycleBudget(quick))
}

// cycleBudget is what each cycle may use.
func cycleBudget(quick bool) sched.Budget {
	return sched.Budget{Steps: stepsPerCycle, Planned: state.MaxPromises, Quick: quick}
}

const (
	// cheap is a complete plan that is made each time.
	cheap = 2 * time.Millisecond
	// completeShare is how many times as long as it took the next complete plan waits,
	// so that with a long queue jobs that start cost little more than themselves.
	completeShare = 50
	// completeEvery is the longest that it waits for this, unless it takes half as long.
	completeEvery = time.Second
)

// pace says when a complete plan is due. In between there are quick ones, which only
// start jobs from the head of the queue.
type pace struct {
	made time.Time     // the end of the last complete plan
	took time.Duration // by it
}

// wait is how long the next complete plan is to wait; 0 if it is due.
func (p *pace) wait(now time.Time) time.Duration {
	if p.took < cheap {
		return 0
	}
	return max(0, min(completeShare*p.took, max(completeEvery, 2*p.took))-now.Sub(p.made))
}

// note counts a complete plan.
func (p *pace) note(start, end time.Time) {
	p.made = end
	p.took = end.Sub(start)
}
