package sched

import (
	"math/bits"

	"muster/job"
)

// Where block sizes are enforced, enough nodes are free long before they lie together. This file rules such times out on
// sets of nodes, without a look at any node.

// leafSets are the leaves of a network as sets of places in view.Nodes.
type leafSets struct {
	words   [][]wordSet // of each leaf
	outside []uint64    // nodes that are in none
}

// wordSet is some nodes of a word.
type wordSet struct {
	word int
	set  uint64
}

func newLeafSets(leaves int, leafOf []int) leafSets {
	s := leafSets{words: make([][]wordSet, leaves), outside: make([]uint64, wordsFor(len(leafOf)))}
	for node, leaf := range leafOf {
		word, bit := node/64, uint64(1)<<(node%64)
		if leaf < 0 {
			s.outside[word] |= bit
		} else if last := len(s.words[leaf]) - 1; last >= 0 && s.words[leaf][last].word == word {
			s.words[leaf][last].set |= bit
		} else {
			s.words[leaf] = append(s.words[leaf], wordSet{word, bit})
		}
	}
	return s
}

// inFullestBlock is how many nodes a job of a trial has in one block at least; 0 if nothing is known of that.
func (t *trial) inFullestBlock() int {
	if !t.inBlocks() {
		return 0
	}
	n := t.network
	for word := t.low; word <= t.high; word++ {
		if t.bits[word]&n.outside[word] != 0 {
			return 0
		}
	}
	nodes, blocks := max(1, t.need.MinNodes), 0
	switch segment := t.segment(nodes); {
	case segment > 0:
		nodes, blocks = segment, n.blocks.MaxBlocks(segment)
	case t.need.MaxNodes == nodes:
		blocks = n.blocks.MaxBlocks(nodes)
	case t.blockSize > 0:
		nodes, blocks = t.least, t.blockSize/int(n.Sizes[0])
	default:
		return 0
	}
	return (nodes + blocks - 1) / blocks
}

// blocksMayHold tells whether the nodes that may have room for a trial in a stretch of time lie as its block sizes
// want it.
func (f *finder) blocksMayHold(t *trial, from, to job.Time) bool {
	n, end := t.network, f.grid.until(to)
	clear(n.free)
	for word := t.low; word <= t.high; word++ {
		f.steps++
		var set uint64
		if from > f.now {
			set = f.openIn(t, word, from, to)
		} else {
			set = f.grid.now.pick(word, t.bits[word], t.rows, end)
		}
		if set&n.outside[word] != 0 {
			return true
		}
		for set != 0 {
			leaf := n.leaf[word*64+bits.TrailingZeros64(set)]
			for _, p := range n.words[leaf] {
				if p.word == word {
					n.free[leaf] += bits.OnesCount64(set & p.set)
					set &^= p.set
				}
			}
		}
	}
	nodes := max(1, t.need.MinNodes)
	if segment := t.segment(nodes); segment > 0 {
		return n.blocks.MaxSegments(segment, n.free)*segment >= nodes
	}
	for range t.groupsOfBlocks(t.need) {
		return true
	}
	return false
}
