// Package bitset implements a set of small non-negative integers.
package bitset

import (
	"math/bits"
	"slices"
)

// Set is a bit set. The zero value is empty, and read-only methods also accept a nil *Set. A Set
// may be shared between goroutines once it is no longer modified.
type Set struct{ words []uint64 }

// Of returns a set with the given members.
func Of(members ...int) *Set {
	s := &Set{}
	for _, m := range members {
		s.Add(m)
	}
	return s
}

// inlineSet is a Set with storage for its first words, which saves an allocation for small sets.
type inlineSet struct {
	Set
	first [2]uint64
}

// withCapacity returns an empty set with capacity for the given number of words.
func withCapacity(words int) *Set {
	if words > len(inlineSet{}.first) {
		return &Set{words: make([]uint64, 0, words)}
	}
	s := &inlineSet{}
	s.words = s.first[:0]
	return &s.Set
}

// Range returns the set of the integers in [lo, hi).
func Range(lo, hi int) *Set {
	s := withCapacity((hi + 63) / 64)
	s.AddRange(lo, hi)
	return s
}

// Add adds i to the set.
func (s *Set) Add(i int) {
	s.grow(i/64 + 1)
	s.words[i/64] |= 1 << (i % 64)
}

// grow extends the set to at least n words.
func (s *Set) grow(n int) {
	if more := n - len(s.words); more > 0 {
		s.words = append(s.words, make([]uint64, more)...)
	}
}

// AddRange adds the integers in [lo, hi) to the set.
func (s *Set) AddRange(lo, hi int) {
	if lo >= hi {
		return
	}
	s.grow((hi + 63) / 64)
	first := lo / 64
	last := (hi - 1) / 64
	for k := first; k <= last; k++ {
		w := ^uint64(0)
		if k == first {
			w <<= lo % 64
		}
		if k == last {
			w &= ^uint64(0) >> (63 - (hi-1)%64)
		}
		s.words[k] |= w
	}
}

// Remove removes i from the set.
func (s *Set) Remove(i int) {
	if i/64 < len(s.words) {
		s.words[i/64] &^= 1 << (i % 64)
		s.trim()
	}
}

func (s *Set) trim() {
	n := len(s.words)
	for n > 0 && s.words[n-1] == 0 {
		n--
	}
	s.words = s.words[:n]
}

// Clear removes all members but keeps the storage.
func (s *Set) Clear() { s.words = s.words[:0] }

// Has reports whether i is in the set.
func (s *Set) Has(i int) bool {
	return s != nil && i >= 0 && i/64 < len(s.words) && s.words[i/64]&(1<<(i%64)) != 0
}

// Len returns the number of members.
func (s *Set) Len() int {
	if s == nil {
		return 0
	}
	n := 0
	for _, w := range s.words {
		n += bits.OnesCount64(w)
	}
	return n
}

// LenRange returns the number of members in [lo, hi). lo must not be negative.
func (s *Set) LenRange(lo, hi int) int {
	n := 0
	for w := lo / 64; s != nil && w < len(s.words) && w*64 < hi; w++ {
		word := s.words[w] & (^uint64(0) << max(0, lo-w*64))
		if end := hi - w*64; end < 64 {
			word &= 1<<end - 1
		}
		n += bits.OnesCount64(word)
	}
	return n
}

// Empty reports whether the set has no members.
func (s *Set) Empty() bool { return s == nil || len(s.words) == 0 }

// Next returns the smallest member that is at least i, or -1.
func (s *Set) Next(i int) int {
	if s == nil || i/64 >= len(s.words) {
		return -1
	}
	w := s.words[i/64] >> (i % 64)
	if w != 0 {
		return i + bits.TrailingZeros64(w)
	}
	for k := i/64 + 1; k < len(s.words); k++ {
		if s.words[k] != 0 {
			return k*64 + bits.TrailingZeros64(s.words[k])
		}
	}
	return -1
}

// NextGap returns the smallest integer that is at least i and not in the set.
func (s *Set) NextGap(i int) int {
	for s.Has(i) {
		i += bits.TrailingZeros64(^(s.words[i/64] >> (i % 64))) // skip to the gap or to the next word
	}
	return i
}

// Lowest returns a new set of the n smallest members, or nil if there are fewer than n.
func (s *Set) Lowest(n int) *Set {
	if s.Len() < n {
		return nil
	}
	out := withCapacity(len(s.words))
	for k := 0; n > 0; k++ {
		w := s.words[k]
		left := n - bits.OnesCount64(w)
		if left < 0 {
			above := w
			for range n {
				above &= above - 1
			}
			w = w &^ above
			left = 0
		}
		out.words = append(out.words, w)
		n = left
	}
	return out
}

// Max returns the largest member, or -1 if the set is empty.
func (s *Set) Max() int {
	if s.Empty() {
		return -1
	}
	n := len(s.words) - 1
	return n*64 + 63 - bits.LeadingZeros64(s.words[n])
}

// All yields the members in ascending order.
func (s *Set) All(yield func(int) bool) {
	for i := s.Next(0); i >= 0; i = s.Next(i + 1) {
		if !yield(i) {
			return
		}
	}
}

// Slice returns the members in ascending order.
func (s *Set) Slice() []int {
	out := make([]int, 0, s.Len())
	for i := range s.All {
		out = append(out, i)
	}
	return out
}

// Clone returns a copy of the set. The clone of a nil set is empty.
func (s *Set) Clone() *Set {
	if s == nil {
		return withCapacity(0)
	}
	c := withCapacity(len(s.words))
	c.words = append(c.words, s.words...)
	return c
}

// Copy replaces the members of s with those of t, reusing its storage.
func (s *Set) Copy(t *Set) {
	s.words = s.words[:0]
	if t != nil {
		s.words = append(s.words, t.words...)
	}
}

// Union adds all members of t.
func (s *Set) Union(t *Set) {
	if t == nil {
		return
	}
	s.grow(len(t.words))
	for i, w := range t.words {
		s.words[i] |= w
	}
}

// Subtract removes all members of t.
func (s *Set) Subtract(t *Set) {
	if t == nil {
		return
	}
	for i := range min(len(s.words), len(t.words)) {
		s.words[i] &^= t.words[i]
	}
	s.trim()
}

// Intersect removes all members that are not in t.
func (s *Set) Intersect(t *Set) {
	if t == nil {
		s.words = nil
		return
	}
	s.words = s.words[:min(len(s.words), len(t.words))]
	for i := range s.words {
		s.words[i] &= t.words[i]
	}
	s.trim()
}

// Overlaps reports whether the sets have a member in common.
func (s *Set) Overlaps(t *Set) bool {
	if s == nil || t == nil {
		return false
	}
	for i := range min(len(s.words), len(t.words)) {
		if s.words[i]&t.words[i] != 0 {
			return true
		}
	}
	return false
}

// Words returns the underlying 64-bit words, without trailing zero words. The caller must not
// modify them.
func (s *Set) Words() []uint64 {
	if s == nil {
		return nil
	}
	return s.words
}

// Equal reports whether two sets have the same members.
func (s *Set) Equal(o *Set) bool {
	if s == nil || o == nil {
		return s.Empty() && o.Empty()
	}
	return slices.Equal(s.words, o.words)
}
