package sched

import (
	"slices"

	"muster/partition"
)

// inBlocks tells whether the block sizes of the network say where the nodes of a trial may be.
// They do not for jobs that want some nodes of each of several features: these are seldom in
// one group of blocks.
func (t *trial) inBlocks() bool {
	return t.network != nil && t.network.blocks != nil && t.spreads() && (t.class.Features == nil || len(t.class.Features.Groups) == 0)
}

// amongBlocks places on candidates as the block sizes of the network want it. As in Slurm they
// mean nothing where no candidate is in a block.
func (f *finder) amongBlocks(t *trial, need *partition.Need, cands []partition.Candidate) ([]partition.Placed, bool) {
	n := t.network
	n.count(t, need, cands)
	if !slices.ContainsFunc(cands, func(x partition.Candidate) bool { return n.leaf[x.Index] >= 0 }) {
		return f.put(need, cands)
	}
	nodes := max(1, need.MinNodes)
	if segment := t.segment(nodes); segment > 0 {
		take := n.blocks.Segments(nodes, segment, n.free)
		if take == nil {
			return nil, false
		}
		placed, ok := f.put(need, n.within(cands, take))
		return n.order(placed), ok
	}
	choices := n.blocks.Within
	if need.MaxNodes != nodes || t.named {
		choices = n.blocks.Around
	}
	for take := range choices(nodes, n.free) {
		if slices.ContainsFunc(cands, func(x partition.Candidate) bool {
			return x.Required && (n.leaf[x.Index] < 0 || take[n.leaf[x.Index]] == 0)
		}) {
			continue // it must have a node elsewhere
		}
		placed, ok := f.put(need, n.within(cands, slices.Clone(take)))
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
