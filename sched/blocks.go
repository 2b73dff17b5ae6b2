package sched

import (
	"iter"
	"slices"

	"muster/partition/placement"
)

// inBlocks tells whether the block sizes of the network say where the nodes of a trial may be.
// They do not for jobs that want some nodes of each of several features: these are seldom in
// one group of blocks. Nor do they for those whose nodes must follow each other.
func (t *trial) inBlocks() bool {
	return t.network != nil && t.network.blocks != nil && t.spreads() && !t.need.Contiguous && (t.class.Features == nil || len(t.class.Features.Counts) == 0)
}

// amongBlocks places on candidates as the block sizes of the network want it. As in Slurm they
// mean nothing where no candidate is in a block.
func (f *finder) amongBlocks(t *trial, need *placement.Requirements, cands []placement.Candidate) ([]placement.Assignment, bool) {
	n := t.network
	n.count(t, need, cands)
	if !slices.ContainsFunc(cands, func(x placement.Candidate) bool { return n.leaf[x.Index] >= 0 }) {
		return f.put(need, cands)
	}
	nodes := max(1, need.MinNodes)
	if segment := t.segment(nodes); segment > 0 {
		take := n.blocks.SelectSegments(nodes, segment, n.free)
		if take == nil {
			return nil, false
		}
		placed, ok := f.put(need, n.within(cands, take))
		return n.order(placed), ok
	}
	for take := range t.groupsOfBlocks(need) {
		if slices.ContainsFunc(cands, func(x placement.Candidate) bool {
			return x.Required && (n.leaf[x.Index] < 0 || take[n.leaf[x.Index]] == 0)
		}) {
			continue // it must have a node elsewhere
		}
		offered := n.within(cands, slices.Clone(take))
		if need.MaxNodes != nodes { // it takes the first that suffice, which are to be in few blocks
			slices.SortStableFunc(offered, func(a, b placement.Candidate) int { return take[n.leaf[b.Index]] - take[n.leaf[a.Index]] })
		}
		placed, ok := f.put(need, offered)
		if !ok && need.MaxNodes == nodes && !t.named { // other nodes of these blocks may have more free
			n.widen(take)
			placed, ok = f.put(need, n.within(cands, take))
		}
		if ok {
			return n.order(placed), true
		}
	}
	return nil, false
}

// groupsOfBlocks goes through the groups that a job without segments may lie in, by the free nodes that were counted.
func (t *trial) groupsOfBlocks(need *placement.Requirements) iter.Seq[[]int] {
	n, nodes := t.network, max(1, need.MinNodes)
	if need.MaxNodes != nodes || t.named {
		return n.blocks.FitsAtLeast(max(nodes, t.least), t.blockSize, n.free)
	}
	return n.blocks.Fits(nodes, n.free)
}

// setBlockSize bounds the group of blocks that a job may lie in whose count of nodes follows from its tasks or
// GPUs: to the smallest size that holds it when the nodes are empty.
func (f *finder) setBlockSize(t *trial) {
	if !t.inBlocks() || t.class.Features == nil || t.named || t.need.PrefersMoreNodes() || t.need.MaxNodes == t.need.MinNodes {
		return
	}
	for _, size := range t.network.Sizes {
		t.blockSize = int(size)
		if t.blockSize >= t.least && f.fitsEmpty(t, t.nodes) {
			return
		}
	}
	t.blockSize = 0
}
