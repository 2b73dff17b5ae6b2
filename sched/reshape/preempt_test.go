package reshape_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/probe"
	"muster/sched/view"
	"muster/state"
)

// expectWait checks the explanation of a running job.
func (c *cluster) expectWait(id job.ID, want string) {
	c.t.Helper()
	x, ok := probe.Explain(feed.New().Update(c.m.Snapshot()), c.now, sched.Budget{}, id)
	if !ok || !strings.Contains(fmt.Sprint(x.Reasons), want) {
		c.t.Fatalf("job %d: got the explanation %+v, want %q", id, x, want)
	}
}

// expectVictims checks which jobs are being preempted.
func (c *cluster) expectVictims(want ...job.ID) {
	c.t.Helper()
	var got []job.ID
	for j := range c.m.Snapshot().AllocatedJobs() {
		if j.Attempt.Cancel != nil || j.State == job.Suspended {
			got = append(got, j.ID)
		}
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("got the victims %v, want %v", got, want)
	}
}

// fail breaks nodes of a job, stops the job and schedules.
func (c *cluster) fail(id job.ID, nodes string) {
	c.breakNodes(nodes)
	c.cleanUp(id)
	c.schedule()
}

func (c *cluster) wait(d job.Time) {
	c.now += d
	c.apply(&state.Tick{})
	c.schedule()
}

func TestPreempt_WaitsForGraceTimeAndKeepsNode(t *testing.T) {
	c := newCluster(t, newConfig(5))
	id := c.submit("train", "n[1-2]", inPlace, func(r *job.Request) { r.Recovery.SpareWait = new(uint32(0)) })
	rival := c.submit("low", "n5", inPlace, func(r *job.Request) { r.Recovery.SpareWait = new(uint32(600)) })
	victim := c.submit("low", "n3", withGPUs(1))
	c.submit("low", "n4")
	c.fail(rival, "n5")
	c.expectVictims()
	c.now++

	c.fail(id, "n2")
	short := c.submit("low", "1", withGPUs(1), func(r *job.Request) { r.Timing.Limit = 1 })
	c.wait(110 * view.Second)
	c.expectVictims(victim)
	c.expectJob(id, "n1 !n2")
	c.expectWait(id, "making way for it on n3")
	c.cleanUp(victim)
	c.schedule()
	c.expectJob(id, "n1 n3")
	c.expectJob(rival, "!n5")
	c.expectJob(short, "PENDING")
}

func TestPreempt_Modes(t *testing.T) {
	for mode, want := range map[string]string{"REQUEUE": "PENDING", "CANCEL": "PREEMPTED", "SUSPEND": "SUSPENDED"} {
		t.Run(mode, func(t *testing.T) {
			conf := newConfig(6)
			conf.Partitions[1].PreemptMode = mode
			c := newCluster(t, conf)
			allCores := func(r *job.Request) {
				r.Placement.Sharing = 0
				r.Size.CPUsPerTask = 4
			}
			id := c.submit("train", "n[1-2]", inPlace, allCores)
			c.submit("low", "n[5-6]", allCores)
			victim := c.submit("low", "n[3-4]", allCores)
			c.fail(id, "n[1-2]")
			c.expectVictims(victim)
			if mode != "SUSPEND" {
				c.apply(&state.AttemptReport{Job: victim, Node: "n3", TimedOut: true})
				c.cleanUp(victim)
			}
			c.schedule()
			c.expectJob(id, "n3 n4")
			c.expectJob(victim, want)
		})
	}
}

func TestPreempt_OnlyIfAllowedAndUseful(t *testing.T) {
	for _, tc := range []struct {
		name, fail string
		config     func(*settings.Cluster)
		request    func(*job.Request)
		before     func(*cluster)
		preempts   bool
	}{
		{name: "same tier", fail: "n2", config: func(conf *settings.Cluster) { conf.Partitions[1].PriorityTier = 2 }},
		{name: "mode OFF", fail: "n2", config: func(conf *settings.Cluster) { conf.Partitions[1].PreemptMode = "OFF" }},
		{name: "exempt", fail: "n2", config: func(conf *settings.Cluster) { conf.Policy.Preempt.ExemptTime = 3600 }},
		{name: "excluded", fail: "n2", request: func(r *job.Request) { r.Placement.Exclude = []string{"n3"} }},
		{name: "another block", fail: "n2", config: func(conf *settings.Cluster) { addBlocks(conf, 2).Sizes = []uint32{2} }},
		{name: "same segment", fail: "n2", config: func(conf *settings.Cluster) { addBlocks(conf, 3) }, request: func(r *job.Request) { r.Placement.Segment = 2 }, preempts: true},
		{name: "ends within the grace time", fail: "n2", request: func(r *job.Request) { r.Timing.Limit = 1 }},
		{name: "too few victims", fail: "n[1-2]"},
		{name: "enough to shrink", fail: "n[1-2]", request: func(r *job.Request) { r.Size.MinNodes = 1 }, preempts: true},
		{
			name: "holds the only license", fail: "n2", preempts: true,
			config:  func(conf *settings.Cluster) { conf.Licenses = []partition.License{{Name: "x", Total: 1}} },
			request: func(r *job.Request) { r.Licenses = "x" },
		},
		{name: "reservation right after its end", fail: "n2", preempts: true, before: func(c *cluster) {
			start := c.now + 60*view.Minute
			c.apply(&state.SetReservation{Create: true, Value: partition.Reservation{Name: "r", Start: start, End: start + view.Minute, Nodes: c.nodeIDs("n3")}})
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			conf := newConfig(3)
			if tc.config != nil {
				tc.config(&conf)
			}
			c := newCluster(t, conf)
			victim := c.submit("low", "n3")
			id := c.submit("train", "2", inPlace, tc.request)
			if tc.before != nil {
				tc.before(c)
			}
			c.fail(id, tc.fail)
			if got := c.job(victim).Attempt.Cancel != nil; got != tc.preempts {
				t.Errorf("preempted: %t, want %t", got, tc.preempts)
			}
		})
	}
}

func TestPreempt_NotIfFailedNodeHasOtherGPUs(t *testing.T) {
	c := newCluster(t, newConfig(2))
	id := c.submit("train", "n1", inPlace, withGPUs(1))
	c.submit("low", "n2")
	c.breakGPU("n1", uint32(c.job(id).Alloc.Nodes[0].GRES[0].Index.Next(0)))
	c.schedule()
	c.cleanUp(id)
	c.schedule()
	c.expectJob(id, "n1")
	c.expectVictims()
	if notice := c.job(id).RecoveryNotice().Text; !strings.HasSuffix(notice, "the failure of n1") {
		t.Errorf("got the notice %q, want no replacement in it", notice)
	}
}

func TestCanReplace_CountsOnlyNodesThatTheJobMayClear(t *testing.T) {
	c := newCluster(t, newConfig(4))
	id := c.submit("train", "n[1-2]", inPlace)
	c.submit("low", "n3")
	c.submit("train", "n4")
	for i, want := range []bool{true, false} {
		lost := i + 1
		nodes := []job.NodeID{1, 2}[:lost]
		c.apply(&state.NodeUnresponsive{Nodes: nodes})
		if got := c.recoveries.CanReplace(c.feed.Update(c.m.Snapshot()), c.job(id), nodes, c.now); got != want {
			t.Errorf("after the loss of %d nodes: got %t, want %t", lost, got, want)
		}
	}
}
