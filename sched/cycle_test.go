package sched

import (
	"fmt"
	"slices"
	"testing"

	"muster/job"
	"muster/partition"
	"muster/sched/internal/schedtest"
	"muster/sched/view"
)

// A short job starts ahead of a backfill reservation, and a long one does not.
func TestBackfill_StartsOnlyJobsThatEndInTime(t *testing.T) {
	c := newTestCluster(4, 8)
	c.submit(cpuJob(8, 5), withNodeList("n1"))
	c.startJobs()
	wide := c.submit(exclusiveJob(4, 5))
	short := c.submit(cpuJob(1, 1))
	long := c.submit(cpuJob(1, 60))

	plan := c.runCycle()
	wantStarts(t, plan, short)
	wantReason(t, plan, wide, job.ReasonResources)
	wantPlanned(t, plan, wide, c.now+5*minute)
	wantReason(t, plan, long, job.ReasonPriority)
}

// A job that needs all nodes starts at its first planned time although small jobs keep arriving.
func TestBackfill_WideJobDoesNotStarve(t *testing.T) {
	withAndWithoutGrid(t, "overloaded", func(t *testing.T, grid int) {
		c := newTestCluster(4, 8)
		c.grid = grid
		overload := func() {
			for range 3 {
				c.submit(cpuJob(8, 7))
				c.submit(cpuJob(4, 3))
			}
		}
		overload()
		c.startJobs()
		wide := c.submit(exclusiveJob(4, 5))
		planned := wantAnyPlanned(t, c.runCycle(), wide)

		for c.now < planned+minute {
			plan := c.runCycle()
			if slices.Contains(started(plan), wide) {
				return
			}
			c.apply(plan)
			c.advance(minute)
			overload()
		}
		t.Errorf("job %d was planned at %d and is still pending at %d", wide, planned, c.now)
	})
}

func TestSchedule_PrefersHighestEligibleTier(t *testing.T) {
	c := newTestCluster(4, 8)
	c.addPartition(partition.Partition{Name: "short", MaxTime: 5, PriorityTier: 10}, 0, 1)
	steps := []struct {
		limit job.Minutes
		want  string
	}{
		{2, "short"},
		{60, "debug"},
	}
	for _, step := range steps {
		id := c.submit(withPartitions("debug", "short"), withLimit(step.limit))
		plan := c.runCycle()
		wantStarts(t, plan, id)
		if got := plan.Starts[0].Alloc.Partition; got != step.want {
			t.Errorf("a job of %d minutes started in %s, want %s", step.limit, got, step.want)
		}
		c.apply(plan)
	}
}

func TestSchedule_ReportsMissedDeadline(t *testing.T) {
	c := newTestCluster(1, 8)
	id := c.submit(withTiming(job.Timing{Limit: 2, Deadline: c.now + minute}))
	if got := c.runCycle().Expired; !slices.Equal(got, []job.ID{id}) {
		t.Errorf("expired jobs = %v, want job %d", got, id)
	}
}

// A flexible time limit is reduced to the partition's MaxTime and to the time until the deadline.
func TestSchedule_ReducesTimeLimit(t *testing.T) {
	tests := []struct {
		name   string
		timing job.Timing
		want   job.Minutes
	}{
		{"deadline before MaxTime", job.Timing{Deadline: schedtest.Now + 3*minute}, 3},
		{"deadline after MaxTime", job.Timing{Deadline: schedtest.Now + 9*minute}, 5},
		{"time-min and deadline", job.Timing{Deadline: schedtest.Now + 9*minute, Limit: 60, MinLimit: 2}, 5},
		{"time-min", job.Timing{Limit: 60, MinLimit: 2}, 5},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newTestCluster(1, 8)
			c.Partitions[0].MaxTime = 5
			c.Partitions[0].DefaultTime = 0
			id := c.submit(withTiming(tt.timing))

			plan := c.runCycle()
			wantStarts(t, plan, id)
			if got := plan.Starts[0].Limit; got != tt.want {
				t.Errorf("time limit = %d, want %d", got, tt.want)
			}
		})
	}
}

func TestSchedule_TimeMinFitsBeforeReservation(t *testing.T) {
	c := newTestCluster(1, 8)
	c.setReservation(c.now+10*minute, c.now+40*minute, "root", 1)
	id := c.submit(withTiming(job.Timing{Limit: 60, MinLimit: 5}))

	plan := c.runCycle()
	wantStarts(t, plan, id)
	if got := plan.Starts[0].Limit; got != 10 {
		t.Errorf("time limit = %d, want the 10 minutes until the reservation", got)
	}
}

func TestSchedule_WakeTime(t *testing.T) {
	c := newTestCluster(1, 8)
	c.preemptByQOS(partition.PreemptRequeue)
	c.Policy.Preempt.ExemptTime = 90
	c.submit(qosJob("low", 8))
	c.startJobs()
	wantWake := func(event string, want job.Time) {
		t.Helper()
		c.Promises = nil
		for range 2 { // without and with promises
			plan := c.runCycle()
			c.apply(plan)
			c.commitPromises(plan)
			if plan.Wake != want {
				t.Errorf("%s: Wake = %d, want %d", event, plan.Wake, want)
			}
		}
	}

	c.submit(qosJob("low", 8))
	wantWake("no preemptor", 0)
	c.submit(qosJob("high", 8))
	wantWake("end of exempt time", c.now+90*view.Second)
	c.submit(qosJob("low", 8), withSwitches(1, 30), eligibleAt(c.now))
	wantWake("end of wait for switches", c.now+30*view.Second)
	c.setReservation(c.now+7*view.Second, 0, "")
	wantWake("start of reservation", c.now+7*view.Second)
}

func BenchmarkSchedule(b *testing.B) {
	sizes := []struct{ nodes, cores, jobs, classes int }{
		{4, 8, 2000, 1},
		{4, 8, 10000, 1},
		{100, 32, 10000, 50},
		{100, 32, 10000, 2000},
	}
	for _, size := range sizes {
		b.Run(fmt.Sprintf("nodes=%d/jobs=%d/classes=%d", size.nodes, size.jobs, size.classes), func(b *testing.B) {
			c := newTestCluster(size.nodes, size.cores)
			// Build the jobs outside the queue, which submit would search for each job's class.
			var pending []view.PendingJob
			for i := range size.nodes*size.cores + size.jobs {
				class := i % size.classes
				pending = append(pending, c.newPending(cpuJob(uint32(1+class%8), job.Minutes(10+class)), withMemoryPerNode(1)))
				pending[i].Class = pending[class].Class
			}
			c.Pending = pending
			c.settle()
			c.Promises = nil

			b.ReportAllocs()
			for b.Loop() {
				Schedule(&c.View, c.now, Budget{Steps: 200_000})
			}
		})
	}
}
