package probe

import (
	"muster/job"
	"muster/sched"
	"muster/sched/cycle"
	"muster/sched/explain"
	"muster/sched/view"
)

// Bounds on the trial cycles of one explanation.
const (
	// minTrials are run whatever they cost. They suffice unless the obvious blockers are the wrong ones.
	minTrials = 3
	maxTrials = 96
	// trialBudgets is the work of all trials, as a multiple of Budget.Steps.
	trialBudgets = 2
	// The work of setting up a cycle, in search steps.
	stepsPerPendingJob = 8
	stepsPerNode       = 32
)

// trials implements explain.Trials by running further cycles up to one job.
type trials struct {
	cache  *cycle.Cache
	view   *view.View
	now    job.Time
	budget cycle.Budget
	job    job.ID

	count, work int
}

func (cache *Cache) newTrials(v *view.View, now job.Time, b cycle.Budget, id job.ID) *trials {
	b.SkipReasons = true
	return &trials{cache: &cache.trials, view: v, now: now, budget: b, job: id}
}

var _ explain.Trials = (*trials)(nil)

// StartWithout implements explain.Trials.
func (t *trials) StartWithout(r view.Removal) (start job.Time, ok bool) {
	isSpent := t.budget.Steps > 0 && t.work >= trialBudgets*t.budget.Steps
	if t.count >= maxTrials || t.count >= minTrials && isSpent {
		return view.Never, false
	}
	run := sched.Begin(t.cache, t.view.Without(r), t.now, t.budget)
	c := run.Cycle
	first, last := entriesOf(run, t.job)
	if first < 0 {
		return view.Never, true
	}
	// The job gets a whole budget, so that it looks for an earlier start even far back in the queue.
	renewBudget := func() {
		t.work += c.Profile.Steps
		c.Profile.Steps = 0
	}
	run.Evaluate(run.Queue[:first])
	renewBudget()
	run.Evaluate(run.Queue[first : last+1])
	if c.Timetable.DeferredAt(run.Queue[first].Index) >= 0 {
		// Beyond the reservation depth, jobs behind it may take what the removal frees.
		run.Evaluate(run.Queue[last+1:])
		renewBudget()
		run.PlanDeferred()
	}
	t.count++
	t.work += c.Profile.Steps + stepsPerPendingJob*len(t.view.Pending) + stepsPerNode*len(t.view.Nodes)

	start = view.Never
	for _, booked := range c.Timetable.All {
		if booked.Kind != cycle.BookedCanceled && booked.Entry.Index == run.Queue[first].Index {
			start = min(start, describeBooking(booked).Start)
		}
	}
	return start, true
}
