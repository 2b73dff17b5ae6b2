package partition

import (
	"cmp"
	"fmt"
	"iter"
	"math/bits"
	"slices"

	"muster/internal/hostlist"
)

// mostBlocks bounds a group (topology.conf(5)).
const mostBlocks = 1 << 15

func (t *Topology) checkSizes() error {
	if len(t.Sizes) > 0 && !t.Block {
		return fmt.Errorf("topology %s: block sizes are for blocks, not for switches", t.Name)
	}
	for i, n := range t.Sizes {
		blocks := n / max(1, t.Sizes[0])
		switch {
		case n == 0 || n%t.Sizes[0] != 0 || bits.OnesCount32(blocks) != 1 || blocks > mostBlocks:
			return fmt.Errorf("topology %s: block size %d is not %d times 1, 2, 4, 8 … up to %d", t.Name, n, t.Sizes[0], mostBlocks)
		case i > 0 && n <= t.Sizes[i-1]:
			return fmt.Errorf("topology %s: block sizes must ascend, and %d comes after %d", t.Name, n, t.Sizes[i-1])
		}
	}
	return nil
}

// groups lists the groups of more than one block. A group that the last blocks do not fill is
// one if it has more of them than a group of the size before.
func (t *Topology) groups() []Unit {
	var out []Unit
	for level := 1; level < len(t.Sizes) && int(t.Sizes[level-1]/t.Sizes[0]) < len(t.Leaves); level++ {
		wide := int(t.Sizes[level] / t.Sizes[0])
		before := int(t.Sizes[level-1] / t.Sizes[0])
		for list := range slices.Chunk(t.Leaves, wide) {
			if len(list) <= before {
				break
			}
			u := Unit{Level: level}
			var names []string
			for i := range list {
				names = append(names, list[i].Name)
				u.Nodes = append(u.Nodes, list[i].Nodes...)
			}
			u.Name = hostlist.Compress(names)
			out = append(out, u)
		}
	}
	return out
}

// Blocks are the blocks of a topology whose sizes are enforced (topology.conf(5),
// BlockSizes): of each size there are groups of blocks that follow each other in the cluster
// file. A job lies within one group of the smallest size that has room for all of its nodes,
// and there in as few groups of the next smaller size as these have room for. It keeps its
// working memory between calls and must not be used by two goroutines at once.
type Blocks struct {
	sizes      []int // nodes of a group, ascending
	blocks     int
	free, take []int // by block
}

// NewBlocks is nil for a topology without such sizes.
func NewBlocks(t *Topology) *Blocks {
	if len(t.Sizes) == 0 {
		return nil
	}
	b := &Blocks{blocks: len(t.Leaves), free: make([]int, len(t.Leaves)), take: make([]int, len(t.Leaves))}
	for _, n := range t.Sizes {
		b.sizes = append(b.sizes, int(n))
	}
	return b
}

// group is some blocks next to each other, from the first up to the last excluded.
type group struct{ from, to, free int }

// groups lists the groups of a size by its number that have so many nodes free; behind the last size there is one of all.
func (b *Blocks) groups(size, from, to, least int) []group {
	wide := b.blocks
	if size < len(b.sizes) {
		wide = b.sizes[size] / b.sizes[0]
	}
	var out []group
	for ; from < to; from += wide {
		g := group{from: from, to: min(to, from+wide)}
		for _, n := range b.free[g.from:g.to] {
			g.free += n
		}
		if g.free >= least {
			out = append(out, g)
		}
	}
	return out
}

// Within goes through the groups in which so many nodes may lie, those with the fewest free
// nodes first, with what to take of each block there. free is what each block has.
func (b *Blocks) Within(nodes int, free []int) iter.Seq[[]int] {
	return func(yield func([]int) bool) {
		size, _ := slices.BinarySearch(b.sizes, nodes)
		for _, g := range b.tightest(size, nodes, free) {
			if b.fill(g, size, nodes) && !yield(b.take) {
				return
			}
		}
	}
}

// Around is Within for jobs that take at least so many nodes: it goes on with the groups of
// the larger sizes up to largest (in nodes; 0: no bound), and each block gives all that it has.
func (b *Blocks) Around(nodes, largest int, free []int) iter.Seq[[]int] {
	return func(yield func([]int) bool) {
		size, _ := slices.BinarySearch(b.sizes, nodes)
		for ; size <= len(b.sizes); size++ {
			if largest > 0 && (size == len(b.sizes) || b.sizes[size] > largest) {
				return
			}
			for _, g := range b.tightest(size, nodes, free) {
				clear(b.take)
				copy(b.take[g.from:g.to], free[g.from:g.to])
				if !yield(b.take) {
					return
				}
			}
		}
	}
}

// tightest lists the groups of a size by its number that have so many nodes free, those with the fewest first.
func (b *Blocks) tightest(size, nodes int, free []int) []group {
	copy(b.free, free)
	list := b.groups(size, 0, b.blocks, nodes)
	slices.SortStableFunc(list, func(x, y group) int { return cmp.Compare(x.free, y.free) })
	return list
}

// fill takes so many nodes from the fewest groups of the next smaller size, if these are not
// more than it takes of whole ones.
func (b *Blocks) fill(in group, size, nodes int) bool {
	clear(b.take)
	if size == 0 {
		b.take[in.from] = nodes
		return true
	}
	below := b.groups(size-1, in.from, in.to, 0)
	most := (nodes + b.sizes[size-1] - 1) / b.sizes[size-1]
	for ; nodes > 0 && most > 0 && len(below) > 0; most-- {
		at := fitting(len(below), nodes, func(i int) int { return below[i].free })
		nodes -= b.fromBlocks(below[at], nodes)
		below = slices.Delete(below, at, at+1)
	}
	return nodes == 0
}

// fromBlocks takes at most so many nodes from the fewest blocks of a group.
func (b *Blocks) fromBlocks(in group, nodes int) (taken int) {
	for taken < min(nodes, in.free) {
		at := in.from + fitting(in.to-in.from, nodes-taken, func(i int) int { return b.free[in.from+i] - b.take[in.from+i] })
		n := min(nodes-taken, b.free[at]-b.take[at])
		b.take[at] += n
		taken += n
	}
	return taken
}

// fitting is which of n has the fewest that suffice, or if none does, the most.
func fitting(n, want int, free func(int) int) int {
	best := 0
	for i := 1; i < n; i++ {
		if better(free(i), free(best), want) {
			best = i
		}
	}
	return best
}

// better tells whether a block with a free nodes is rather taken than one with b: the
// smallest that suffices, else the largest.
func better(a, b, left int) bool {
	if a >= left && b >= left {
		return a < b
	}
	return a > b
}

// Segments takes so many nodes in segments, each of which lies as a job by itself would; nil
// if there is no room for all of them.
func (b *Blocks) Segments(nodes, segment int, free []int) []int {
	left := slices.Clone(free)
	sum := make([]int, len(free))
	for ; nodes > 0; nodes -= segment {
		found := false
		for take := range b.Within(segment, left) {
			for i, n := range take {
				left[i] = left[i] - n
				sum[i] = sum[i] + n
			}
			found = true
			break
		}
		if !found || nodes < segment {
			return nil
		}
	}
	return sum
}

// MostSegments is an upper bound on how many segments of a size Segments can take.
func (b *Blocks) MostSegments(segment int, free []int) (most int) {
	size, _ := slices.BinarySearch(b.sizes, segment)
	copy(b.free, free)
	for _, g := range b.groups(size, 0, b.blocks, segment) {
		most += g.free / segment
	}
	return most
}

// MostBlocks is in how many blocks Within puts so many nodes at most.
func (b *Blocks) MostBlocks(nodes int) int {
	size, _ := slices.BinarySearch(b.sizes, nodes)
	if size == 0 {
		return 1
	}
	below := b.sizes[size-1]
	return (nodes + below - 1) / below * (below / b.sizes[0])
}
