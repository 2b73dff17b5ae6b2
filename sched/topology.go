package sched

import (
	"slices"

	"muster/partition"
	"muster/partition/placement"
)

// network is a topology with the nodes of the view in it.
type network struct {
	*partition.Topology
	tree   *partition.TreeSelector
	blocks *partition.BlockSelector // nil: no block sizes are enforced
	leaf   []int                    // of each node, -1 if it is in none
	leafSets
	near
}

// near is working memory of placements that are near each other.
type near struct {
	free []int  // candidates by leaf that can take a part of the job
	must []bool // the job must have a node of the leaf
	able []bool // by candidate
}

// networkOf finds the topology of a partition; nil if its network is flat.
func (f *finder) networkOf(p *Partition) *network {
	if p.Topology == "" {
		return nil
	}
	if n, known := f.networks[p.Topology]; known {
		return n
	}
	var n *network
	for _, t := range f.view.Topologies {
		if t.Name == p.Topology {
			n = &network{Topology: t, tree: partition.NewTreeSelector(t), blocks: partition.NewBlockSelector(t), leaf: f.leaves(t)}
			n.free, n.must = make([]int, len(t.Leaves)), make([]bool, len(t.Leaves))
			n.leafSets = newLeafSets(len(t.Leaves), n.leaf)
		}
	}
	if f.networks == nil {
		f.networks = map[string]*network{}
	}
	f.networks[p.Topology] = n
	return n
}

func (f *finder) leaves(t *partition.Topology) []int {
	of := map[string]int{}
	for i := range t.Leaves {
		for _, name := range t.Leaves[i].Nodes {
			of[name] = i
		}
	}
	out := make([]int, len(f.view.Nodes))
	for i := range f.view.Nodes {
		out[i] = -1
		if l, ok := of[f.view.Nodes[i].Host.Node.Name]; ok {
			out[i] = l
		}
	}
	return out
}

// spreads tells whether it matters to a trial where in the network its nodes are.
func (t *trial) spreads() bool {
	return t.network != nil && (t.need.MinNodes > 1 || t.need.Tasks != 1 && t.need.MaxNodes != 1)
}

// strict tells whether a trial has no room where its nodes would not be near each other.
func (t *trial) strict() bool {
	p := &t.class.Request.Placement
	return t.network != nil && (t.segment(1) > 0 || t.patient && p.Switches > 0 || t.apart() || t.inBlocks())
}

// segment is how many nodes of a job must be near each other (--segment); 0 where there are no
// blocks, as the option means nothing there. A job smaller than a segment is one by itself.
func (t *trial) segment(nodes int) int {
	if t.network == nil || !t.network.Block {
		return 0
	}
	return min(int(t.class.Request.Placement.Segment), nodes)
}

// near places on candidates that are near each other, of the preferred ones if these suffice:
// as in Slurm the weight of nodes goes before their network.
func (f *finder) near(t *trial, need *placement.Requirements, cands []placement.Candidate) ([]placement.Assignment, bool) {
	if !t.named && len(t.class.Features.Counts) == 0 && t.class.Request.Placement.Prefer == "" { // else some candidates must not be left out
		for n := range preferred(cands) {
			if n < t.least {
				continue
			}
			if placed, ok := f.nearAmong(t, need, cands[:n]); ok {
				return placed, true
			}
		}
	}
	placed, ok := f.nearAmong(t, need, cands)
	if ok || t.least == 1 || t.totals == (totals{}) || !t.strict() {
		return placed, ok
	}
	// Leaves are chosen by how many of their nodes have any room, which may be too little for the totals.
	if roomy := t.withEvenShare(cands); len(roomy) >= t.least && len(roomy) < len(cands) {
		return f.nearAmong(t, need, roomy)
	}
	return nil, false
}

// nearAmong places on candidates that are near each other. Without demands on the
// network a job that nothing near suffices for gets what there is.
func (f *finder) nearAmong(t *trial, need *placement.Requirements, cands []placement.Candidate) ([]placement.Assignment, bool) {
	if t.inBlocks() {
		return f.amongBlocks(t, need, cands)
	}
	n := t.network
	s := partition.TopologyRequest{Nodes: max(1, need.MinNodes)}
	s.Segment = t.segment(s.Nodes)
	if t.patient {
		s.MaxLeaves = int(t.class.Request.Placement.Switches)
	}
	n.count(t, need, cands)
	if !need.PrefersMoreNodes() || s.Segment > 0 {
		if placed, ok := f.nearest(n, s, need, cands); ok || s.Segment > 0 {
			return placed, ok
		}
	}
	// The count of nodes does not say it all: tasks or devices decide how many it takes, and which.
	anywhere, ok := f.put(need, cands)
	if !ok || len(anywhere) == 1 {
		return anywhere, ok
	}
	if need.PrefersMoreNodes() && s.MaxLeaves == 0 {
		s.Nodes = len(anywhere)
	}
	if placed, ok := f.inFewLeaves(t, s, need, cands); ok || s.MaxLeaves > 0 {
		return placed, ok
	}
	return n.order(anywhere), true
}

// nearest places on just as many candidates as a spread says.
func (f *finder) nearest(n *network, s partition.TopologyRequest, need *placement.Requirements, cands []placement.Candidate) ([]placement.Assignment, bool) {
	take, ok := n.tree.Select(s, n.free)
	if !ok {
		return nil, false
	}
	placed, ok := f.put(need, n.within(cands, take))
	return n.order(placed), ok
}

// inFewLeaves places on at least s.Nodes nodes: in the smallest leaf that suffices, else in the
// nearest leaves for more and more nodes.
func (f *finder) inFewLeaves(t *trial, s partition.TopologyRequest, need *placement.Requirements, cands []placement.Candidate) ([]placement.Assignment, bool) {
	s.Nodes = max(s.Nodes, t.least)
	n, least := t.network, s.Nodes
	for _, leaf := range n.byLeaf(cands) {
		if len(leaf) < least {
			continue
		}
		if placed, ok := f.put(need, leaf); ok && len(placed) >= least {
			return placed, true
		}
		s.Nodes = len(leaf) + 1
	}
	for {
		take, ok := n.tree.Select(s, n.free)
		if !ok {
			return nil, false
		}
		offered := n.widen(take)
		if placed, ok := f.put(need, n.within(cands, take)); ok && len(placed) >= least {
			return n.order(placed), true
		}
		if s.Nodes = offered + 1; s.MaxLeaves == 0 {
			s.Nodes += offered / 8 // in strides, so that a large job takes few tries
		}
	}
}

// widen has each leaf that is to give some nodes give all that it has, and counts these.
func (n *network) widen(take []int) (nodes int) {
	for leaf := range take {
		if take[leaf] > 0 {
			take[leaf] = n.free[leaf]
			nodes += take[leaf]
		}
	}
	return nodes
}

// byLeaf groups the candidates that were counted, the smallest group first. Leaves are left out
// that lack a node which the job must have.
func (n *network) byLeaf(cands []placement.Candidate) [][]placement.Candidate {
	groups, required := make([][]placement.Candidate, len(n.free)), -1
	for k := range cands {
		leaf := n.leaf[cands[k].Index]
		if cands[k].Required {
			if !n.able[k] || required >= 0 && required != leaf {
				return nil
			}
			required = leaf
		}
		if n.able[k] {
			groups[leaf] = append(slices.Grow(groups[leaf], max(0, n.free[leaf]-len(groups[leaf]))), cands[k])
		}
	}
	if required >= 0 {
		return groups[required : required+1]
	}
	slices.SortStableFunc(groups, func(a, b []placement.Candidate) int { return len(a) - len(b) })
	return groups
}

// count counts the candidates of each leaf that can take a part of a job. If the job must
// have some nodes, only leaves with one of them count: where those do not suffice, no
// others are looked for nearby.
func (n *network) count(t *trial, need *placement.Requirements, cands []placement.Candidate) {
	clear(n.free)
	clear(n.must)
	n.able = n.able[:0]
	least := leastTasks(need)
	for k := range cands {
		x := &cands[k]
		leaf := n.leaf[x.Index]
		able := leaf >= 0 && need.Capacity(x.Host, &x.Free, least, &t.cost) >= least
		if n.able = append(n.able, able); able {
			n.free[leaf]++
			n.must[leaf] = n.must[leaf] || x.Required
		}
	}
	for leaf := range n.free {
		if t.named && !n.must[leaf] && !t.inBlocks() {
			n.free[leaf] = 0
		}
	}
}

// within are so many candidates of each leaf, those that the job must have first. It
// changes take.
func (n *network) within(cands []placement.Candidate, take []int) []placement.Candidate {
	var chosen []int
	for _, must := range []bool{true, false} {
		for k := range cands {
			if x := &cands[k]; x.Required == must && n.able[k] && take[n.leaf[x.Index]] > 0 {
				take[n.leaf[x.Index]]--
				chosen = append(chosen, k)
			} else if must && x.Required { // what is left out makes the placement fail
				chosen = append(chosen, k)
			}
		}
	}
	slices.SortStableFunc(chosen, func(a, b int) int { return n.leaf[cands[a].Index] - n.leaf[cands[b].Index] })
	out := make([]placement.Candidate, len(chosen))
	for i, k := range chosen {
		out[i] = cands[k]
	}
	return out
}

// order puts the nodes of a placement, and so the ranks of the job, in the order of
// the network.
func (n *network) order(placed []placement.Assignment) []placement.Assignment {
	slices.SortStableFunc(placed, func(a, b placement.Assignment) int { return n.leaf[a.Candidate] - n.leaf[b.Candidate] })
	return placed
}
