package sched

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

// preemptByQOS defines the QOS high, mid and low, and lets high preempt low.
func (c *testCluster) preemptByQOS(mode partition.PreemptMode) {
	c.Policy.Preempt = partition.Preemption{Type: partition.PreemptByQOS, Mode: mode}
	c.Registry = &accounting.Registry{QOS: []*accounting.QOS{
		{Name: "high", Priority: 10, Preempt: []string{"low"}},
		{Name: "low"},
		{Name: "mid", Priority: 5},
	}}
}

func (c *testCluster) qos(name string) *accounting.QOS {
	i := slices.IndexFunc(c.Registry.QOS, func(q *accounting.QOS) bool { return q.Name == name })
	return c.Registry.QOS[i]
}

// qosJob requests tasks on one node for an hour, and may be requeued.
func qosJob(qos string, tasks uint32) jobOption {
	return combine(cpuJob(tasks, 60), withNodes(1), withQOS(qos), func(j *job.Job) { j.Request.Requeue = true })
}

// fillNodes starts a job of 8 tasks and the given QOS on each node, unless the QOS is empty, and
// lets a minute pass.
func (c *testCluster) fillNodes(qos ...string) {
	for i, name := range qos {
		if name != "" {
			c.submit(qosJob(name, 8), withNodeList(c.nodeName(i)))
		}
	}
	c.startJobs()
	c.now += minute
}

// preempted returns the victims of a plan in ascending order.
func preempted(plan *Plan) []job.ID {
	var ids []job.ID
	for _, p := range plan.Preempt {
		ids = append(ids, p.Victim)
	}
	slices.Sort(ids)
	return ids
}

// wantPreempted checks that a plan preempts exactly the given jobs, which are in ascending order.
func wantPreempted(t *testing.T, plan *Plan, ids ...job.ID) {
	t.Helper()
	if got := preempted(plan); !slices.Equal(got, ids) {
		t.Fatalf("preempted jobs %v, want %v", got, ids)
	}
}

// wantPlannedAfterVictims checks that a job is planned on the given nodes, for the time when
// victims without a grace time are gone.
func wantPlannedAfterVictims(t *testing.T, c *testCluster, plan *Plan, id job.ID, nodes ...job.NodeID) {
	t.Helper()
	d := wantPlanned(t, plan, id, c.now+view.Overrun)
	if got := slices.Sorted(slices.Values(d.Nodes)); !slices.Equal(got, nodes) {
		t.Errorf("job %d is planned on nodes %v, want %v", id, got, nodes)
	}
}

func TestPreempt_ChoosesCheapestVictim(t *testing.T) {
	c := newTestCluster(2, 8)
	c.preemptByQOS(partition.PreemptRequeue)
	c.submit(qosJob("low", 8)) // would lose the most work
	c.startJobs()
	c.now += 10 * minute
	c.submit(qosJob("low", 2)) // too small
	young := c.submit(qosJob("low", 4))
	c.submit(qosJob("mid", 2)) // not preemptible
	c.startJobs()
	c.now += minute
	high := c.submit(qosJob("high", 4))

	plan := c.runCycle()
	wantPreempted(t, plan, young)
	if got := plan.Preempt[0]; got.For != high || !got.Requeue || got.Grace != 0 {
		t.Errorf("preemption = %+v, want a requeue for job %d without grace time", got, high)
	}
	wantPlannedAfterVictims(t, c, plan, high, 2)

	c.finish(young)
	wantStarts(t, c.runCycle(), high)
}

func TestPreempt_VictimEligibility(t *testing.T) {
	const priority = 9 // of the preemptor, which has QOS high
	qosWithin := func(c *testCluster) { c.qos("high").Within = true }
	qosByPriority := func(c *testCluster) { c.qos("high").ByPriority = true }
	clusterWithin := func(c *testCluster) { c.Policy.Preempt.Within = true }
	clusterByPriority := func(c *testCluster) { c.Policy.Preempt.ByPriority = true }
	sameTier := func(c *testCluster) { c.Policy.Preempt.Type = partition.PreemptByTier }
	lowerTier := func(c *testCluster) {
		c.Policy.Preempt.Type = partition.PreemptByTier
		c.Partitions[0].PriorityTier = 0
	}
	lowerTierByPriority := func(c *testCluster) {
		lowerTier(c)
		clusterByPriority(c)
	}
	sameQOS := func(priority uint32) jobOption { return combine(withQOS("high"), withPriority(priority)) }

	tests := []struct {
		name   string
		setup  func(*testCluster)
		victim jobOption // modifies a job of QOS low that has run for a minute
		want   bool
	}{
		{"listed QOS", nil, nil, true},
		{"unlisted QOS", nil, withQOS("mid"), false},
		{"same QOS", nil, withQOS("high"), false},
		{"QOS WITHIN, lower priority", qosWithin, sameQOS(1), true},
		{"QOS WITHIN, equal priority", qosWithin, sameQOS(priority), false},
		{"QOS by priority, higher priority", qosByPriority, withPriority(priority + 1), false},
		{"QOS by priority, lower priority", qosByPriority, withPriority(priority - 1), true},
		{"cluster WITHIN, lower priority", clusterWithin, sameQOS(1), true},
		{"cluster WITHIN, equal priority", clusterWithin, sameQOS(priority), false},
		{"cluster by priority, higher priority", clusterByPriority, withPriority(priority + 1), false},
		{"QOS mode off", func(c *testCluster) { c.qos("low").PreemptMode = partition.PreemptOff }, nil, false},
		{"preemption disabled", func(c *testCluster) { c.Policy.Preempt.Type = "" }, nil, false},
		{"within exempt time", func(c *testCluster) { c.Policy.Preempt.ExemptTime = 120 }, nil, false},
		{"after exempt time", func(c *testCluster) { c.Policy.Preempt.ExemptTime = 60 }, nil, true},
		{"within QOS exempt time", func(c *testCluster) { c.qos("low").PreemptExemptTime = accounting.AtMost(120) }, nil, false},
		{"terminating", nil, func(j *job.Job) { j.Attempt.Cancel = &job.Cancel{} }, false},
		{"component whose leader has ended", nil, asComponent(77, 0), false},
		{"lower tier", lowerTier, nil, true},
		{"lower tier by priority, higher priority", lowerTierByPriority, withPriority(priority + 1), false},
		{"lower tier by priority, equal priority", lowerTierByPriority, withPriority(priority), true},
		{"same tier", sameTier, nil, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newTestCluster(1, 8)
			c.addPartition(partition.Partition{Name: "top", PriorityTier: 1}, 0)
			c.preemptByQOS(partition.PreemptCancel)
			victim := c.submit(qosJob("low", 8))
			c.startJobs()
			if tt.setup != nil {
				tt.setup(c)
			}
			if tt.victim != nil {
				j := c.runningJob(victim)
				tt.victim(j)
				j.Alloc.Priority = j.Priority
			}
			c.advance(minute)
			c.submit(qosJob("high", 8), withPriority(priority), withPartitions("top"))

			if tt.want {
				wantPreempted(t, c.runCycle(), victim)
			} else {
				wantPreempted(t, c.runCycle())
			}
		})
	}
}

// The preemptor waits for the grace time and preempts no other job meanwhile.
func TestPreempt_GraceTime(t *testing.T) {
	const grace = 90 * view.Second
	c := newTestCluster(2, 8)
	c.preemptByQOS(partition.PreemptRequeue)
	c.qos("low").GraceTime = 90
	c.fillNodes("low", "low")
	high := c.submit(qosJob("high", 8))

	plan := c.runCycle()
	if len(plan.Preempt) != 1 || plan.Preempt[0].Grace != 90 {
		t.Fatalf("preemptions = %+v, want one with a grace time of 90 seconds", plan.Preempt)
	}
	wantPlanned(t, plan, high, c.now+grace+view.Overrun)

	c.cancel(plan.Preempt[0].Victim, c.now+grace)
	c.now += 30 * view.Second
	wantPreempted(t, c.runCycle())
}

// lostWork returns the cost of preempting jobs, in CPU milliseconds plus a minute for each CPU.
// Costs compare lexicographically: the work of QOS mid first, then that of the others.
func (c *testCluster) lostWork(victims []job.ID) []uint64 {
	var mid, others uint64
	for _, id := range victims {
		j := c.runningJob(id)
		work := uint64(j.Alloc.CPUs) * uint64(c.now-j.Times.Start+minute)
		if j.QOS == "mid" {
			mid += work
		} else {
			others += work
		}
	}
	return []uint64{mid, others}
}

// startsWithout reports whether a pending job would start if the victims had ended.
func (c *testCluster) startsWithout(id job.ID, victims []job.ID) bool {
	clone := *c
	clone.runs = slices.Clone(c.runs)
	for _, victim := range victims {
		clone.finish(victim)
	}
	return slices.Contains(started(clone.runCycle()), id)
}

// cheapestVictims tries all subsets of candidates and returns the cheapest that lets a job start,
// or nil.
func (c *testCluster) cheapestVictims(id job.ID, candidates []job.ID) []job.ID {
	var best []job.ID
	found := false
	for bits := range 1 << len(candidates) {
		var subset []job.ID
		for i, candidate := range candidates {
			if bits>>i&1 == 1 {
				subset = append(subset, candidate)
			}
		}
		cheaper := !found || slices.Compare(c.lostWork(subset), c.lostWork(best)) < 0
		if cheaper && c.startsWithout(id, subset) {
			best = subset
			found = true
		}
	}
	return best
}

func TestPreempt_MatchesExhaustiveSearch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newTestCluster(rapid.IntRange(1, 3).Draw(t, "hosts"), 8)
		c.preemptByQOS(partition.PreemptRequeue)
		c.qos("high").Preempt = []string{"low", "mid"}
		for range rapid.IntRange(1, 7).Draw(t, "running") {
			qos := rapid.SampledFrom([]string{"low", "low", "mid", "other"}).Draw(t, "qos")
			c.submit(qosJob(qos, rapid.Uint32Range(1, 8).Draw(t, "tasks")))
			c.startJobs()
			c.now += minute * job.Time(rapid.IntRange(0, 3).Draw(t, "minutes"))
		}
		c.Pending = nil
		var candidates []job.ID
		for _, run := range c.runs {
			if run.record.QOS != "other" {
				candidates = append(candidates, run.Job)
			}
		}
		tasks := rapid.Uint32Range(1, 12).Draw(t, "preemptor tasks")
		nodes := rapid.Uint32Range(0, 1).Draw(t, "preemptor nodes")
		high := c.submit(qosJob("high", tasks), withNodes(nodes))

		got := preempted(c.runCycle())
		want := c.cheapestVictims(high, candidates)
		if !slices.Equal(c.lostWork(got), c.lostWork(want)) {
			t.Fatalf("victims %v cost %v; the cheapest, %v, cost %v", got, c.lostWork(got), want, c.lostWork(want))
		}
		if len(got) > 0 && !c.startsWithout(high, got) {
			t.Fatalf("preempting %v does not let job %d start", got, high)
		}
	})
}

// Many cheap candidates that free too little must not hide an expensive one that frees enough.
func TestPreempt_SkipsUselessCandidates(t *testing.T) {
	const nodes = 300
	c := newTestCluster(nodes, 8)
	c.preemptByQOS(partition.PreemptRequeue)
	for i := range nodes - 1 {
		c.submit(qosJob("mid", 7), withNodeList(c.nodeName(i)))
		c.submit(qosJob("low", 1), withNodeList(c.nodeName(i)))
	}
	expensive := c.submit(qosJob("low", 8), withNodeList(c.nodeName(nodes-1)))
	c.startJobs()
	if len(c.Pending) > 0 {
		t.Fatalf("%d jobs did not start", len(c.Pending))
	}
	c.now += minute
	c.submit(qosJob("high", 8))
	wantPreempted(t, c.runCycle(), expensive)
}

func TestPreempt_ThousandsOfVictims(t *testing.T) {
	const (
		nodes = 140
		cores = 16
		tasks = (nodes - 1) * cores
	)
	for _, mode := range []partition.PreemptMode{partition.PreemptRequeue, partition.PreemptSuspend} {
		c := newTestCluster(nodes, cores)
		c.preemptByQOS(mode)
		for range nodes * cores {
			c.submit(qosJob("low", 1))
		}
		c.startJobs()
		c.submit(cpuJob(tasks, 60), withQOS("high"))
		if got := len(c.runCycle().Preempt); got != tasks {
			t.Errorf("mode %v: preempted %d jobs, want %d", mode, got, tasks)
		}
	}
}

// A job preempts in the first of its partitions where that helps, unless it can start in one.
func TestPreempt_SeveralPartitions(t *testing.T) {
	partitions := []string{"left", "right"} // of n1 and n2
	tests := []struct {
		name       string
		running    []string // the QOS of job 1 on n1 and job 2 on n2; empty if the node is idle
		partitions []string
		victim     job.ID // 0 for none
		starts     bool
	}{
		{"first partition", []string{"low", "low"}, partitions, 1, false},
		{"first partition listed", []string{"low", "low"}, []string{"right", "left"}, 2, false},
		{"only second partition helps", []string{"mid", "low"}, partitions, 2, false},
		{"second partition is idle", []string{"low", ""}, partitions, 0, true},
		{"no partition helps", []string{"mid", "mid"}, partitions, 0, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newTestCluster(2, 8)
			c.preemptByQOS(partition.PreemptRequeue)
			for i, name := range partitions {
				c.addPartition(partition.Partition{Name: name}, i)
			}
			c.fillNodes(tt.running...)
			high := c.submit(qosJob("high", 8), withPartitions(tt.partitions...))

			plan := c.runCycle()
			if got := slices.Contains(started(plan), high); got != tt.starts {
				t.Fatalf("job %d started = %t, want %t", high, got, tt.starts)
			}
			if tt.victim == 0 {
				wantPreempted(t, plan)
				return
			}
			wantPreempted(t, plan, tt.victim)
			wantPlannedAfterVictims(t, c, plan, high, job.NodeID(tt.victim))
			want := partitions[tt.victim-1]
			if got := promiseOf(plan, high); got == nil || got.Partition != want {
				t.Errorf("promise = %+v, want one in partition %s", got, want)
			}

			c.commitPromises(plan)
			c.cancel(tt.victim, c.now+view.Overrun)
			wantPreempted(t, c.runCycle())

			c.finish(tt.victim)
			wantStarts(t, c.runCycle(), high)
		})
	}
}

func TestPreempt_TerminatingComponentShieldsNoOther(t *testing.T) {
	c := newTestCluster(2, 8)
	c.preemptByQOS(partition.PreemptCancel)
	ids := []job.ID{c.submit(qosJob("low", 8)), c.submit(qosJob("low", 8))}
	c.startJobs()
	for i, id := range ids {
		asComponent(ids[0], i)(c.runningJob(id))
	}
	c.cancel(ids[1], c.now+60*minute)
	c.submit(qosJob("high", 8))
	wantPreempted(t, c.runCycle(), ids[0])
}

func TestPreempt_TakesSurplusReplicaFirst(t *testing.T) {
	c := newTestCluster(2, 8)
	c.preemptByQOS(partition.PreemptRequeue)
	replica := c.submit(qosJob("low", 8))
	c.startJobs()
	c.now += 10 * minute // it has more to lose than the next job
	c.submit(qosJob("low", 8))
	c.startJobs()
	c.runningJob(replica).IsSurplus = true
	c.submit(qosJob("high", 8))
	wantPreempted(t, c.runCycle(), replica)
}
