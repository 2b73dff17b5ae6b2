package fit

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/internal/schedtest"
	"muster/sched/view"
)

// drawBlockCluster returns nodes of several weights in irregular blocks, or in none.
func drawBlockCluster(t *rapid.T) *view.View {
	v := schedtest.NewView(rapid.IntRange(4, 12).Draw(t, "hosts"), 8)
	v.Topologies = []*partition.Topology{{Name: "t", Block: true, Leaves: []partition.Leaf{
		{Name: "a", Nodes: []string{"n1", "n3", "n4"}},
		{Name: "b", Nodes: []string{"n2", "n5", "n6", "n8"}},
		{Name: "c", Nodes: []string{"n7", "n9"}},
	}}}
	v.Partitions[0].Topology = "t"
	for i := range v.Nodes {
		schedtest.UpdateNode(v, i, func(n *partition.Node) { n.Weight = uint32(i / 5) })
	}
	if rapid.Bool().Draw(t, "reserved") {
		v.Reservations = []*partition.Reservation{{Name: "r", Start: schedtest.Now + 7*view.Minute + 1, End: schedtest.Now + 20*view.Minute, Nodes: []job.NodeID{3}}}
	}
	return v
}

// drawSlot returns a share of one node within the next half hour.
func drawSlot(t *rapid.T, nodes int) Slot {
	const step = 15 * view.Second
	a := placement.Assignment{Candidate: rapid.IntRange(0, nodes-1).Draw(t, "node")}
	a.Cores = rapid.IntRange(0, 4).Draw(t, "cores")
	a.MemoryMB = 700
	a.Devices = []int64{rapid.Int64Range(0, 2).Draw(t, "gpus")}
	start := schedtest.Now + job.Time(rapid.IntRange(0, 60).Draw(t, "start"))*step
	end := start + job.Time(rapid.IntRange(1, 60).Draw(t, "length"))*step
	return Slot{Start: start, End: end, Nodes: []placement.Assignment{a}}
}

func TestPlaceUniform_MatchesGeneralPlacement(t *testing.T) {
	starts := columnStarts()[1:20]
	compared := 0
	rapid.Check(t, func(t *rapid.T) {
		f := newTestFinder(drawBlockCluster(t), true)
		nodes := rapid.Uint32Range(2, 5).Draw(t, "nodes")
		uniform := queryOf(f, &job.Request{
			Size:   job.Size{MinNodes: nodes, MaxNodes: nodes, TasksPerNode: rapid.Uint16Range(0, 8).Draw(t, "tasks")},
			Timing: job.Timing{Limit: job.Minutes(rapid.IntRange(1, 12).Draw(t, "limit"))},
		})
		if !uniform.uniform {
			t.Fatalf("request %+v does not take uniform shares", uniform.request())
		}
		general := uniform.clone()
		general.uniform = false

		if rapid.Bool().Draw(t, "searched before") {
			f.At(uniform, starts[0]) // computes gap summaries, which the slots must invalidate
		}
		for range rapid.IntRange(0, 12).Draw(t, "slots") {
			if s := drawSlot(t, len(f.view.Nodes)); f.IsFree(general, &s) {
				f.Reserve(&s)
			}
		}
		for _, start := range starts {
			got, _ := f.At(uniform, start)
			want, fits := f.At(general, start)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("uniform placement = %+v\ngeneral placement = %+v", got, want)
			}
			if fits {
				compared++
			}
		}
	})
	if compared == 0 {
		t.Error("no job fitted")
	}
}
