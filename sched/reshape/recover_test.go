package reshape_test

import (
	"fmt"
	"slices"
	"testing"

	"muster/conf/settings"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/cycle"
	"muster/sched/reshape"
	"muster/state"
)

func TestChoose(t *testing.T) {
	blocks := func(conf *settings.Cluster) { addBlocks(conf, 3) }
	reserve := func(startsIn job.Time) func(*cluster) {
		return func(c *cluster) {
			start := c.now + startsIn*60_000
			c.apply(&state.SetReservation{Create: true, Value: partition.Reservation{Name: "r", Start: start, End: start + 60_000, Nodes: c.nodeIDs("n3"), Users: []string{"bob"}}})
		}
	}
	occupy := func(nodes string) func(*cluster) { return func(c *cluster) { c.submit("train", nodes) } }
	for _, tc := range []struct {
		name    string
		config  func(*settings.Cluster)
		nodes   string
		request func(*job.Request)
		before  func(*cluster)
		fail    string
		want    string
	}{
		{name: "ranks are kept despite --nodelist", nodes: "n[1-3]", fail: "n2", want: "n1 n4 n3"},
		{name: "same block", config: blocks, nodes: "n[4-5]", fail: "n4", want: "n6 n5"},
		{name: "another block if the own is full", config: blocks, nodes: "n[4-6]", fail: "n4", want: "n1 n5 n6"},
		{name: "a node is kept for the vacancy in its block", config: blocks, nodes: "n[1-5]", fail: "n[1,4]", want: "n7 n2 n3 n6 n5"},
		{name: "enforced blocks", config: func(conf *settings.Cluster) { addBlocks(conf, 3).Sizes = []uint32{3} }, nodes: "n[1-3]", fail: "n2", want: "n1 !n2 n3"},
		{name: "segments", config: blocks, nodes: "n[1-2]", request: func(r *job.Request) { r.Placement.Segment = 2 }, before: occupy("n3"), fail: "n2", want: "n1 !n2"},
		{name: "exclusive block", config: blocks, nodes: "n[4-5]", request: func(r *job.Request) { r.Placement.Sharing = job.ExclusiveTopo }, fail: "n5", want: "n4 n6"},
		{name: "excluded", nodes: "n[1-2]", request: func(r *job.Request) { r.Placement.Exclude = []string{"n3"} }, fail: "n1", want: "n4 n2"},
		{name: "exclusive", nodes: "n[1-2]", before: func(c *cluster) { c.submit("train", "n3", withGPUs(1)) }, fail: "n1", want: "n4 n2"},
		{name: "shared node", nodes: "n[1-2]", request: withGPUs(3), before: func(c *cluster) { c.submit("train", "n3", withGPUs(1)) }, fail: "n1", want: "n3 n2"},
		{name: "reservation before the time limit", nodes: "n[1-2]", before: reserve(59), fail: "n1", want: "n4 n2"},
		{name: "reservation after the time limit", nodes: "n[1-2]", before: reserve(60), fail: "n1", want: "n3 n2"},
		{name: "too few working GPUs", nodes: "n[1-2]", request: withGPUs(4), before: func(c *cluster) { c.breakGPU("n3", 0) }, fail: "n1", want: "n4 n2"},
		{name: "healthy history", nodes: "n[1-2]", request: withGPUs(1), before: func(c *cluster) { c.breakGPU("n3", 0) }, fail: "n1", want: "n4 n2"},
		{
			name: "GPU type", nodes: "n[1-2]", request: withGPUs(1), fail: "n1", want: "n4 n2",
			config: func(conf *settings.Cluster) {
				for i := range conf.Nodes[2].GRES.Devices {
					conf.Nodes[2].GRES.Devices[i].Type = "a100"
				}
			},
		},
		{
			name: "matching features", nodes: "n[1-2]", request: func(r *job.Request) { r.Placement.Constraint = "[a|b]" }, fail: "n1", want: "n5 n2",
			config: func(conf *settings.Cluster) {
				for i, feature := range []string{"b", "b", "a", "c", "b"} {
					conf.Nodes[i].Features = []string{feature}
				}
			},
		},
		{name: "pool node before a free node", config: func(conf *settings.Cluster) { conf.Partitions[0].SpareNodes = 1 }, nodes: "n[1-2]", fail: "n1", want: "n7 n2"},
		{name: "not the pool of another partition", config: func(conf *settings.Cluster) { conf.Partitions[1].SpareNodes = 1 }, nodes: "n[1-6]", fail: "n1", want: "!n1 n2 n3 n4 n5 n6"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			conf := newConfig(7)
			if tc.config != nil {
				tc.config(&conf)
			}
			c := newCluster(t, conf)
			id := c.submit("train", tc.nodes, inPlace, tc.request)
			if tc.before != nil {
				tc.before(c)
			}
			c.breakNodes(tc.fail)
			c.cleanUp(id)
			c.schedule()
			c.expectJob(id, tc.want)
		})
	}
}

func TestChoose_KeepsTheSizeOfTasksAfterAReconfiguration(t *testing.T) {
	c := newCluster(t, newConfig(3))
	id := c.submit("train", "n[1-2]", inPlace)
	smaller := newConfig(3)
	smaller.Policy.DefMemory.MB = 10
	c.apply(&state.Configure{Cluster: smaller})
	c.breakNodes("n2")
	c.cleanUp(id)
	c.schedule()
	c.expectJob(id, "n1 n3")
	if got := c.job(id).Alloc.Nodes[1].MemoryMB; got != 400 {
		t.Errorf("the replacement has %d MB, want 400", got)
	}
}

func TestChoose_OwnSpare(t *testing.T) {
	c := newCluster(t, newConfig(4))
	id := c.submit("train", "n[1-2]", inPlace)
	c.cancel(id)
	request := *c.job(id).Request
	request.Recovery.SpareNodes = 1
	alloc := job.Allocation{Partition: "train"}
	for _, name := range []string{"n1", "n2", "n4"} {
		share := c.job(id).Alloc.Nodes[0]
		share.Name = name
		share.Node = c.nodeIDs(name)[0]
		alloc.Nodes = append(alloc.Nodes, share)
	}
	id = c.apply(&state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: 1000, User: "alice"}, Request: request, Priority: 1}}})[0].Jobs[0]
	c.apply(&state.Start{Job: id, Task: job.NoTask, Alloc: alloc, Limit: 60})
	c.breakNodes("n1")
	c.cleanUp(id)
	c.schedule()
	c.expectJob(id, "n4 n2 +n3")
}

func TestChoose_KeepsGPUIndexes(t *testing.T) {
	c := newCluster(t, newConfig(2))
	c.submit("train", "n1", withGPUs(2))
	id := c.submit("train", "n1", inPlace, withGPUs(2))
	before := c.job(id).Alloc.Nodes[0]
	c.breakNodes("n1")
	c.cleanUp(id)
	c.schedule()
	c.expectJob(id, "n2")
	after := c.job(id).Alloc.Nodes[0]
	describe := func(s job.Share) string {
		return fmt.Sprint(s.Tasks, s.CPUs, s.MemoryMB, s.GRES[0].Type, slices.Collect(s.GRES[0].Index.All))
	}
	if before.GRES[0].Index.Has(0) || describe(after) != describe(before) {
		t.Errorf("the share %s became %s", describe(before), describe(after))
	}
}

func TestChoose_FailedNodeIsLastChoice(t *testing.T) {
	for nodes, want := range map[int]string{2: "n1 n2", 3: "n3 n2"} {
		c := newCluster(t, newConfig(nodes))
		id := c.submit("train", "n[1-2]", inPlace, withGPUs(1))
		c.breakGPU("n1", uint32(c.job(id).Alloc.Nodes[0].GRES[0].Index.Next(0)))
		c.cleanUp(id)
		c.schedule()
		c.expectJob(id, want)
		if c.job(id).Attempt.Number != 1 {
			t.Errorf("with %d nodes, the job did not restart", nodes)
		}
	}
}

// A node runs an attempt only once, so the script must restart if only such a node is available.
func TestChoose_RestartsScriptToReuseNode(t *testing.T) {
	for _, mayRequeue := range []bool{true, false} {
		c := newCluster(t, newConfig(2))
		id := c.submit("train", "n[1-2]", withGPUs(1), func(r *job.Request) {
			r.Recovery.OnNodeFail = job.NodeFailRestartStep
			r.Requeue = mayRequeue
		})
		c.breakGPU("n2", uint32(c.job(id).Alloc.Nodes[1].GRES[0].Index.Next(0)))
		c.apply(&state.AttemptReport{Job: id, Node: "n2", Released: true})
		c.schedule()
		c.expectJob(id, "n1 !n2")
		if got := c.job(id).Alloc.Recovery.StopsAllNodes(); got != mayRequeue {
			t.Fatalf("may requeue %t: the script restarts: %t", mayRequeue, got)
		}
		if mayRequeue {
			c.cleanUp(id)
			c.schedule()
			c.expectJob(id, "n1 n2")
		}
	}
}

// A recovery keeps a freed node while its other nodes stop, and a delayed promise names it.
func TestChoose_PrecedesPendingJobs(t *testing.T) {
	c := newCluster(t, newConfig(3))
	id := c.submit("train", "n[1-2]", inPlace)
	other := c.submit("train", "n3", func(r *job.Request) { r.Timing.Limit = 10 })
	pending := c.submit("train", "1")
	c.breakNodes("n2")
	c.cancel(other)
	c.schedule()
	c.expectJob(pending, "PENDING")
	want := fmt.Sprintf("job %d needs node n3 to replace a failed node", id)
	if !slices.ContainsFunc(c.plan.Delays, func(d cycle.Delay) bool { return d.Job == pending && d.Cause == want }) {
		t.Errorf("got the delays %v, want the cause %q", c.plan.Delays, want)
	}
	c.cleanUp(id)
	c.schedule()
	c.expectJob(id, "n1 n3")
	c.expectJob(pending, "PENDING")
}

func TestChoose_ShortJobDoesNotBlockOthers(t *testing.T) {
	c := newCluster(t, newConfig(5))
	first := c.submit("train", "n[1-3]", inPlace)
	second := c.submit("train", "n4", inPlace)
	c.breakNodes("n[1-2]")
	c.cleanUp(first)
	c.now++
	c.breakNodes("n4")
	c.cleanUp(second)
	c.schedule()
	c.expectJob(first, "!n1 !n2 n3")
	c.expectJob(second, "n5")
}

func TestChoose_Deadline(t *testing.T) {
	for _, tc := range []struct {
		name     string
		minNodes uint32
		stops    bool
		want     string
	}{
		{"shrinks with the nodes that are available", 2, true, "n4 n3"},
		{"is requeued", 3, true, "PENDING"},
		{"never stops", 2, false, "NODE_FAIL"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t, newConfig(4))
			id := c.submit("train", "3", inPlace, func(r *job.Request) { r.Size.MinNodes = tc.minNodes })
			c.breakNodes("n[1-2]")
			if tc.stops {
				c.cleanUp(id)
			}
			c.now = reshape.NextWakeup(c.job(id), c.now) - 1
			c.schedule()
			c.expectJob(id, "!n1 !n2 n3")
			c.now++
			c.schedule()
			c.expectJob(id, tc.want)
		})
	}
}

func BenchmarkPlan(b *testing.B) {
	conf := newConfig(10_000)
	addBlocks(&conf, 20)
	conf.Partitions[0].SpareNodes = 100
	c := newCluster(b, conf)
	id := c.submit("train", "1000", inPlace)
	c.breakNodes(c.job(id).Alloc.Nodes[500].Name)
	c.cleanUp(id)
	v := c.feed.Update(c.m.Snapshot())
	b.Run("cold", func(b *testing.B) {
		for b.Loop() {
			if plan := new(sched.Cache).Recover(v, c.now); len(plan.Reshapes) != 1 {
				b.Fatal("the recovery did not complete")
			}
		}
	})
	b.Run("warm", func(b *testing.B) {
		for b.Loop() {
			c.recoveries.Recover(v, c.now)
		}
	})
	b.Run("refill", func(b *testing.B) {
		for b.Loop() {
			reshape.Refill(v, c.now, nil)
		}
	})
}

func TestReplacement_GetsTheShareOfItsGPUs(t *testing.T) {
	conf := newConfig(3)
	conf.Policy.SharePerGPU = true
	c := newCluster(t, conf)
	id := c.submit("train", "n[1-2]", inPlace, withGPUs(2))
	before := c.job(id).Alloc.Nodes[0]
	c.breakNodes("n1")
	c.cleanUp(id)
	c.schedule()
	c.expectJob(id, "n3 n2")
	if got := c.job(id).Alloc.Nodes[0]; got.CPUs != before.CPUs || got.MemoryMB != before.MemoryMB {
		t.Errorf("got %+v in place of %+v", got, before)
	}
}

func TestReplacement_PrefersAWholeShareAndRecordsAShortOne(t *testing.T) {
	for _, test := range []struct {
		nodes     int
		version   version.Cluster
		want      string
		wholeCPUs uint32
	}{{4, 2, "n4 n2", 0}, {3, 2, "n3 n2", 2}, {3, 1, "n3 n2", 0}} {
		conf := newConfig(test.nodes)
		conf.Policy.SharePerGPU = true
		c := newCluster(t, conf)
		c.apply(&state.RaiseVersion{To: test.version})
		shares := func(r *job.Request) { r.Placement.Sharing = 0 }
		c.submit("train", "n3", shares, func(r *job.Request) { r.Size.CPUsPerTask = 2 })
		id := c.submit("train", "n[1-2]", inPlace, shares, withGPUs(2))
		c.breakNodes("n1")
		c.cleanUp(id)
		c.schedule()
		c.expectJob(id, test.want)
		got := c.job(id).Alloc.Nodes[0]
		if got.WholeCPUs != test.wholeCPUs || wire.NeedOf(&got).Version > test.version {
			t.Errorf("with %d nodes in version %d, the replacement is %+v, want WholeCPUs %d", test.nodes, test.version, got, test.wholeCPUs)
		}
	}
}
