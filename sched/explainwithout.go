package sched

import (
	"cmp"

	"muster/job"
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
	cache  *Cache
	view   *view.View
	now    job.Time
	budget Budget
	job    job.ID

	count, work int
}

func (cache *Cache) newTrials(v *view.View, now job.Time, b Budget, id job.ID) *trials {
	b.SkipReasons = true
	return &trials{cache: cache.trialCache(), view: v, now: now, budget: b, job: id}
}

// trialCache returns the cache for cycles on modified views, which would displace what cache holds about nodes.
func (cache *Cache) trialCache() *Cache {
	cache.forTrials = cmp.Or(cache.forTrials, &Cache{})
	return cache.forTrials
}

var _ explain.Trials = (*trials)(nil)

// StartWithout implements explain.Trials.
func (t *trials) StartWithout(r view.Removal) (start job.Time, ok bool) {
	isSpent := t.budget.Steps > 0 && t.work >= trialBudgets*t.budget.Steps
	if t.count >= maxTrials || t.count >= minTrials && isSpent {
		return view.Never, false
	}
	c := newCycle(t.cache, t.view.Without(r), t.now, t.budget)
	first, last := c.entriesOf(t.job)
	if first < 0 {
		return view.Never, true
	}
	// The job gets a whole budget, so that it looks for an earlier start even far back in the queue.
	renewBudget := func() {
		t.work += c.profile.Steps
		c.profile.Steps = 0
	}
	c.run(c.queue[:first])
	renewBudget()
	c.run(c.queue[first : last+1])
	if c.groups.depth.position(c.queue[first].Index) >= 0 {
		// Beyond the reservation depth, jobs behind it may take what the removal frees.
		c.run(c.queue[last+1:])
		renewBudget()
		c.planDeferred()
	}
	t.count++
	t.work += c.profile.Steps + stepsPerPendingJob*len(t.view.Pending) + stepsPerNode*len(t.view.Nodes)

	start = view.Never
	for _, booked := range c.timetable.all {
		if booked.kind != bookedCanceled && booked.entry.Index == c.queue[first].Index {
			start = min(start, booked.describe().Start)
		}
	}
	return start, true
}
