package sched

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/sched/cycle"
	"muster/sched/internal/schedtest"
	"muster/sched/view"
)

func TestPromise_KeepsItsNodes(t *testing.T) {
	c := newTestCluster(2, 4)
	c.submit(cpuJob(8, 10)) // both nodes
	a := c.submit(cpuJob(4, 10))
	b := c.submit(cpuJob(4, 10))
	c.settle()
	// A new search would choose the opposite nodes.
	c.Promises[0].Nodes, c.Promises[1].Nodes = c.Promises[1].Nodes, c.Promises[0].Nodes
	want := c.Promises
	plan := c.runCycle()
	for i, id := range []job.ID{a, b} {
		if got := promiseOf(plan, id); got.Start != want[i].Start || got.Nodes[0].Node != want[i].Nodes[0].Node {
			t.Errorf("job %d was promised %+v, now %+v", id, want[i], got)
		}
	}
	c.now = want[0].Start
	c.expire()
	plan = c.runCycle()
	wantStarts(t, plan, a, b)
	wantNodes(t, plan, a, "n2")
}

// A node that becomes free early goes to the first job that can use it, even if it was promised to
// a job behind.
func TestPromise_YieldsToEarlierStartOfJobAhead(t *testing.T) {
	c := newTestCluster(2, 4)
	long := c.submit(cpuJob(4, 60), withNodeList("n1"))
	c.submit(cpuJob(4, 10), withNodeList("n2"))
	first := c.submit(cpuJob(4, 100))
	second := c.submit(cpuJob(4, 10), withNodeList("n1"))
	promised := promiseOf(c.settle(), second).Start

	c.now += minute
	c.finish(long)
	plan := c.runCycle()
	wantStarts(t, plan, first)
	want := cycle.Delay{Job: second, From: promised, To: c.now + 100*minute, Cause: fmt.Sprintf("job %d, which is ahead of it, needs node n1", first)}
	if !slices.Equal(plan.Delays, []cycle.Delay{want}) {
		t.Errorf("delays %+v, want %+v", plan.Delays, want)
	}
}

// updatePending replaces the record and the request of a pending job by modified copies.
func (c *testCluster) updatePending(id job.ID, update jobOption) {
	i := slices.IndexFunc(c.Pending, func(p view.PendingJob) bool { return p.Job.ID == id })
	j := *c.Pending[i].Job
	j.Request = new(*j.Request)
	update(&j)
	c.Pending[i] = view.PendingJob{Job: &j, Class: view.NewClass(j.Request)}
}

// extendRunningJobs raises the time limits of all running jobs.
func (c *testCluster) extendRunningJobs(d job.Time) {
	for i := range c.runs {
		c.runs[i].until += d
	}
	c.expire()
}

func TestPromise_DelayNamesCause(t *testing.T) {
	const pending = job.ID(2)
	tests := []struct {
		name    string
		cause   string // a substring
		dropped bool   // the job has no new promise
		event   func(*testCluster)
	}{
		{"node fails", "node n2 is not available", true, func(c *testCluster) {
			c.updateNode(1, setNodeDown)
		}},
		{"job arrives ahead", "which is ahead of it, needs node", false, func(c *testCluster) {
			c.submitFirst(cpuJob(8, 30))
		}},
		{"running job is extended", "holds node n1 beyond the planned start", false, func(c *testCluster) {
			c.extendRunningJobs(60 * minute)
		}},
		{"node is reserved", "reservation r has node n2", false, func(c *testCluster) {
			c.setReservation(c.now+15*minute, c.now+90*minute, "", 2)
		}},
		{"job is held", "held by its owner", true, func(c *testCluster) {
			c.updatePending(pending, func(j *job.Job) { j.Hold = job.HeldByUser })
		}},
		{"time limit is raised", "its request or the limits of its partition were changed", false, func(c *testCluster) {
			c.setReservation(c.now+40*minute, c.now+90*minute, "", 1, 2)
			c.updatePending(pending, withLimit(50))
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newTestCluster(3, 4)
			c.updateNode(2, setNodeDown)
			c.submit(cpuJob(8, 10))
			c.submit(cpuJob(8, 10))
			old := promiseOf(c.settle(), pending)
			if old == nil {
				t.Fatalf("job %d has no promise: %+v", pending, c.Promises)
			}
			tt.event(c)

			plan := c.runCycle()
			d := delayOf(plan, pending)
			if d == nil || !strings.Contains(d.Cause, tt.cause) || d.From != old.Start {
				t.Fatalf("delays = %+v, want one from %d with the cause %q", plan.Delays, old.Start, tt.cause)
			}
			current := promiseOf(plan, pending)
			if tt.dropped != (current == nil) {
				t.Fatalf("new promise = %+v, want dropped = %t", current, tt.dropped)
			}
			if current != nil && (d.To != current.Start || current.Start <= old.Start) {
				t.Errorf("delay %+v does not lead to the later promise %+v", d, current)
			}
		})
	}
}

// drawStableJob draws a job that keeps its position in the queue, provided that all partitions have the
// same tier: an array has no throttle and only one partition.
func drawStableJob(t *rapid.T) jobOption {
	return combine(schedtest.DrawJob(t), func(j *job.Job) {
		if j.Array.JobID != 0 {
			j.Array.Throttle = 0
			j.Request.Partitions = []string{"debug"}
		}
	})
}

// firstAdvanced returns the lowest ID among the jobs to which p gives more than the view promises:
// a first or an earlier start for one of their tasks, or more time.
func (c *testCluster) firstAdvanced(p *Plan) job.ID {
	first := job.ID(math.MaxUint32)
	consider := func(id job.ID, task uint32, start job.Time, limit job.Minutes) {
		var old *view.Promise
		if i := slices.IndexFunc(c.Promises, func(x view.Promise) bool { return x.Job == id }); i >= 0 {
			old = c.Promises[i].ForTask(task)
		}
		if old == nil || start < old.Start || old.Limit != 0 && limit != old.Limit {
			first = min(first, id)
		}
	}
	for _, s := range p.Starts {
		consider(s.Job, s.Task, c.now, s.Limit)
	}
	for _, x := range p.Promises {
		for _, task := range append([]view.Promise{x}, x.NextTasks...) {
			consider(x.Job, task.Task, task.Start, task.Limit)
		}
	}
	return first
}

// While jobs end at or before their limits and others join the end of the queue, a promise moves
// later only behind a job that has moved earlier. That also holds if quick cycles run in between.
func TestPromise_MovesOnlyBehindAdvancedJob(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		c.Partitions[1].PriorityTier = c.Partitions[0].PriorityTier
		for range rapid.IntRange(1, 12).Draw(t, "jobs") {
			c.submit(drawStableJob(t))
		}
		for range rapid.IntRange(1, 6).Draw(t, "cycles") {
			c.settle()
			advanced := job.ID(math.MaxUint32)
			for quickCycles := rapid.IntRange(0, 3).Draw(t, "quick"); ; quickCycles-- {
				c.advanceRandomly(t, c.Promises)
				for range rapid.IntRange(0, 3).Draw(t, "behind") {
					c.submit(drawStableJob(t))
				}
				if quickCycles == 0 {
					break
				}
				plan := c.runQuickCycle()
				advanced = min(advanced, c.firstAdvanced(plan))
				c.apply(plan)
				checkNotOverallocated(t, c)
				c.dropStartedPromises()
			}
			plan := c.runCycle()
			advanced = min(advanced, c.firstAdvanced(plan))
			for _, d := range plan.Delays {
				if d.Job <= advanced {
					t.Fatalf("no job ahead has advanced, but there is a delay: %+v; the promises were %+v", d, c.Promises)
				}
			}
		}
	})
}

// dropStartedPromises removes the promises of jobs that are no longer pending, as the state does.
func (c *testCluster) dropStartedPromises() {
	c.Promises = slices.DeleteFunc(slices.Clone(c.Promises), func(p view.Promise) bool {
		return !slices.ContainsFunc(c.Pending, func(x view.PendingJob) bool { return x.Job.ID == p.Job })
	})
}

// advanceRandomly advances the clock, at most to the first promised start, and ends some jobs early.
func (c *testCluster) advanceRandomly(t *rapid.T, promises []view.Promise) {
	next := c.now + job.Time(rapid.IntRange(0, 30).Draw(t, "minutes"))*minute
	for _, p := range promises {
		next = min(next, max(c.now, p.Start))
	}
	c.now = next
	for i := range c.runs {
		if rapid.IntRange(0, 3).Draw(t, "ends") == 0 {
			c.runs[i].until = c.now
		}
	}
	c.expire()
}

// After any event, the plan records a delay with a cause for exactly the promises that it postpones,
// and its new promises can all be kept together.
func TestPromise_EveryDelayIsRecorded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		for range rapid.IntRange(1, 12).Draw(t, "jobs") {
			c.submit(schedtest.DrawJob(t))
		}
		for range rapid.IntRange(1, 4).Draw(t, "cycles") {
			c.settle()
			previous := c.Promises
			c.advanceRandomly(t, previous)
			switch rapid.IntRange(0, 3).Draw(t, "event") {
			case 0:
				c.submitFirst(schedtest.DrawJob(t))
			case 1:
				c.updateNode(rapid.IntRange(0, len(c.Nodes)-1).Draw(t, "node"), setNodeDown)
			case 2:
				c.extendRunningJobs(7 * minute)
			}
			plan := c.runCycle()
			for _, old := range previous {
				current := promiseOf(plan, old.Job)
				d := delayOf(plan, old.Job)
				later := current != nil && current.Task == old.Task && current.Start > old.Start
				if later && (d == nil || d.Cause == "" || d.To != current.Start) {
					t.Fatalf("promise %+v moved to %+v, but the delay is %+v", old, current, d)
				}
				if d != nil && !later && current != nil {
					t.Fatalf("delay %+v is reported, but promise %+v became %+v", d, old, current)
				}
			}
			// A job in several partitions that has just lost its promise or started a task is planned in
			// its higher tiers only by the next cycle, where it may displace other jobs. If it has started,
			// its reservation in a higher tier has become free, and goes to the first job that can use it.
			replansPartitions := slices.ContainsFunc(c.Pending, func(p view.PendingJob) bool {
				changed := delayOf(plan, p.Job.ID) != nil || slices.Contains(started(plan), p.Job.ID)
				return changed && len(p.Job.Request.Partitions) > 1
			})
			c.commitPromises(plan)
			c.apply(plan)
			checkNotOverallocated(t, c)
			again := c.runCycle()
			if len(again.Delays) > 0 && !replansPartitions {
				t.Fatalf("the promises of a plan cannot all be kept: %+v", again.Delays)
			}
		}
	})
}

// A job in two tiers must not move into the hole that its own reservation in the higher tier has made.
// The job that it pushed back would reclaim that hole, and the plan would alternate between cycles.
func TestPromise_IsStableForJobInTwoTiers(t *testing.T) {
	c := newTestCluster(2, 4)
	c.addPartition(partition.Partition{Name: "short", MaxTime: 20, PriorityTier: 10}, 0)
	c.submit(cpuJob(4, 20), withNodeList("n1"))
	c.submit(cpuJob(4, 6), withNodeList("n2"))
	c.settle()
	c.submit(cpuJob(8, 1))
	c.submit(cpuJob(1, 15), withPartitions("debug", "short"))
	for cycle := range 4 {
		plan := c.runCycle()
		if len(plan.Delays) > 0 {
			t.Fatalf("cycle %d postpones promises although nothing has changed: %+v", cycle, plan.Delays)
		}
		c.commitPromises(plan)
	}
}

// Cores that are free earlier than planned go to an array before they go to the jobs
// behind it, however many of these have a planned start.
func TestPromise_ArrayGetsAllCoresFreedEarly(t *testing.T) {
	c := newTestCluster(4, 16)
	var runs []job.ID
	for range 64 {
		runs = append(runs, c.submit(cpuJob(1, 60)))
	}
	c.settle()
	array := c.submit(cpuJob(1, 60), asArray(taskset.Range(0, 200), 0))
	for range 100 {
		c.submit(cpuJob(1, 60))
	}
	c.settle()
	c.now += minute
	for _, id := range runs[:40] {
		c.finish(id)
	}
	wantStarts(t, c.runCycle(), slices.Repeat([]job.ID{array}, 40)...)
}

// When a task starts in one partition, the reservation found for it in another goes to the next
// task.
func TestPromise_PassesToNextTaskOfArray(t *testing.T) {
	c := newTestCluster(2, 4)
	c.addPartition(partition.Partition{Name: "short", MaxTime: 20, PriorityTier: 10}, 0)
	c.submit(cpuJob(4, 10), withNodeList("n1"))
	c.settle()
	array := c.submit(cpuJob(4, 15), withPartitions("short", "debug"), asArray(taskset.Range(0, 3), 0))
	plan := c.runCycle()
	wantStarts(t, plan, array)
	if got := promiseOf(plan, array); got == nil || got.Task != 1 || got.Partition != "short" || got.Start != c.now+10*minute {
		t.Errorf("task 1 is promised %+v, want n1 in ten minutes", got)
	}
}

func TestPromise_DelayNamesJobThatMoved(t *testing.T) {
	c := newTestCluster(1, 4)
	c.submit(cpuJob(4, 10))
	c.submit(cpuJob(2, 60)) // takes half of the node; the jobs behind it run in turn on the other half
	moved := c.submit(cpuJob(2, 10))
	last := c.submit(cpuJob(2, 10))
	c.settle()
	c.submitFirst(cpuJob(2, 10))
	if d := delayOf(c.runCycle(), last); d == nil || !strings.HasPrefix(d.Cause, fmt.Sprintf("job %d,", moved)) {
		t.Errorf("delay %+v, want one by job %d", d, moved)
	}
}
