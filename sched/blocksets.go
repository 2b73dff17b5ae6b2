package sched

import "math/bits"

// Where block sizes are enforced, enough nodes are free long before they lie together. This file rules such times out on the
// sets of the grid, without a look at any node.

// leafSets are the leaves of a network as sets of places in view.Nodes.
type leafSets struct {
	words   [][]wordSet // of each leaf
	outside []uint64    // nodes that are in none
	// Working memory of a sweep:
	from []uint16 // by leaf: before that column it has too few nodes
	left []wordSet
}

// wordSet is some nodes of a word.
type wordSet struct {
	word int
	set  uint64
}

func newLeafSets(leaves int, leafOf []int) leafSets {
	s := leafSets{words: make([][]wordSet, leaves), outside: make([]uint64, wordsFor(len(leafOf))), from: make([]uint16, leaves)}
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
		nodes, blocks = segment, n.blocks.MostBlocks(segment)
	case t.need.MaxNodes == nodes:
		blocks = n.blocks.MostBlocks(nodes)
	case t.blockSize > 0:
		nodes, blocks = t.least, t.blockSize/int(n.Sizes[0])
	default:
		return 0
	}
	return (nodes + blocks - 1) / blocks
}

// firstInOneBlock is the first column, from one on and before another, with which a window begins in which the grid leaves
// so many nodes of one block to a trial; else it is the latter. It goes on from where network.from says.
func (f *finder) firstInOneBlock(t *trial, nodes, col, best int, ends []uint16) int {
	n := t.network
	for leaf := 0; leaf < len(n.words) && best > col; leaf++ {
		at := max(col, int(n.from[leaf]))
		for at < best {
			short := f.lastShort(t, leaf, nodes, at, int(ends[at]))
			if short < at {
				best = at
			}
			at = max(at, short+1)
		}
		n.from[leaf] = uint16(at)
	}
	return best
}

// lastShort is the last column of [first, end) from which on up to end a block has fewer than so many nodes for a trial;
// first-1 if there is none. No window that begins between first and it has more.
func (f *finder) lastShort(t *trial, leaf, nodes, first, end int) int {
	left, spare := t.network.left[:0], -nodes
	for _, p := range t.network.words[leaf] {
		p.set &= t.bits[p.word]
		left, spare = append(left, p), spare+bits.OnesCount64(p.set)
	}
	if t.network.left = left; spare < 0 {
		return gridColumns
	}
	f.steps++
	for col := end - 1; col >= first; col-- {
		changing := uint64(0)
		for i := range left {
			p := &left[i]
			for _, row := range t.rows {
				s := f.grid.strip(p.word, row)
				r := s.runs[col/runLength]
				gone := p.set &^ r.always
				if gone&r.partly != 0 {
					gone &^= s.at(col)
				}
				if spare -= bits.OnesCount64(gone); spare < 0 {
					return col
				}
				p.set &^= gone
				changing |= p.set & r.partly
			}
		}
		if changing == 0 {
			col &^= runLength - 1
		}
	}
	return first - 1
}

// blocksMayHold tells whether the nodes that the grid leaves to a trial in a window of columns lie as its block sizes
// want it.
func (f *finder) blocksMayHold(t *trial, first, end int) bool {
	if first > 0 {
		f.drawFor(t)
	}
	n := t.network
	clear(n.free)
	for word := t.low; word <= t.high; word++ {
		f.steps++
		var set uint64
		if f.open != nil {
			set = f.open[word]
		} else {
			set, _ = f.grid.pick(word, t.bits[word], t.rows, first, end)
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
		return n.blocks.MostSegments(segment, n.free)*segment >= nodes
	}
	for range t.groupsOfBlocks(t.need) {
		return true
	}
	return false
}
