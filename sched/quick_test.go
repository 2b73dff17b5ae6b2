package sched

import (
	"slices"
	"testing"

	"muster/job"
)

func (c *testCluster) runQuickCycle() *Plan {
	return c.runCycleWith(Budget{GridNodes: c.grid, Quick: true})
}

// A quick cycle starts the same jobs as a full one, and reports nothing else.
func TestQuickCycle_StartsHeadOfQueue(t *testing.T) {
	c := newTestCluster(2, 4)
	for range 30 {
		c.submit(cpuJob(1, 10))
	}
	c.settle()
	c.now += minute
	for _, id := range []job.ID{2, 3, 7} {
		c.finish(id)
	}
	plan := c.runQuickCycle()
	if want := started(c.runCycle()); len(want) != 3 || !slices.Equal(started(plan), want) {
		t.Errorf("the quick cycle started %v, the full cycle %v", started(plan), want)
	}
	if !plan.Quick || len(plan.Diagnoses)+len(plan.Promises)+len(plan.Delays) != 0 {
		t.Errorf("the quick cycle reported more than its starts: %+v", plan)
	}
}

// A quick cycle backfills like a full one: around the reservation of the job ahead, even before that
// job has a promise.
func TestQuickCycle_DoesNotDelayJobAhead(t *testing.T) {
	c := newTestCluster(2, 4)
	c.submit(cpuJob(4, 10))
	c.settle()
	c.submit(cpuJob(8, 10))
	c.submit(cpuJob(1, 11))
	short := c.submit(cpuJob(1, 5))
	wantStarts(t, c.runQuickCycle(), short)
}
