// Package taskset implements immutable sets of job array indices.
//
// A set is a run-length encoded bitmap: a list of runs of equal, nonzero 64-bit words. A range, or
// a range whose step divides 64, takes at most three runs. No set takes more than one run per
// member or per 64 indices, so the size never depends on the highest index alone.
package taskset

import (
	"math/bits"
	"slices"
	"sort"

	"muster/internal/wire"
)

// Set is an immutable set of indices in [0, 2^32). The zero value and a nil *Set are empty. Equal
// sets have the same representation and encoding.
type Set struct {
	runs  []run // ascending and disjoint; adjacent runs have different words
	count int
}

// run stands for the words numbered [start, end) of the bitmap, which all equal word.
type run struct {
	start, end uint32
	word       uint64
}

const (
	runBytes = 16      // memory of one run
	maxWords = 1 << 26 // words in a bitmap of all indices
)

// push sets the words numbered start to end-1 to word. start must not precede the end of the last run.
func (s *Set) push(start, end uint32, word uint64) {
	if word == 0 || start >= end {
		return
	}
	s.count += int(end-start) * bits.OnesCount64(word)
	if n := len(s.runs); n > 0 && s.runs[n-1].end == start && s.runs[n-1].word == word {
		s.runs[n-1].end = end
		return
	}
	s.runs = append(s.runs, run{start, end, word})
}

func (s *Set) list() []run {
	if s == nil {
		return nil
	}
	return s.runs
}

// Of returns the set with the given members, which may be unordered and repeated.
func Of(members ...int) *Set {
	if !slices.IsSorted(members) {
		members = slices.Sorted(slices.Values(members))
	}
	s := &Set{}
	for i := 0; i < len(members); {
		n := members[i] / 64
		var word uint64
		for ; i < len(members) && members[i]/64 == n; i++ {
			word |= 1 << (members[i] % 64)
		}
		s.push(uint32(n), uint32(n+1), word)
	}
	return s
}

// Range returns the set of the integers in [lo, hi).
func Range(lo, hi int) *Set { return Stride(lo, hi, 1) }

// Stride returns the set of lo, lo+step, lo+2*step and so on, below hi. step must be positive.
func Stride(lo, hi, step int) *Set {
	var pattern uint64
	for i := 0; i < 64; i += step {
		pattern |= 1 << i
	}
	s := &Set{}
	for i := lo; i < hi; {
		word := pattern << (i % 64)
		start := i / 64
		end := start + 1
		switch {
		case start == hi/64:
			word &= 1<<(hi%64) - 1
		case 64%step == 0 && i%64 < step:
			end = hi / 64 // the word repeats
		}
		s.push(uint32(start), uint32(end), word)
		i += (end*64 - i + step - 1) / step * step
	}
	return s
}

// Len returns the number of members.
func (s *Set) Len() int {
	if s == nil {
		return 0
	}
	return s.count
}

// Empty reports whether the set has no members.
func (s *Set) Empty() bool { return s.Len() == 0 }

// Bytes returns the memory that the members take. The time of an operation on sets is at most
// proportional to their Bytes.
func (s *Set) Bytes() int { return len(s.list()) * runBytes }

// from returns the runs that end after word n.
func from(runs []run, n int) []run {
	return runs[sort.Search(len(runs), func(k int) bool { return int(runs[k].end) > n }):]
}

// Has reports whether i is in the set.
func (s *Set) Has(i int) bool {
	runs := from(s.list(), i/64)
	return i >= 0 && len(runs) > 0 && int(runs[0].start) <= i/64 && runs[0].word&(1<<(i%64)) != 0
}

// Next returns the smallest member that is at least i, or -1. i must not be negative.
func (s *Set) Next(i int) int {
	for _, r := range from(s.list(), i/64) {
		i = max(i, int(r.start)*64)
		if rest := r.word >> (i % 64); rest != 0 {
			return i + bits.TrailingZeros64(rest)
		}
		if next := i/64 + 1; next < int(r.end) {
			return next*64 + bits.TrailingZeros64(r.word)
		}
	}
	return -1
}

// NextGap returns the smallest integer that is at least i and not in the set. i must not be
// negative.
func (s *Set) NextGap(i int) int {
	for _, r := range from(s.list(), i/64) {
		if int(r.start) > i/64 {
			break
		}
		if r.word == ^uint64(0) {
			i = int(r.end) * 64
			continue
		}
		for i/64 < int(r.end) {
			if rest := ^r.word >> (i % 64); rest != 0 {
				return i + bits.TrailingZeros64(rest)
			}
			i = (i/64 + 1) * 64
		}
	}
	return i
}

// Max returns the largest member, or -1 if the set is empty.
func (s *Set) Max() int {
	if s.Empty() {
		return -1
	}
	last := s.runs[len(s.runs)-1]
	return int(last.end)*64 - 1 - bits.LeadingZeros64(last.word)
}

// All yields the members in ascending order.
func (s *Set) All(yield func(int) bool) {
	for _, r := range s.list() {
		for n := r.start; n < r.end; n++ {
			for word := r.word; word != 0; word &= word - 1 {
				if !yield(int(n)*64 + bits.TrailingZeros64(word)) {
					return
				}
			}
		}
	}
}

// Slice returns the members in ascending order.
func (s *Set) Slice() []int { return slices.AppendSeq(make([]int, 0, s.Len()), s.All) }

// Union returns the members of any of the sets.
func Union(sets ...*Set) *Set {
	switch {
	case len(sets) == 0, len(sets) == 1 && sets[0] == nil:
		return &Set{}
	case len(sets) == 1:
		return sets[0]
	}
	half := len(sets) / 2
	return combine(Union(sets[:half]...), Union(sets[half:]...), func(a, b uint64) uint64 { return a | b })
}

// Without returns the members of s that are not in t.
func (s *Set) Without(t *Set) *Set { return combine(s, t, func(a, b uint64) uint64 { return a &^ b }) }

// combine applies op to the corresponding words of two sets. op(0, 0) must be 0.
func combine(s, t *Set, op func(a, b uint64) uint64) *Set {
	a, b := s.list(), t.list()
	out := &Set{runs: make([]run, 0, len(a)+1)}
	for at := uint32(0); len(a)+len(b) > 0; {
		wordA, endA := wordAt(a, at)
		wordB, endB := wordAt(b, at)
		end := min(endA, endB)
		out.push(at, end, op(wordA, wordB))
		at = end
		if len(a) > 0 && a[0].end == at {
			a = a[1:]
		}
		if len(b) > 0 && b[0].end == at {
			b = b[1:]
		}
	}
	if cap(out.runs) > 2*len(out.runs)+2 {
		out.runs = append([]run(nil), out.runs...) // a small result must not pin a large buffer
	}
	return out
}

// wordAt returns word n and the number of the next word that may differ from it. The first run
// must end after n.
func wordAt(runs []run, n uint32) (word uint64, end uint32) {
	switch {
	case len(runs) == 0:
		return 0, maxWords
	case n < runs[0].start:
		return 0, runs[0].start
	}
	return runs[0].word, runs[0].end
}

// Intersect returns the members of both s and t.
func (s *Set) Intersect(t *Set) *Set {
	out := &Set{}
	for r := range common(s, t) {
		out.push(r.start, r.end, r.word)
	}
	return out
}

// Overlaps reports whether the sets have a member in common.
func (s *Set) Overlaps(t *Set) bool {
	for range common(s, t) {
		return true
	}
	return false
}

// common yields the nonzero words of the intersection of two sets. It walks the smaller set and
// searches the larger.
func common(s, t *Set) func(yield func(run) bool) {
	return func(yield func(run) bool) {
		small, large := s.list(), t.list()
		if len(small) > len(large) {
			small, large = large, small
		}
		for _, a := range small {
			large = from(large, int(a.start))
			for _, b := range large {
				if b.start >= a.end {
					break
				}
				both := run{max(a.start, b.start), min(a.end, b.end), a.word & b.word}
				if both.word != 0 && !yield(both) {
					return
				}
			}
		}
	}
}

// Code implements wire.Message. Each run is encoded as its distance from the previous run, its
// length and its word.
func (s *Set) Code(c *wire.Coder) {
	var fields []uint64
	end := uint32(0)
	if !c.Decoding() {
		fields = make([]uint64, 0, 3*len(s.runs))
		for _, r := range s.runs {
			fields = append(fields, uint64(r.start-end), uint64(r.end-r.start), r.word)
			end = r.end
		}
		wire.Ints(c, 1, &fields)
		return
	}
	wire.Ints(c, 1, &fields)
	for f := range slices.Chunk(fields, 3) {
		if len(f) < 3 || max(f[0], f[1]) > maxWords || uint64(end)+f[0]+f[1] > maxWords {
			c.Fail("invalid set of array indices")
			return
		}
		start := end + uint32(f[0])
		end = start + uint32(f[1])
		s.push(start, end, f[2])
	}
}
