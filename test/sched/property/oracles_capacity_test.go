package property

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/preempt"
)

// This file holds the oracles for double allocation and for determinism.

// checkNoDoubleAllocation checks that, once p is applied, no core or device belongs to two jobs and
// no node's memory and no license is overcommitted. It does not rely on the state machine, which
// would reject such a start as well.
func (tc *testCluster) checkNoDoubleAllocation(p *sched.Plan) {
	snap := tc.Snapshot()
	owners := map[string]job.ID{}
	memory := map[job.NodeID]uint64{}
	licenses := map[string]uint32{}
	take := func(id job.ID, resource string) {
		if owner, taken := owners[resource]; taken {
			tc.t.Fatalf("double allocation: jobs %d and %d both have %s", owner, id, resource)
		}
		owners[resource] = id
	}
	add := func(id job.ID, a *job.Allocation) {
		isSuspended := slices.ContainsFunc(p.Preempt, func(x preempt.Preemption) bool { return x.Victim == id && x.Suspend })
		for _, n := range a.Nodes {
			if n.Released {
				continue
			}
			if !n.Shared && !isSuspended && (!n.PreemptSuspended || slices.Contains(p.Resume, id)) {
				for core := range n.Cores.All {
					take(id, fmt.Sprintf("core %d of %s", core, n.Name))
				}
			}
			for _, d := range n.GRES {
				for index := range d.Index.All {
					take(id, fmt.Sprintf("%s %d of %s", d.Name, index, n.Name))
				}
			}
			memory[n.Node] += n.MemoryMB
			if memory[n.Node] > snap.Node(n.Node).Size().MemoryMB {
				tc.t.Fatalf("double allocation: job %d overcommits the memory of %s", id, n.Name)
			}
		}
		for _, l := range a.Licenses {
			licenses[l.Name] += l.Count
		}
	}
	for j := range snap.AllocatedJobs() {
		add(j.ID, j.Alloc)
	}
	for i := range p.Starts {
		add(p.Starts[i].Job, &p.Starts[i].Alloc)
	}
	for _, l := range snap.Cluster().Licenses {
		if licenses[l.Name] > l.Total {
			tc.t.Fatalf("double allocation: %d of %d licenses %s are in use", licenses[l.Name], l.Total, l.Name)
		}
	}
}

// checkPromisesFit checks that every promise has its resources to itself, so that no job that p
// starts or plans can delay it. A preemptor's promise overlaps its victims, and bookings do not
// model shared cores or shards.
func (s *simulation) checkPromisesFit(b bookings) {
	if s.hasPreemption() || strings.Contains(s.partition, "oversubscribe") || s.gres != "" {
		return
	}
	for node, list := range b {
		for _, x := range list {
			if !s.hasRoom(node, list, x.from, 0, 0) {
				s.failf("overbooked", x.job, "node %d is overbooked when the job starts at %ds", node, s.seconds(x.from))
			}
		}
	}
}

// checkColdPlan checks that a new feed and an empty cache lead to the same plan as p. A full cycle on a shortlist must
// even agree with one on the whole queue, whereas a quick one may end sooner.
func (s *simulation) checkColdPlan(p *sched.Plan) {
	v := feed.New().Update(s.Snapshot())
	if p.Quick && p.Shortlist != nil {
		v = v.Only(p.Shortlist)
	}
	cold := sched.Schedule(v, s.Time, s.budget)
	snap := s.Snapshot()
	sameCommands := reflect.DeepEqual(feed.Commands(cold, snap), feed.Commands(p, snap))
	if !sameCommands || !reflect.DeepEqual(feed.Promises(cold, snap), feed.Promises(p, snap)) {
		s.t.Fatalf("cache: at %ds the plan differs from one computed without the cache", s.seconds(s.Time))
	}
}
