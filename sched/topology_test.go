package sched

import (
	"fmt"
	"slices"
	"testing"

	"muster/job"
	"muster/partition"
)

// inBlocks puts the nodes of a world into leaves of so many, two below each switch.
func inBlocks(w *world, size int, block bool) {
	t := &partition.Topology{Name: "net", Block: block}
	for i := range w.Nodes {
		if i%size == 0 {
			t.Leaves = append(t.Leaves, partition.Leaf{Name: fmt.Sprintf("s%d", i/size), Ancestors: []string{fmt.Sprintf("up%d", i/size/2), "top"}})
		}
		l := &t.Leaves[len(t.Leaves)-1]
		l.Nodes = append(l.Nodes, w.Nodes[i].Host.Node.Name)
	}
	if block {
		for i := range t.Leaves {
			t.Leaves[i].Ancestors = nil
		}
	}
	w.Topologies = []*partition.Topology{t}
	w.Partitions[0].Topology = "net"
}

// whole is a job of so many whole nodes.
func whole(nodes uint32, limit job.Minutes) func(*job.Job) {
	return func(j *job.Job) {
		j.Request.Size.MinNodes, j.Request.Size.MaxNodes = nodes, nodes
		j.Request.Placement.Sharing = job.Exclusive
		j.Request.Timing.Limit = limit
	}
}

// busy holds some nodes for an hour.
func (w *world) busy(names ...string) {
	for _, n := range names {
		w.submit(func(j *job.Job) { whole(1, 60)(j); j.Request.Placement.Nodes = []string{n} })
	}
	w.apply(w.plan())
	w.Pending = nil
}

func TestPlacesNearEachOther(t *testing.T) {
	for _, c := range []struct {
		name  string
		busy  []string
		block bool
		set   func(*job.Job)
		want  []string // nil: it waits
	}{
		{"in the leaf that it fills best", []string{"n1", "n5", "n6"}, false, whole(2, 10), []string{"n7", "n8"}},
		{"below one switch", []string{"n1", "n2", "n5", "n6"}, false, whole(5, 10), []string{"n9", "n10", "n11", "n12", "n13"}},
		{"in the fewest leaves", []string{"n2", "n3", "n9", "n10", "n11"}, false, whole(6, 10), []string{"n1", "n4", "n5", "n6", "n7", "n8"}},
		{"in segments", []string{"n1", "n5", "n9"}, true, func(j *job.Job) { whole(4, 10)(j); j.Request.Placement.Segment = 2 }, []string{"n13", "n14", "n15", "n16"}},
		{"in whole segments only", []string{"n1", "n5", "n9", "n13"}, true, func(j *job.Job) { whole(6, 10)(j); j.Request.Placement.Segment = 2 }, []string{"n2", "n3", "n6", "n7", "n10", "n11"}},
		{"not in parts of segments", []string{"n1", "n5", "n9", "n13"}, true, func(j *job.Job) { whole(4, 10)(j); j.Request.Placement.Segment = 4 }, nil},
		{"not on more switches than wanted", []string{"n1", "n5", "n9", "n13"}, false, func(j *job.Job) { whole(4, 10)(j); j.Request.Placement.Switches = 1 }, nil},
		{"on more after the wait", []string{"n1", "n5", "n9", "n13"}, false, func(j *job.Job) {
			whole(4, 10)(j)
			j.Request.Placement.Switches, j.Request.Placement.SwitchWait = 1, 60
			j.Times.Eligible = 1
		}, []string{"n2", "n3", "n4", "n6"}},
		{"with the nodes that it names", nil, false, func(j *job.Job) { whole(2, 10)(j); j.Request.Placement.Nodes = []string{"n6"} }, []string{"n5", "n6"}},
	} {
		for _, grid := range []int{0, 1} {
			t.Run(fmt.Sprint(c.name, grid), func(t *testing.T) {
				w := newWorld(16, 4)
				w.grid = grid
				w.now = 1_000_000_000
				inBlocks(w, 4, c.block)
				w.busy(c.busy...)
				id := w.submit(func(j *job.Job) { j.Times.Eligible = w.now; c.set(j) })
				p := w.plan()
				if got := nodesOf(p, id); !slices.Equal(got, c.want) {
					t.Fatalf("got %v, want %v; %+v", got, c.want, p.Diagnoses)
				}
				if v := p.verdict(id); c.want == nil && v.Planned == 0 {
					t.Errorf("it has no planned start: %+v", v)
				}
			})
		}
	}
}

// Where block sizes are enforced, a job lies within the smallest group of blocks that has room
// for it, and waits for that.
func TestEnforcedBlockSizes(t *testing.T) {
	for _, c := range []struct {
		name string
		busy []string
		set  func(*job.Job)
		want []string // nil: it waits
	}{
		{"in one block", []string{"n1", "n5", "n6"}, whole(3, 10), []string{"n2", "n3", "n4"}},
		{"not in parts of several", []string{"n1", "n5", "n9", "n13"}, whole(4, 10), nil},
		{"in two blocks of a group", []string{"n1", "n5"}, whole(6, 10), []string{"n2", "n3", "n4", "n6", "n7", "n8"}},
		{"not in two of different groups", []string{"n1", "n13"}, whole(8, 10), nil},
		{"tasks in one block", []string{"n1", "n5", "n6"}, ask(11, 10), []string{"n2", "n3", "n4"}},
		{"tasks in a group", nil, ask(20, 10), []string{"n1", "n2", "n3", "n4", "n5"}},
		{"with the node that it names", []string{"n5"}, func(j *job.Job) { whole(2, 10)(j); j.Request.Placement.Nodes = []string{"n6"} }, []string{"n6", "n7"}},
		{"segments that are a group each", nil, func(j *job.Job) { whole(12, 10)(j); j.Request.Placement.Segment = 6 }, []string{"n1", "n2", "n3", "n4", "n5", "n6", "n9", "n10", "n11", "n12", "n13", "n14"}},
		{"one node anywhere", []string{"n1"}, whole(1, 10), []string{"n2"}},
	} {
		for _, grid := range []int{0, 1} {
			t.Run(fmt.Sprint(c.name, grid), func(t *testing.T) {
				w := newWorld(16, 4)
				w.grid = grid
				inBlocks(w, 4, true)
				w.Topologies[0].Sizes = []uint32{4, 8}
				w.busy(c.busy...)
				id := w.submit(c.set)
				p := w.plan()
				if got := nodesOf(p, id); !slices.Equal(got, c.want) {
					t.Fatalf("got %v, want %v; %+v", got, c.want, p.Diagnoses)
				}
				if v := p.verdict(id); c.want == nil && v.Planned == 0 {
					t.Errorf("it has no planned start: %+v", v)
				}
			})
		}
	}
}

// A job that no group of blocks can ever hold says so.
func TestBlocksAreTooSmall(t *testing.T) {
	w := newWorld(16, 4)
	inBlocks(w, 4, true)
	w.Topologies[0].Sizes = []uint32{8, 16}
	id := w.submit(whole(6, 10))
	wantReason(t, w.plan(), id, job.ReasonPartitionConfig)
}

// Ranks follow the network, also where the cluster file has its nodes in another
// order.
func TestRanksFollowTheNetwork(t *testing.T) {
	w := newWorld(4, 4)
	w.Topologies = []*partition.Topology{{Name: "net", Leaves: []partition.Leaf{{Name: "a", Nodes: []string{"n1", "n3"}}, {Name: "b", Nodes: []string{"n2", "n4"}}}}}
	w.Partitions[0].Topology = "net"
	id := w.submit(whole(4, 10))
	if got, want := nodesOf(w.plan(), id), []string{"n1", "n3", "n2", "n4"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A segment means nothing where there are no blocks.
func TestSegmentsWithoutBlocks(t *testing.T) {
	w := newWorld(4, 4)
	id := w.submit(func(j *job.Job) { whole(2, 10)(j); j.Request.Placement.Segment = 2 })
	wantStarts(t, w.plan(), id)
}

// A job with --exclusive=topo starts in leaves where nobody else is, and nobody else starts
// there.
func TestLeavesOfTheirOwn(t *testing.T) {
	w := newWorld(12, 2)
	inBlocks(w, 4, true)
	w.busy("n2")
	apart := func(nodes uint32) func(*job.Job) {
		return func(j *job.Job) {
			whole(nodes, 30)(j)
			j.Request.Placement.Sharing = job.ExclusiveTopo
		}
	}
	first, second := w.submit(apart(2)), w.submit(apart(5))
	all := w.submit(whole(8, 5))
	some := w.submit(whole(7, 5))
	p := w.plan()
	wantStarts(t, p, first, some)
	if got := nodesOf(p, first); !slices.Equal(got, []string{"n5", "n6"}) {
		t.Errorf("job %d has %v", first, got)
	}
	if p.verdict(second) == nil || p.verdict(all) == nil {
		t.Errorf("jobs %d and %d start: %+v", second, all, p.Starts)
	}
	w.apply(p)
	w.Pending = nil
	w.submit(whole(1, 5))
	if p = w.plan(); len(p.Starts) > 0 {
		t.Errorf("a job starts on %v beside job %d", p.Starts[0].Alloc.Nodes[0].Name, first)
	}
}

// What nodes cost, and whether they have GPUs, goes before where they are.
func TestNetworkOfPreferredNodes(t *testing.T) {
	for _, c := range []struct {
		name string
		set  func(i int, n *partition.Node)
		want []string
	}{
		{"all alike", func(int, *partition.Node) {}, []string{"n7", "n8"}},
		{"the leaf that it fills best costs more", func(i int, n *partition.Node) {
			if i >= 4 {
				n.Weight = 9
			}
		}, []string{"n2", "n3"}},
		{"it has GPUs", func(i int, n *partition.Node) {
			if i < 4 {
				n.GRES.Devices = nil
			}
		}, []string{"n2", "n3"}},
	} {
		for _, grid := range []int{0, 1} {
			w := newWorld(16, 4)
			w.grid = grid
			inBlocks(w, 4, false)
			for i := range w.Nodes {
				w.node(i, func(n *partition.Node) { c.set(i, n) })
			}
			w.busy("n1", "n5", "n6")
			id := w.submit(func(j *job.Job) {
				ask(8, 10)(j)
				j.Request.Size.MinNodes, j.Request.Size.MaxNodes = 2, 2
			})
			if got := nodesOf(w.plan(), id); !slices.Equal(got, c.want) {
				t.Errorf("%s, grid from %d nodes on: on %v, want %v", c.name, grid, got, c.want)
			}
		}
	}
}

// That is so on large clusters as on small ones.
func TestBlockSizesDoNotBindContiguousJobs(t *testing.T) {
	var starts [2]int
	for grid := range 2 {
		w := newWorld(8, 4)
		w.grid = grid
		inBlocks(w, 4, true)
		w.Topologies[0].Sizes = []uint32{4, 8}
		for _, name := range []string{"n1", "n2", "n7", "n8"} {
			w.submit(onNode(name, 60))
		}
		w.apply(w.plan())
		w.submit(func(j *job.Job) { whole(4, 10)(j); j.Request.Placement.Contiguous = true })
		starts[grid] = len(w.plan().Starts)
	}
	if starts != [2]int{1, 1} {
		t.Errorf("%d starts without the grid, %d with it", starts[0], starts[1])
	}
}
