package profile

import (
	"iter"
	"math"
	"math/bits"
)

// Mask is a set of node indexes with a fixed capacity. The grid works on its words directly.
type Mask []uint64

// NewMask returns an empty mask for indexes below size.
func NewMask(size int) Mask { return make(Mask, wordsFor(size)) }

func wordsFor(size int) int { return (size + 63) / 64 }

func bitOf(node int) uint64 { return 1 << (node % 64) }

// Has reports whether the mask contains a node.
func (m Mask) Has(node int) bool { return m[node/64]&bitOf(node) != 0 }

// Add inserts a node.
func (m Mask) Add(node int) { m[node/64] |= bitOf(node) }

// Len returns the number of nodes.
func (m Mask) Len() int { return m.Count(0, len(m)*64) }

// Count returns the number of nodes in [first, end).
func (m Mask) Count(first, end int) int {
	n := 0
	for word := first / 64; word < min(len(m), wordsFor(end)); word++ {
		n += bits.OnesCount64(m[word] & wordRange(word, first, end))
	}
	return n
}

// All yields the nodes in ascending order.
func (m Mask) All() iter.Seq[int] { return m.Range(0, len(m)*64) }

// Range yields the nodes in [first, end) in ascending order.
func (m Mask) Range(first, end int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for word := first / 64; word < min(len(m), wordsFor(end)); word++ {
			for set := m[word] & wordRange(word, first, end); set != 0; {
				if !yield(word*64 + popLowest(&set)) {
					return
				}
			}
		}
	}
}

// Next returns the first node from the given index on, or math.MaxInt if there is none.
func (m Mask) Next(from int) int {
	for node := range m.Range(from, len(m)*64) {
		return node
	}
	return math.MaxInt
}

// wordRange returns the bits of a word that stand for nodes in [first, end).
func wordRange(word, first, end int) uint64 {
	set := ^uint64(0) << max(0, first-word*64)
	if count := end - word*64; count < 64 {
		set &= 1<<max(0, count) - 1
	}
	return set
}

// popLowest clears the lowest set bit and returns its position.
func popLowest(set *uint64) int {
	n := bits.TrailingZeros64(*set)
	*set &= *set - 1
	return n
}

// NodeSet holds the nodes that a job may use. It must not be modified.
type NodeSet struct {
	List     []int  // in order of preference
	Required []bool // parallel to List: the job must have the node (--nodelist)
	Named    []int  // the required nodes
	Mask     Mask

	nonEmpty            Mask // indexes of the nonzero words of Mask
	firstWord, lastWord int
}

// NewNodeSet returns the set of the given nodes, in a cluster of size nodes.
func NewNodeSet(size int, list []int, required []bool) *NodeSet {
	s := &NodeSet{List: list, Required: required, Mask: NewMask(size), lastWord: -1}
	s.nonEmpty = NewMask(len(s.Mask))
	s.firstWord = len(s.Mask)
	for k, node := range list {
		s.Mask.Add(node)
		s.nonEmpty.Add(node / 64)
		s.firstWord = min(s.firstWord, node/64)
		s.lastWord = max(s.lastWord, node/64)
		if required[k] {
			s.Named = append(s.Named, node)
		}
	}
	return s
}

// Subset returns the nodes for which keep returns true, and all required nodes.
func (s *NodeSet) Subset(keep func(node int) bool) *NodeSet {
	var list []int
	var required []bool
	for k, node := range s.List {
		if s.Required[k] || keep(node) {
			list = append(list, node)
			required = append(required, s.Required[k])
		}
	}
	return NewNodeSet(len(s.Mask)*64, list, required)
}

// Contains reports whether s includes all nodes of other.
func (s *NodeSet) Contains(other *NodeSet) bool {
	if s == other {
		return true
	}
	for word := other.firstWord; word <= other.lastWord; word++ {
		if other.Mask[word]&^s.Mask[word] != 0 {
			return false
		}
	}
	return true
}

// words returns the length of the range of words that contain nodes.
func (s *NodeSet) words() int { return max(0, s.lastWord-s.firstWord+1) }
