package sched

import (
	"fmt"
	"slices"
	"testing"

	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
)

func TestArray_Throttle(t *testing.T) {
	c := newTestCluster(1, 8)
	id := c.submit(asArray(taskset.Range(1, 6), 2))

	plan := c.runCycle()
	wantStarts(t, plan, id, id)
	if plan.Starts[0].Task != 1 || plan.Starts[1].Task != 2 {
		t.Errorf("started tasks %d and %d, want 1 and 2", plan.Starts[0].Task, plan.Starts[1].Task)
	}
	wantReason(t, plan, id, job.ReasonJobArrayTaskLimit)
}

func TestArray_FillsNode(t *testing.T) {
	c := newTestCluster(1, 8)
	id := c.submit(asArray(taskset.Range(0, 1_000_000), 0))

	plan := c.runCycle()
	if len(plan.Starts) != 8 {
		t.Fatalf("started %d tasks, want 8", len(plan.Starts))
	}
	wantReason(t, plan, id, job.ReasonResources)
}

// A task that was requeued or has its own dependency has a separate record.
func TestArray_SeparateTaskKeepsIndex(t *testing.T) {
	c := newTestCluster(1, 8)
	id := c.submit(func(j *job.Job) { j.Array = job.Array{JobID: 77, Task: 3} })

	plan := c.runCycle()
	wantStarts(t, plan, id)
	if got := plan.Starts[0].Task; got != 3 {
		t.Errorf("started task %d, want 3", got)
	}
}

func TestArray_StartsEachTaskOnceAcrossPartitions(t *testing.T) {
	const throttle = 7 // of 8 cores
	for _, quick := range []bool{false, true} {
		t.Run(fmt.Sprintf("quick=%t", quick), func(t *testing.T) {
			c := newTestCluster(2, 4)
			c.addPartition(partition.Partition{Name: "more", PriorityTier: 1}, 1)
			c.Partitions[0].Nodes = []int{0}
			id := c.submit(cpuJob(1, 10), withPartitions("debug", "more"), asArray(taskset.Range(0, 20), throttle))

			plan := c.runCycleWith(Budget{Quick: quick, Planned: -1})
			wantStarts(t, plan, slices.Repeat([]job.ID{id}, throttle)...)
			for i, s := range plan.Starts {
				if s.Task != uint32(i) {
					t.Errorf("start %d is of task %d", i, s.Task)
				}
			}
		})
	}
}

// Tasks that start in one partition may take the nodes reserved for the next task in another. The
// promise must account for them.
func TestArray_PromiseAccountsForStartedTasks(t *testing.T) {
	c := newTestCluster(2, 8)
	c.addPartition(partition.Partition{Name: "short", PriorityTier: 1}, 0)
	c.submit(cpuJob(3, 1))
	c.startJobs()
	id := c.submit(cpuJob(6, 2), withPartitions("short", "debug"), asArray(taskset.Range(0, 5), 0))

	plan := c.runCycle()
	wantStarts(t, plan, id, id)
	c.apply(plan)
	c.commitPromises(plan)
	if delays := c.runCycle().Delays; len(delays) > 0 {
		t.Errorf("the next cycle broke the promises %+v: %+v", plan.Promises, delays)
	}
}
