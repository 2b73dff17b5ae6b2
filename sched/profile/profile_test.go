package profile

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/internal/schedtest"
	"muster/sched/view"
)

// newTestProfile returns a profile with a grid for a view from package schedtest.
func newTestProfile(v *view.View, now job.Time) *Profile {
	p := New(v, make([]int32, len(v.Nodes)), true)
	beginCycle(p, v, now)
	return p
}

func beginCycle(p *Profile, v *view.View, now job.Time) {
	p.Reset(v, now, func(id job.NodeID) (int, bool) { return int(id) - 1, true })
	p.BuildIndex()
}

func assign(node int, r placement.Resources) placement.Assignment {
	return placement.Assignment{Candidate: node, NodeShare: placement.NodeShare{Resources: r}}
}

func allNodes(p *Profile) *NodeSet {
	var list []int
	for node := range p.nodes {
		list = append(list, node)
	}
	return NewNodeSet(len(list), list, make([]bool, len(list)))
}

// drawView returns a cluster with running jobs that may span two mask words and may have an advance
// reservation.
func drawView(t *rapid.T, cores int) *view.View {
	v := schedtest.NewView(rapid.SampledFrom([]int{1, 3, 5, 66}).Draw(t, "nodes"), cores)
	schedtest.DrawRunningJobs(t, v)
	if rapid.Bool().Draw(t, "reserved") {
		start := schedtest.Now + job.Time(rapid.IntRange(0, 30).Draw(t, "begin"))*view.Minute - 1
		v.Reservations = []*partition.Reservation{{
			Name:   "r",
			Start:  start,
			End:    start + 13*view.Minute,
			Period: rapid.SampledFrom([]job.Time{0, 1440 * view.Minute}).Draw(t, "period"),
			Nodes:  []job.NodeID{job.NodeID(len(v.Nodes))},
		}}
	}
	return v
}

// drawDuration returns whole seconds, from within the grid's first column to beyond its last.
func drawDuration(t *rapid.T, label string) job.Time {
	seconds := rapid.OneOf(rapid.IntRange(1, 600), rapid.IntRange(600, 7200), rapid.IntRange(1, 8_000_000))
	return job.Time(seconds.Draw(t, label)) * view.Second
}

// drawClaim returns a claim on consecutive nodes. Its resources need not be free.
func drawClaim(t *rapid.T, p *Profile) Claim {
	c := Claim{Start: p.now + drawDuration(t, "start") - view.Second}
	c.End = c.Start + drawDuration(t, "length")
	first := rapid.IntRange(0, len(p.nodes)-1).Draw(t, "first node")
	last := rapid.IntRange(first, len(p.nodes)-1).Draw(t, "last node")
	r := placement.Resources{
		Cores:    rapid.IntRange(0, p.view.Nodes[first].Host.Cores).Draw(t, "cores"),
		MemoryMB: rapid.Int64Range(0, 2500).Draw(t, "memory"),
		Devices:  []int64{rapid.Int64Range(0, 3).Draw(t, "gpus")},
	}
	for node := first; node <= last; node++ {
		c.Nodes = append(c.Nodes, assign(node, r))
	}
	return c
}

// drawProfile returns a profile with some claims reserved.
func drawProfile(t *rapid.T, cores int) *Profile {
	p := newTestProfile(drawView(t, cores), schedtest.Now)
	for range rapid.IntRange(0, 6).Draw(t, "claims") {
		p.Reserve(drawClaim(t, p))
	}
	return p
}

func drawFilter(t *rapid.T, p *Profile) *Filter {
	return p.NewFilter(Amount{
		Cores:    rapid.Int64Range(1, int64(p.view.Nodes[0].Host.Cores)).Draw(t, "filter cores"),
		MemoryMB: rapid.Int64Range(0, schedtest.MemoryMB).Draw(t, "filter memory"),
		GPUs:     rapid.Int64Range(0, schedtest.GPUs).Draw(t, "filter gpus"),
	}, false)
}

// hasRoom is the reference for the grid. It reads a node's timeline and advance reservations, and
// returns the resources that are free throughout [from, to) and whether they pass the filter.
func hasRoom(p *Profile, node int, f *Filter, from, to job.Time) (placement.Resources, bool) {
	var free placement.Resources
	p.Node(node).MinFree(from, to, &free)
	passes := int64(free.Cores) >= f.min.Cores && free.MemoryMB >= f.min.MemoryMB && (f.min.GPUs == 0 || free.Devices[0] >= f.min.GPUs)
	return free, passes && p.Conflict(node, from, to, Access{}) == nil
}

// Reset reuses the timelines of earlier cycles, whatever those cycles reserved.
func TestReset_MatchesNewProfile(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := drawView(t, 8)
		now := schedtest.Now
		p := newTestProfile(v, now)
		for range rapid.IntRange(1, 5).Draw(t, "cycles") {
			for range rapid.IntRange(0, 2).Draw(t, "claims") {
				p.Reserve(drawClaim(t, p))
			}
			if node := rapid.IntRange(-1, len(v.Nodes)-1).Draw(t, "node whose jobs end"); node >= 0 {
				v.Nodes[node].Allocs = nil
				v.Nodes[node].Version++
			}
			now += job.Time(rapid.IntRange(0, 2000).Draw(t, "elapsed")) * 250
			beginCycle(p, v, now)

			want := newTestProfile(v, now)
			for node := range p.nodes {
				if !p.Node(node).equal(want.Node(node)) {
					t.Fatalf("node %d: timeline = %+v, want %+v", node, *p.Node(node).seg, *want.Node(node).seg)
				}
			}
			if !slices.Equal(p.grid.free.sets, want.grid.free.sets) {
				t.Fatal("the row sets differ from those of a new profile")
			}
		}
	})
}

func TestProbe_UndoesChanges(t *testing.T) {
	p := newTestProfile(schedtest.NewView(2, 8), schedtest.Now)
	p.Probe(0, func(timeline *Timeline) {
		timeline.Add(p.now, view.Never, &placement.Resources{Cores: 1})
		if got := timeline.CoresAt(p.now); got != 9 {
			t.Errorf("cores during the probe = %d, want 9", got)
		}
	})
	for node := range 2 {
		if timeline := p.Node(node); timeline.CoresAt(p.now) != 8 || timeline.Modified() {
			t.Errorf("node %d: timeline after the probe = %+v, want it unchanged", node, *timeline.seg)
		}
	}
}
