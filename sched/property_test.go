package sched

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/internal/schedtest"
	"muster/sched/view"
)

// Over successive cycles, equal views give equal plans, every job starts or has a pending reason,
// and no resource is allocated twice.
func TestSchedule_Invariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		for range rapid.IntRange(1, 4).Draw(t, "cycles") {
			for range rapid.IntRange(0, 8).Draw(t, "jobs") {
				c.submit(schedtest.DrawJob(t))
			}
			plan := c.runCycle()
			if again := c.runCycle(); !reflect.DeepEqual(plan, again) {
				t.Fatalf("one view gave two plans:\n%+v\n%+v", plan, again)
			}
			checkStartedOrDiagnosed(t, c, plan)
			c.apply(plan)
			checkNotOverallocated(t, c)
			c.advance(job.Time(rapid.IntRange(1, 30).Draw(t, "minutes")) * minute)
		}
	})
}

func checkStartedOrDiagnosed(t *rapid.T, c *testCluster, plan *Plan) {
	t.Helper()
	startedTasks := map[job.ID][]uint32{}
	for _, s := range plan.Starts {
		if slices.Contains(startedTasks[s.Job], s.Task) {
			t.Fatalf("task %d of job %d started twice", s.Task, s.Job)
		}
		startedTasks[s.Job] = append(startedTasks[s.Job], s.Task)
	}
	for _, p := range c.Pending {
		id := p.Job.ID
		d := plan.DiagnosisOf(id)
		if d == nil {
			if len(startedTasks[id]) == 0 {
				t.Fatalf("job %d has neither a start nor a diagnosis", id)
			}
			continue
		}
		if len(d.Reasons) == 0 || d.Reasons[0].Reason == job.ReasonNone {
			t.Fatalf("job %d has no pending reason: %+v", id, d)
		}
		if d.Planned != 0 && d.Planned <= c.now {
			t.Fatalf("job %d is planned at %d, want after %d", id, d.Planned, c.now)
		}
	}
}

// checkNotOverallocated checks that the running jobs fit the cluster and share no core or GPU.
func checkNotOverallocated(t *rapid.T, c *testCluster) {
	t.Helper()
	for i, n := range c.Nodes {
		var used placement.Resources
		var gpus int64
		for _, a := range n.Allocs {
			used.Cores += a.Resources.Cores
			used.MemoryMB += a.Resources.MemoryMB
			gpus += a.Resources.Devices[0]
		}
		total := n.Host.Total()
		if used.Cores > total.Cores || used.MemoryMB > total.MemoryMB || gpus > total.Devices[0] {
			t.Fatalf("node %s: %+v and %d GPUs are allocated of %+v", c.nodeName(i), used, gpus, total)
		}
		if n.BusyCores.Len() != used.Cores {
			t.Fatalf("node %s: %d allocated cores have the indexes %v", c.nodeName(i), used.Cores, n.BusyCores)
		}
		if len(n.BusyDevices) > 0 && int64(n.BusyDevices[0].Len()) != gpus {
			t.Fatalf("node %s: %d allocated GPUs have the indexes %v", c.nodeName(i), gpus, n.BusyDevices[0])
		}
	}
	licenses := map[string]uint32{}
	for _, a := range c.LicenseAllocs {
		for _, l := range a.Licenses {
			licenses[l.Name] += l.Count
		}
	}
	for _, l := range c.Licenses {
		if licenses[l.Name] > l.Total {
			t.Fatalf("license %s: %d are allocated of %d", l.Name, licenses[l.Name], l.Total)
		}
	}
}

func TestSchedule_SkipReasonsKeepsDecisions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		c.Policy.Order = rapid.SampledFrom([]string{partition.OrderSlurm, partition.OrderBalanced}).Draw(t, "order")
		for range rapid.IntRange(1, 4).Draw(t, "cycles") {
			for range rapid.IntRange(0, 8).Draw(t, "jobs") {
				c.submit(schedtest.DrawJob(t))
			}
			want := c.runCycle()
			got := c.runCycleWith(Budget{GridNodes: c.grid, SkipReasons: true})
			if !reflect.DeepEqual(got.Starts, want.Starts) {
				t.Fatalf("starts with SkipReasons = %v\nwithout = %v", got.Starts, want.Starts)
			}
			if !reflect.DeepEqual(got.Promises, want.Promises) {
				t.Fatalf("promises with SkipReasons = %v\nwithout = %v", got.Promises, want.Promises)
			}
			c.apply(want)
			c.commitPromises(want)
			if rapid.Bool().Draw(t, "ahead") {
				c.submitFirst(schedtest.DrawJob(t)) // may break promises
			}
			c.advance(minute)
		}
	})
}

func TestBackfill_JobsBehindDoNotMovePlannedStarts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		for range rapid.IntRange(1, 12).Draw(t, "jobs") {
			c.submit(schedtest.DrawJob(t))
		}
		c.startJobs()
		before := c.runCycle()
		for range rapid.IntRange(1, 6).Draw(t, "behind") {
			c.submit(schedtest.DrawJob(t), withPartitions("debug"))
		}

		after := c.runCycle()
		for _, want := range before.Diagnoses {
			if got := after.DiagnosisOf(want.Job); got == nil || got.Planned != want.Planned {
				t.Fatalf("job %d was planned at %d; its diagnosis is now %+v", want.Job, want.Planned, got)
			}
		}
	})
}

// Whatever the order and the reservation depth, jobs of a lower tier, QOS or explicit priority change
// neither the starts nor the planned starts of the others.
func TestBackfill_LowerRanksDelayNoJob(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		c.Policy.Order = rapid.SampledFrom([]string{partition.OrderSlurm, partition.OrderBalanced}).Draw(t, "order")
		c.Policy.ReservationDepth = rapid.Uint32Range(1, 3).Draw(t, "depth")
		c.Policy.Priority.Multifactor = true
		c.Registry = &accounting.Registry{QOS: []*accounting.QOS{{Name: "high", Priority: 2}, {Name: "low", Priority: 1}}}
		// The placement of GPU jobs depends on the demand of the whole queue.
		withoutGPUs := func(j *job.Job) { j.Request.GRES = job.GRESRequest{} }
		same := func(*job.Job) {}
		fixed := func(j *job.Job) { j.FixedPriority = true }
		ranks := map[string][2]jobOption{
			"tier":     {withPartitions(c.Partitions[1].Name), same},
			"QOS":      {func(j *job.Job) { j.QOS = "high" }, func(j *job.Job) { j.QOS = "low" }},
			"promoted": {fixed, same},
			"demoted":  {same, fixed},
			"nice":     {same, func(j *job.Job) { j.Request.Nice = 1 }},
		}
		rank := ranks[rapid.SampledFrom(slices.Sorted(maps.Keys(ranks))).Draw(t, "rank")]
		for range rapid.IntRange(4, 12).Draw(t, "jobs") {
			c.submit(schedtest.DrawJob(t), withoutGPUs, withPartitions("debug"), rank[0])
		}
		before := c.runCycle()
		for range rapid.IntRange(1, 8).Draw(t, "lower") {
			c.submit(schedtest.DrawJob(t), withoutGPUs, withPartitions("debug"), rank[1])
		}

		after := c.runCycle()
		for i, want := range before.Starts {
			if i >= len(after.Starts) || after.Starts[i].Job != want.Job {
				t.Fatalf("job %d no longer starts first: %+v", want.Job, after.Starts)
			}
		}
		for _, want := range before.Diagnoses {
			if got := after.DiagnosisOf(want.Job); got == nil || got.Planned != want.Planned {
				t.Fatalf("job %d was planned at %d; its diagnosis is now %+v", want.Job, want.Planned, got)
			}
		}
	})
}

// If all jobs run to their limits and no job arrives, each job starts by its planned time. This
// needs the promises: without them a cycle may prefer other nodes as the allocations change.
func TestBackfill_JobsStartAsPlanned(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newTestCluster(rapid.IntRange(1, 4).Draw(t, "hosts"), 8)
		fixedLimit := func(j *job.Job) { j.Request.Timing.MinLimit = 0 }
		for range rapid.IntRange(1, 14).Draw(t, "jobs") {
			c.submit(schedtest.DrawJob(t), withoutArray, withPartitions("debug"), fixedLimit)
		}
		planned := map[job.ID]job.Time{}
		for _, d := range c.settle().Diagnoses {
			if d.Planned != 0 {
				planned[d.Job] = d.Planned
			}
		}

		for len(planned) > 0 {
			c.now = slices.Min(slices.Collect(maps.Values(planned)))
			c.expire()
			plan := c.runCycle()
			for _, s := range plan.Starts {
				delete(planned, s.Job)
			}
			for id, start := range planned {
				if start <= c.now {
					t.Fatalf("job %d did not start at its planned time %d: %+v", id, start, plan.DiagnosisOf(id))
				}
			}
			c.commitPromises(plan)
			c.apply(plan)
		}
	})
}

// reprioritize replaces the priorities of the pending jobs and sorts the queue by them.
func (c *testCluster) reprioritize(next func(old uint32) uint32) {
	for i := range c.Pending {
		j := *c.Pending[i].Job
		j.Priority = next(j.Priority)
		c.Pending[i].Job = &j
	}
	slices.SortFunc(c.Pending, func(a, b view.PendingJob) int {
		return cmp.Or(cmp.Compare(b.Job.Priority, a.Job.Priority), cmp.Compare(a.Job.ID, b.Job.ID))
	})
}

// New priorities never delay the job that they put first, and delay no job if the order is unchanged.
func TestBackfill_PrioritiesDelayOnlyOvertakenJobs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		c.Partitions[1].PriorityTier = c.Partitions[0].PriorityTier
		for range rapid.IntRange(2, 12).Draw(t, "jobs") {
			c.submit(schedtest.DrawJob(t), withoutArray)
		}
		c.settle()
		c.reprioritize(func(uint32) uint32 { return rapid.Uint32Range(1, 5).Draw(t, "priority") })
		if len(c.Pending) > 0 && len(c.Pending[0].Job.Request.Partitions) == 1 {
			if d := delayOf(c.runCycle(), c.Pending[0].Job.ID); d != nil {
				t.Fatalf("the first job was delayed: %+v", d)
			}
		}

		c.settle()
		c.reprioritize(func(old uint32) uint32 { return old + 100 })
		if delays := c.runCycle().Delays; len(delays) > 0 {
			t.Fatalf("jobs were delayed although the order is unchanged: %+v", delays)
		}
	})
}
