package sched

import (
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
	"muster/sched/cycle"
	"muster/sched/internal/schedtest"
	"muster/sched/view"
)

// numberClasses numbers the classes of the pending jobs as the feed does, reusing the numbers of
// classes without jobs. It takes and returns the classes in the order of their numbers.
func (c *testCluster) numberClasses(numbered []*view.Class) []*view.Class {
	unused := func(class *view.Class) bool {
		return !slices.ContainsFunc(c.Pending, func(p view.PendingJob) bool { return p.Class == class })
	}
	for _, p := range c.Pending {
		if slices.Contains(numbered, p.Class) {
			continue
		}
		i := slices.IndexFunc(numbered, unused)
		if i < 0 {
			i = len(numbered)
			numbered = append(numbered, nil)
		}
		numbered[i] = p.Class
		p.Class.Number = i + 1
	}
	return numbered
}

// versionNodes increments the versions of the nodes whose allocations differ from previous, as the
// feed does, and then updates previous.
func (c *testCluster) versionNodes(previous []view.Node) {
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if n.Version == 0 || !reflect.DeepEqual(n.Allocs, previous[i].Allocs) {
			n.Version = previous[i].Version + 1
		}
	}
	copy(previous, c.Nodes)
}

func TestCache_DoesNotChangePlans(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		c.Policy.Order = rapid.SampledFrom([]string{partition.OrderSlurm, partition.OrderBalanced}).Draw(t, "order")
		budget := Budget{GridNodes: c.grid, Planned: rapid.SampledFrom([]int{0, 2}).Draw(t, "planned")}
		kinds := []jobOption{schedtest.DrawJob(t), schedtest.DrawJob(t), schedtest.DrawJob(t)}
		var cache Cache
		var classes []*view.Class
		previous := make([]view.Node, len(c.Nodes))
		for range rapid.IntRange(2, 6).Draw(t, "cycles") {
			for range rapid.IntRange(0, 8).Draw(t, "jobs") {
				c.submit(rapid.SampledFrom(kinds).Draw(t, "kind"))
			}
			classes = c.numberClasses(classes)
			c.refresh()
			c.versionNodes(previous)
			budget.Quick = rapid.IntRange(0, 4).Draw(t, "quick") == 0

			plan := cache.Schedule(&c.View, c.now, budget)
			if want := c.runCycleWith(budget); !reflect.DeepEqual(plan, want) {
				t.Fatalf("plan with cache = %+v\nwithout = %+v", plan, want)
			}

			c.apply(plan)
			if !budget.Quick {
				c.commitPromises(plan)
			}
			c.now += job.Time(rapid.IntRange(0, 10).Draw(t, "minutes")) * minute
			if rapid.IntRange(0, 3).Draw(t, "on time") > 0 {
				c.expire()
			}
			node := rapid.IntRange(0, len(c.Nodes)-1).Draw(t, "node")
			switch rapid.IntRange(0, 5).Draw(t, "event") {
			case 0:
				c.updateNode(node, setNodeDown)
			case 1:
				c.updateNode(node, func(n *partition.Node) { n.State = partition.NodeUp })
			case 2:
				c.setReservation(c.now+minute, c.now+9*minute, "", job.NodeID(node+1))
			}
		}
	})
}

// Results for a class outside a magnetic reservation must not be reused in a cycle that tries the
// class only inside it.
func TestCache_DoesNotChangeStepsWithMagneticReservation(t *testing.T) {
	c := newTestCluster(2, 4)
	c.grid = 1
	c.submit(cpuJob(8, 60))
	c.startJobs()
	c.setReservation(c.now, c.now+30*minute, "u1", 2).Flags = []string{partition.FlagMagnetic}
	c.submit(cpuJob(4, 10))
	c.submit(cpuJob(3, 10))
	c.numberClasses(nil)
	c.refresh()

	var cache Cache
	budget := Budget{GridNodes: 1, Planned: 1}
	cache.Schedule(&c.View, c.now, budget)
	cache.Schedule(&c.View, c.now, Budget{GridNodes: 1, Planned: 2})
	got := cache.Schedule(&c.View, c.now, budget).Steps
	if want := c.runCycleWith(budget).Steps; got != want {
		t.Errorf("steps with cache = %d, without = %d", got, want)
	}
}

// The domain of a cloud node is in no topology, so a new one changes nothing else in the view.
func TestCache_ForgetsNeighborsWhenDomainChanges(t *testing.T) {
	c := newTestCluster(2, 4)
	c.Partitions[0].Nodes = []int{0}
	c.addPartition(partition.Partition{Name: "other"}, 1)
	var cache Cache
	areNeighbors := func() bool {
		return cycle.New(&cache.state, &c.View, c.now, Budget{}).Neighbors()[0].Has(1)
	}
	if areNeighbors() {
		t.Error("partitions that share nothing are neighbors")
	}
	for i := range c.Nodes {
		c.updateNode(i, func(n *partition.Node) { n.Domain = "fabric.1" })
	}
	if !areNeighbors() {
		t.Error("partitions in the same fabric are not neighbors")
	}
}
