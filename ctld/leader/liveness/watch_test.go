package liveness

import (
	"testing"
	"time"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/statetest"
)

// beatingNodes send a heartbeat at every multiple of their interval, except for the silent one.
type beatingNodes struct {
	Nodes
	start    time.Time
	elapsed  time.Duration
	interval time.Duration
	silent   string
	lookups  int
}

func (b *beatingNodes) RevokedLease(string) uint32 { return 0 }

func (b *beatingNodes) LastHeard(node string) time.Time {
	b.lookups++
	if node == b.silent {
		return b.start
	}
	return b.start.Add(b.elapsed.Truncate(b.interval))
}

func newSlowCluster(t *testing.T, nodes int) (*statetest.Cluster, *beatingNodes) {
	c := statetest.NewCluster(t, nodes, func(c *settings.Cluster) {
		c.Timers.HeartbeatInterval = 5000
		c.Timers.NotRespondingTimeout = 12
		c.Timers.NodeTimeout = 300
	})
	return c, &beatingNodes{start: time.Now(), interval: 5 * time.Second}
}

func TestWatch_LooksAtHealthyNodesOncePerHeartbeat(t *testing.T) {
	const count = 100
	c, nodes := newSlowCluster(t, count)
	snap := c.Snapshot()
	nodes.silent = snap.Node(7).Name
	w := newWatch(nodes, nodes.start)
	var previous *state.Snapshot
	var sv *survey
	for ; nodes.elapsed < time.Minute; nodes.elapsed += checkInterval {
		if sv = w.survey(snap, previous, nodes.start.Add(nodes.elapsed)); len(sv.toMark) > 0 {
			break
		}
		previous = snap
	}
	checkEqual(t, "marked", sv.toMark, []job.NodeID{7})
	if want := 12*time.Second + checkInterval; nodes.elapsed != want {
		t.Errorf("the node was marked after %s, want %s", nodes.elapsed, want)
	}
	if limit := 3*count + int(nodes.elapsed/checkInterval); nodes.lookups > limit {
		t.Errorf("got %d lookups during three heartbeats, want at most %d", nodes.lookups, limit)
	}
}

func TestWatch_WaitsForNodesToLearnOfShorterInterval(t *testing.T) {
	c, nodes := newSlowCluster(t, 1)
	w := newWatch(nodes, nodes.start)
	before := c.Snapshot()
	config := *before.Cluster()
	config.Timers.HeartbeatInterval = 1000
	config.Timers.NotRespondingTimeout = 4
	c.MustApply(&state.Configure{Cluster: config})
	after := c.Snapshot()
	if got := w.unresponsiveAfter(after, before, nodes.start); got != 12*time.Second {
		t.Errorf("got a timeout of %s right after the change, want 12s", got)
	}
	if got := w.unresponsiveAfter(after, after, nodes.start.Add(configAckTimeout)); got != 4*time.Second {
		t.Errorf("got a timeout of %s later, want 4s", got)
	}
}

// A job keeps its short lease when the configuration changes.
func TestWatch_NoticesShortLeaseDespiteLongHeartbeatInterval(t *testing.T) {
	c := statetest.NewCluster(t, 1, func(c *settings.Cluster) {
		c.Timers.HeartbeatInterval = 5000
		c.Timers.NotRespondingTimeout = 12
		c.Timers.Lease = 3
		c.Partitions[0].Fence = partition.FenceLease
	})
	c.Run(job.Request{Requeue: true}, 1, 1)
	snap := c.Snapshot()
	nodes := &beatingNodes{start: time.Now(), silent: "n1"}
	w := newWatch(nodes, nodes.start)
	var previous *state.Snapshot
	for nodes.elapsed < time.Minute && len(w.survey(snap, previous, nodes.start.Add(nodes.elapsed)).leases) == 0 {
		previous = snap
		nodes.elapsed += checkInterval
	}
	if want := partition.LeaseTimeout(3); nodes.elapsed < want || nodes.elapsed > want+checkInterval {
		t.Errorf("the lease expired after %s, want %s", nodes.elapsed, want)
	}
}

// returningNodes go silent at the start, and return at the given times. The others never go silent.
type returningNodes struct {
	beatingNodes
	returnAt map[string]time.Duration
}

func (r *returningNodes) LastHeard(node string) time.Time {
	if r.elapsed < r.returnAt[node] {
		return r.start
	}
	return r.start.Add(r.elapsed)
}

func TestWatch_LastNodeOfAnOutageKeepsItsProtection(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct{ second, third, want time.Duration }{
		"alone":                      {0, 0, 22 * s},
		"others have long returned":  {5 * s, 6 * s, 22 * s},
		"others are still returning": {19 * s, 24 * s, 24*s + returnPause},
	} {
		cluster := statetest.NewCluster(t, 10, func(c *settings.Cluster) {
			c.Timers.HeartbeatInterval = 1000
			c.Timers.NotRespondingTimeout = 4
			c.Timers.Lease = 20
			c.Partitions[0].Fence = partition.FenceLease
		})
		cluster.Run(job.Request{Requeue: true}, 1, 1)
		nodes := &returningNodes{beatingNodes{start: time.Now()}, map[string]time.Duration{"n1": time.Hour, "n2": c.second, "n3": c.third}}
		w := newWatch(nodes, nodes.start)
		for ; nodes.elapsed < time.Minute; nodes.elapsed += checkInterval {
			sv := w.survey(cluster.Snapshot(), nil, nodes.start.Add(nodes.elapsed))
			if len(sv.leases) > 0 && sv.shouldRevoke(sv.leases[0]) && !sv.isReconnecting(sv.leases[0]) {
				break
			}
		}
		if nodes.elapsed != c.want+checkInterval {
			t.Errorf("%s: the lease was revoked after %v, want just after %v", name, nodes.elapsed, c.want)
		}
	}
}

func TestWatch_NewLeaderKeepsMarkOfSilentNode(t *testing.T) {
	c, nodes := newSlowCluster(t, 2)
	c.MustApply(&state.NodeUnresponsive{Nodes: []job.NodeID{1, 2}})
	nodes.silent = c.Snapshot().Node(1).Name
	nodes.elapsed = nodes.interval
	sv := newWatch(nodes, nodes.start).survey(c.Snapshot(), nil, nodes.start.Add(nodes.elapsed))
	checkEqual(t, "recovered", sv.toClear, []job.NodeID{2})
}
