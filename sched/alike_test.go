package sched

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// A job that takes the same of each node gets on the sets of the grid what it would get by a look at each node,
// whatever others take at whatever times.
func TestAlikeIsAsByEachNode(t *testing.T) {
	compared := 0
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(rapid.IntRange(4, 12).Draw(rt, "hosts"), 8)
		w.Topologies = []*partition.Topology{{Name: "t", Block: true, Leaves: []partition.Leaf{{Name: "a", Nodes: []string{"n1", "n3", "n4"}}, {Name: "b", Nodes: []string{"n2", "n5", "n6", "n8"}}, {Name: "c", Nodes: []string{"n7", "n9"}}}}}
		w.Partitions[0].Topology = "t"
		for i := range w.Nodes {
			w.node(i, func(n *partition.Node) { n.Weight = uint32(i / 5) })
		}
		if rapid.Bool().Draw(rt, "reserved") {
			w.Reservations = []*partition.Reservation{{Name: "r", Start: w.now + 7*minute + 1, End: w.now + 20*minute, Nodes: []job.NodeID{3}, Users: []string{"root"}}}
		}
		c := newCycle(&w.View, w.now, Budget{GridNodes: 1})
		if rapid.Bool().Draw(rt, "drawn before") {
			outlinesAreTrue(rt, c)
		}
		for range rapid.IntRange(0, 12).Draw(rt, "taken") {
			s := spot{start: second(w.now + job.Time(rapid.IntRange(0, 60).Draw(rt, "start"))*minute/4), placed: make([]placement.Assignment, 1)}
			s.end = s.start + job.Time(rapid.IntRange(1, 60).Draw(rt, "length"))*minute/4
			s.placed[0].Candidate = rapid.IntRange(0, len(w.Nodes)-1).Draw(rt, "node")
			s.placed[0].Resources = placement.Resources{Cores: rapid.IntRange(0, 4).Draw(rt, "cores"), MemoryMB: 700, Devices: []int64{rapid.Int64Range(0, 2).Draw(rt, "gpus")}}
			if c.free(&trial{part: &w.Partitions[0], need: &placement.Requirements{TrackMemory: true}}, &s) {
				c.take(&s, -1)
			}
		}
		r := &job.Request{Partitions: []string{"debug"}}
		r.Size = job.Size{MinNodes: rapid.Uint32Range(2, 5).Draw(rt, "nodes"), TasksPerNode: uint16(rapid.IntRange(0, 8).Draw(rt, "tasks"))}
		r.Size.MaxNodes, r.Timing.Limit = r.Size.MinNodes, job.Minutes(rapid.IntRange(1, 12).Draw(rt, "limit"))
		tr := c.trialOf(NewClass(r), 0, nil)
		if !tr.alike {
			rt.Fatal("such a job takes the same of each node")
		}
		for _, start := range c.grid.start[1:20] {
			tr.alike = true
			got, ok := c.at(tr, start, tr.limit, false)
			tr.alike = false
			if want, fits := c.at(tr, start, tr.limit, false); ok != fits || ok && !reflect.DeepEqual(got, want) {
				rt.Fatalf("at %d: %v %+v, by a look at each node %v %+v", start-w.now, ok, got, fits, want)
			} else if ok {
				compared++
			}
		}
	})
	if compared == 0 {
		t.Error("nothing fitted")
	}
}
