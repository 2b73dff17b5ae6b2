package partition

import (
	"fmt"
	"slices"
	"strings"
)

// DefaultTopology is the name of the topology of switches and blocks that name none.
const DefaultTopology = "default"

// Topology is a part of the network: a tree of switches (Slurm's topology/tree), or
// blocks of nodes that are near each other (topology/block).
type Topology struct {
	Name   string
	Block  bool
	Leaves []Leaf // in the order of the cluster file
	// Sizes are the block sizes that are enforced, in nodes, ascending: that of a block, and
	// those of groups of 2, 4, 8 … blocks (topology.conf(5), BlockSizes); none: jobs are near
	// each other where that is possible. See Blocks.
	Sizes []uint32
}

// Leaf is a switch that nodes hang on, or a block.
type Leaf struct {
	Name  string
	Nodes []string // by name
	Above []string // the switches above it, the nearest first
}

// Unit is a switch, a block, or a group of blocks whose size is enforced, with all that is
// below it.
type Unit struct {
	Name  string // of a group of blocks, their names as a host list
	Level int    // 0: a leaf
	Nodes []string
	Below []string // the units directly below it
}

// Units are the leaves and then the switches or groups of blocks above them, level by level.
func (t *Topology) Units() []Unit {
	var out []Unit
	for i := range t.Leaves {
		out = append(out, Unit{Name: t.Leaves[i].Name, Nodes: t.Leaves[i].Nodes})
	}
	for i := range t.Leaves {
		below := t.Leaves[i].Name
		for height, name := range t.Leaves[i].Above {
			at := slices.IndexFunc(out, func(u Unit) bool { return u.Name == name })
			if at < 0 {
				at = len(out)
				out = append(out, Unit{Name: name})
			}
			u := &out[at]
			u.Level = max(u.Level, height+1)
			u.Nodes = append(u.Nodes, t.Leaves[i].Nodes...)
			if !slices.Contains(u.Below, below) {
				u.Below = append(u.Below, below)
			}
			below = name
		}
	}
	out = append(out, t.groups()...)
	slices.SortStableFunc(out, func(a, b Unit) int { return a.Level - b.Level })
	return out
}

// Address says where a node is: the switches above it, the highest first, or its block, and
// then the node itself, with dots between them; and what these parts are
// (SLURM_TOPOLOGY_ADDR, sbatch(1)). Switches that some nodes have at a height and the node has
// not leave their place empty. A flat network is nil.
func (t *Topology) Address(node string) (address, pattern string) {
	if t == nil {
		return node, "node"
	}
	at := slices.IndexFunc(t.Leaves, func(l Leaf) bool { return slices.Contains(l.Nodes, node) })
	if t.Block {
		if at < 0 {
			return node, "node"
		}
		return t.Leaves[at].Name + "." + node, "block.node"
	}
	highest := 0
	for i := range t.Leaves {
		highest = max(highest, len(t.Leaves[i].Above))
	}
	path := make([]string, highest+1)
	if at >= 0 {
		path[highest] = t.Leaves[at].Name
		for _, name := range t.Leaves[at].Above {
			path[highest-t.height(name)] = name
		}
	}
	return strings.Join(path, ".") + "." + node, strings.Repeat("switch.", len(path)) + "node"
}

// height is how many switches are below one, on the longest way down.
func (t *Topology) height(name string) int {
	most := 0
	for i := range t.Leaves {
		most = max(most, slices.Index(t.Leaves[i].Above, name)+1)
	}
	return most
}

// Check tells what is wrong with a topology: a node in two leaves, a leaf without nodes,
// or sizes that no groups of blocks have.
func (t *Topology) Check() error {
	if err := t.checkSizes(); err != nil {
		return err
	}
	in := map[string]string{}
	for i := range t.Leaves {
		l := &t.Leaves[i]
		if len(l.Nodes) == 0 {
			return fmt.Errorf("topology %s: %s has no nodes", t.Name, l.Name)
		}
		for _, n := range l.Nodes {
			if other, twice := in[n]; twice {
				return fmt.Errorf("topology %s: node %s is in %s and in %s", t.Name, n, other, l.Name)
			}
			in[n] = l.Name
		}
	}
	return nil
}

// Spread says how a job is to lie in the network.
type Spread struct {
	Nodes   int // how many it needs
	Segment int // so many of them, or a multiple, in each leaf; 0: as it comes
	Leaves  int // most leaves, 0: no bound
}

// Tree is the parts of a topology. It keeps its working memory between calls and must not
// be used by two goroutines at once.
type Tree struct {
	parts        [][][]int // leaves by height, then part; at the last height there is the whole alone
	usable, take []int
	sizes        []leafSize // by number of free nodes
}

// NewTree works out which leaves are in each part of a topology.
func NewTree(t *Topology) *Tree {
	tree := &Tree{usable: make([]int, len(t.Leaves)), take: make([]int, len(t.Leaves))}
	single := make([][]int, len(t.Leaves))
	for i := range single {
		single[i] = []int{i}
	}
	tree.parts = append(tree.parts, single)
	const whole = "\x00"
	for height, more := 0, true; more; height++ {
		more = false
		at := map[string]int{}
		var parts [][]int
		for i := range t.Leaves {
			name := whole
			if above := t.Leaves[i].Above; height < len(above) {
				name = above[height]
				more = true
			}
			k, known := at[name]
			if !known {
				k = len(parts)
				at[name] = k
				parts = append(parts, nil)
			}
			parts[k] = append(parts[k], i)
		}
		tree.parts = append(tree.parts, parts)
	}
	return tree
}

// Nearest chooses how many nodes to take of each leaf, when so many are free there:
// from the lowest part of the tree that has enough, and there from the fewest leaves,
// of which the last is the one that is left with the least; of equal parts from the
// one with the fewest free nodes. For up to eight leaves this is tested against all choices: no
// other takes a smaller part of the tree, nor fewer leaves of it. It is false when
// there is not enough, or only with more leaves than allowed.
func (t *Tree) Nearest(s Spread, free []int) ([]int, bool) {
	unit := max(1, s.Segment)
	if s.Nodes%unit != 0 {
		return nil, false
	}
	for i, n := range free {
		t.usable[i] = n / unit * unit
	}
	for _, parts := range t.parts {
		var best []int
		least := [2]int{} // leaves, free nodes
		for _, part := range parts {
			all := sum(t.usable, part)
			if all < s.Nodes {
				continue
			}
			leaves := t.fewest(s.Nodes, part)
			cost := [2]int{leaves, all}
			if (s.Leaves == 0 || leaves <= s.Leaves) && (best == nil || slices.Compare(cost[:], least[:]) < 0) {
				best = part
				least = cost
			}
		}
		if best != nil {
			clear(t.take)
			t.fewest(s.Nodes, best)
			return slices.Clone(t.take), true
		}
	}
	return nil, false
}

func sum(free, leaves []int) int {
	n := 0
	for _, i := range leaves {
		n += free[i]
	}
	return n
}

// fewest takes nodes from the fewest leaves of a part, which has enough, and counts these: all of the largest until
// one leaf suffices for the rest, and then of the smallest that does. Of equal leaves the first are taken.
func (t *Tree) fewest(nodes int, part []int) (leaves int) {
	largest := 0
	for _, i := range part {
		largest = max(largest, t.usable[i])
	}
	t.sizes = append(t.sizes[:0], make([]leafSize, largest+1)...)
	for _, i := range part {
		t.sizes[t.usable[i]].leaves++
	}
	left, size := nodes, largest
	for ; size < left; leaves++ {
		t.sizes[size].taken++
		left -= size
		for size > 0 && t.sizes[size].taken == t.sizes[size].leaves {
			size--
		}
	}
	if left > 0 {
		for size = left; t.sizes[size].taken == t.sizes[size].leaves; size++ {
		}
		leaves++
	}
	for _, i := range part {
		n := t.usable[i]
		switch of := &t.sizes[n]; {
		case of.taken > 0:
			t.take[i] = n
			of.taken--
		case n == size && left > 0:
			t.take[i] = left
			left = 0
		default:
			t.take[i] = 0
		}
	}
	return leaves
}

// leafSize counts the leaves with so many free nodes, and those of them that are taken whole.
type leafSize struct{ leaves, taken int }
