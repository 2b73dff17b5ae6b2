package partition

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// drawTree generates a three-level tree with up to eight leaves, and the free nodes of each leaf.
func drawTree(t *rapid.T) (*Topology, []int) {
	tree := &Topology{Name: "t"}
	var free []int
	for range rapid.IntRange(1, 8).Draw(t, "leaves") {
		up := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "above")
		tree.Leaves = append(tree.Leaves, Leaf{Ancestors: []string{up, "top"}})
		free = append(free, rapid.IntRange(0, 6).Draw(t, "free"))
	}
	return tree, free
}

// cost returns the height of the subtree that the leaves span, and their number.
func (t *Topology) cost(leaves []int) (height, count int) {
	if len(leaves) <= 1 {
		return 0, len(leaves)
	}
	up := t.Leaves[leaves[0]].Ancestors[0]
	if slices.ContainsFunc(leaves, func(i int) bool { return t.Leaves[i].Ancestors[0] != up }) {
		return 2, len(leaves)
	}
	return 1, len(leaves)
}

// Select is compared with an exhaustive search over all sets of leaves.
func TestTreeSelector_MatchesExhaustiveSearch(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		tree, free := drawTree(rt)
		s := TopologyRequest{Segment: rapid.SampledFrom([]int{0, 1, 2, 3}).Draw(rt, "segment"), MaxLeaves: rapid.IntRange(0, 4).Draw(rt, "most")}
		unit := max(1, s.Segment)
		s.Nodes = unit * rapid.IntRange(1, 12).Draw(rt, "units")
		best := [2]int{3, 99}
		for set := 1; set < 1<<len(free); set++ {
			var leaves []int
			sum := 0
			for i := range free {
				if set&(1<<i) != 0 {
					leaves = append(leaves, i)
					sum += free[i] / unit * unit
				}
			}
			h, n := tree.cost(leaves)
			if sum >= s.Nodes && (s.MaxLeaves == 0 || n <= s.MaxLeaves) && (h < best[0] || h == best[0] && n < best[1]) {
				best = [2]int{h, n}
			}
		}
		take, ok := NewTreeSelector(tree).Select(s, free)
		if ok != (best[1] < 99) {
			rt.Fatalf("found %v %v, the best choice has height and leaves %v", take, ok, best)
		}
		if !ok {
			return
		}
		var leaves []int
		sum := 0
		for i, n := range take {
			if n > free[i] || n%unit != 0 {
				rt.Fatalf("takes %d of %d free nodes in segments of %d", n, free[i], unit)
			}
			sum += n
			if n > 0 {
				leaves = append(leaves, i)
			}
		}
		if h, n := tree.cost(leaves); sum != s.Nodes || h != best[0] || n != best[1] {
			rt.Fatalf("takes %v: %d nodes, height %d, %d leaves; best is %v", take, sum, h, n, best)
		}
	})
}

func TestTopology_Validate(t *testing.T) {
	ok := &Topology{Leaves: []Leaf{{Name: "a", Nodes: []string{"n1"}}, {Name: "b", Nodes: []string{"n2"}}}}
	if err := ok.Validate(); err != nil {
		t.Error(err)
	}
	for _, bad := range []*Topology{
		{Leaves: []Leaf{{Name: "a"}}},
		{Leaves: []Leaf{{Name: "a", Nodes: []string{"n1"}}, {Name: "b", Nodes: []string{"n1"}}}},
	} {
		if bad.Validate() == nil {
			t.Errorf("Validate accepted %+v", bad)
		}
	}
}

// A switch contains all nodes below it, and lower levels come first.
func TestUnits(t *testing.T) {
	top := Topology{Name: "default", Leaves: []Leaf{
		{Name: "s1", Nodes: []string{"n1", "n2"}, Ancestors: []string{"a", "top"}},
		{Name: "s2", Nodes: []string{"n3"}, Ancestors: []string{"a", "top"}},
		{Name: "s3", Nodes: []string{"n4"}, Ancestors: []string{"top"}},
	}}
	want := "[{s1 0 [n1 n2] []} {s2 0 [n3] []} {s3 0 [n4] []} {a 1 [n1 n2 n3] [s1 s2]} {top 2 [n1 n2 n3 n4] [a s3]}]"
	for range 2 { // Units must not modify the topology
		if got := fmt.Sprint(top.Units()); got != want {
			t.Errorf("%s\nwant\n%s", got, want)
		}
	}
}

// An address is the path from the root to the node, with an empty part, as in Slurm, for each
// missing level.
func TestAddress(t *testing.T) {
	tree := &Topology{Leaves: []Leaf{
		{Name: "s1", Nodes: []string{"n1"}, Ancestors: []string{"a", "top"}},
		{Name: "s2", Nodes: []string{"n2"}, Ancestors: []string{"top"}},
	}}
	blocks := &Topology{Block: true, Leaves: []Leaf{{Name: "b1", Nodes: []string{"n1"}}}}
	for _, c := range []struct {
		of   *Topology
		node string
		want string
	}{
		{nil, "n1", "n1 node"},
		{tree, "n1", "top.a.s1.n1 switch.switch.switch.node"},
		{tree, "n2", "top..s2.n2 switch.switch.switch.node"},
		{tree, "n9", "...n9 switch.switch.switch.node"},
		{blocks, "n1", "b1.n1 block.node"},
		{blocks, "n9", "n9 node"},
	} {
		if at, pattern := c.of.Address(c.node); at+" "+pattern != c.want {
			t.Errorf("%s is at %s %s, want %s", c.node, at, pattern, c.want)
		}
	}
}
