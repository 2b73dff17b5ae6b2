package partition

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// numSubsets returns the number of subsets of n items.
func numSubsets(n int) int { return 1 << n }

// A job is placed in a group of the smallest sufficient size if and only if that group has enough
// free nodes in the minimum number of subgroups.
func TestBlockSelector_MatchesExhaustiveSearch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := rapid.IntRange(1, 4).Draw(t, "base")
		top := &Topology{Block: true, Sizes: []uint32{uint32(base)}}
		wides := []int{1}
		for _, width := range []int{2, 4, 8} {
			if rapid.Bool().Draw(t, "enforced") {
				top.Sizes = append(top.Sizes, uint32(base*width))
				wides = append(wides, width)
			}
		}
		free := make([]int, rapid.IntRange(1, 9).Draw(t, "blocks"))
		top.Leaves = make([]Leaf, len(free))
		for i := range free {
			free[i] = rapid.IntRange(0, base).Draw(t, "free")
		}
		nodes := rapid.IntRange(1, 12).Draw(t, "nodes")
		size := slices.IndexFunc(wides, func(w int) bool { return base*w >= nodes })
		width := len(free)
		below := wides[len(wides)-1]
		if size >= 0 {
			width = wides[size]
		}
		if size > 0 {
			below = wides[size-1]
		}
		// fits tries every set of subgroups of the group that starts at from.
		fits := func(from int) bool {
			var sums []int
			for at := from; at < min(from+width, len(free)); at += below {
				sum := 0
				for _, n := range free[at:min(at+below, from+width, len(free))] {
					sum += n
				}
				sums = append(sums, sum)
			}
			for set := range numSubsets(len(sums)) {
				count, sum := 0, 0
				for i, n := range sums {
					if set&(1<<i) != 0 {
						count++
						sum += n
					}
				}
				if sum >= nodes && (size == 0 || count <= (nodes+base*below-1)/(base*below)) {
					return true
				}
			}
			return false
		}
		want := 0
		for from := 0; from < len(free); from += width {
			if fits(from) {
				want++
			}
		}
		got := 0
		for take := range NewBlockSelector(top).Fits(nodes, free) {
			got++
			sum := 0
			first := -1
			last := 0
			for i, n := range take {
				if n > free[i] {
					t.Fatalf("takes %d of %d nodes", n, free[i])
				}
				sum += n
				if n > 0 && first < 0 {
					first = i
				}
				if n > 0 {
					last = i
				}
			}
			if sum != nodes || first/width != last/width {
				t.Fatalf("takes %v for %d nodes in groups of %d blocks", take, nodes, width)
			}
		}
		if got != want {
			t.Fatalf("%d groups hold %d nodes of %v, want %d", got, nodes, free, want)
		}
	})
}

// Groups are named as in scontrol show topology, and a group that merely repeats a smaller one is
// omitted.
func TestUnits_BlockGroups(t *testing.T) {
	top := Topology{Block: true, Sizes: []uint32{1, 2, 4}}
	for _, n := range []string{"1", "2", "3", "4", "5"} {
		top.Leaves = append(top.Leaves, Leaf{Name: "b" + n, Nodes: []string{"n" + n}})
	}
	var got []string
	for _, u := range top.Units() {
		got = append(got, fmt.Sprint(u.Name, " ", u.Level, " ", len(u.Nodes)))
	}
	want := []string{"b1 0 1", "b2 0 1", "b3 0 1", "b4 0 1", "b5 0 1", "b[1-2] 1 2", "b[3-4] 1 2", "b[1-4] 2 4"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
