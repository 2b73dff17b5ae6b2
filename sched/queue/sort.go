package queue

import (
	"math/bits"
	"slices"
)

// sorter is a stable radix sort with reusable buffers. Every cycle sorts the whole queue, and most
// keys differ in only a few bits.
type sorter[T any] struct {
	items, spare []keyedEntry[T]
}

type keyedEntry[T any] struct {
	key   uint64
	entry T
}

// sort orders entries by ascending key. Entries with equal keys keep their order.
func (s *sorter[T]) sort(entries []T, key func(*T) uint64) {
	from := slices.Grow(s.items[:0], len(entries))[:len(entries)]
	to := slices.Grow(s.spare[:0], len(entries))[:len(entries)]
	s.items = from
	s.spare = to

	var differing uint64
	for i := range entries {
		from[i] = keyedEntry[T]{key: key(&entries[i]), entry: entries[i]}
		differing |= from[i].key ^ from[0].key
	}
	if differing == 0 {
		return
	}
	for differing != 0 {
		shift := bits.TrailingZeros64(differing)
		differing &^= 0xff << shift
		sortByByte(from, to, shift)
		from, to = to, from
	}
	for i := range entries {
		entries[i] = from[i].entry
	}
}

// sortByByte is one counting sort pass over the eight key bits from shift upward.
func sortByByte[T any](from, to []keyedEntry[T], shift int) {
	var next [257]int32
	for i := range from {
		next[from[i].key>>shift&0xff+1]++
	}
	for digit := range 256 {
		next[digit+1] += next[digit]
	}
	for i := range from {
		digit := from[i].key >> shift & 0xff
		to[next[digit]] = from[i]
		next[digit]++
	}
}
