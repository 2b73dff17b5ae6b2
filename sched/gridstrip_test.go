package sched

import (
	"math/bits"
	"testing"

	"pgregory.net/rapid"
)

// A strip answers as a plain set for each column does, whatever its memory held before.
func TestAStripIsASetForEachColumn(t *testing.T) {
	g := newGrid(0)
	if len(g.start) != gridColumns {
		t.Fatalf("the zones make %d columns, not %d", len(g.start), gridColumns)
	}
	g.dips, g.sets = make([]uint64, 1), (&sheet{}).resize(1)
	s, m := g.strip(0, 0), &marks{}
	rapid.Check(t, func(t *rapid.T) {
		some := func() (set uint64, first, end int) {
			first = rapid.IntRange(1, gridColumns-1).Draw(t, "first")
			return rapid.Uint64Range(1, 15).Draw(t, "nodes"), first, rapid.IntRange(first+1, gridColumns).Draw(t, "end")
		}
		var plain [gridColumns]uint64
		for range rapid.IntRange(0, 6).Draw(t, "marks") {
			set, first, _ := some()
			m.toggle(set, first-1)
			for col := first - 1; col < gridColumns; col++ {
				plain[col] ^= set
			}
		}
		s.draw(m)
		for range 10 {
			set, first, end := some()
			in := rapid.Bool().Draw(t, "in")
			s.put(set, first, end, in)
			for col := first; col < end; col++ {
				if plain[col] &^= set; in {
					plain[col] |= set
				}
			}
			set, first, end = some()
			stripIs(t, g, &plain, set, first, end)
		}
	})
}

func stripIs(t *rapid.T, g *grid, plain *[gridColumns]uint64, set uint64, first, end int) {
	s, count := g.strip(0, 0), &tally{}
	s.count(set, count)
	for col, n := range count.now() {
		if s.at(col) != plain[col] || int(n) != bits.OnesCount64(plain[col]&set) {
			t.Fatalf("column %d has %b and counts %d of %b; want %b", col, s.at(col), n, set, plain[col])
		}
	}
	left, next, until := set, gridColumns, end
	for col := end - 1; col >= first; col-- {
		if left&^plain[col] != 0 {
			left, next = left&plain[col], col+1
		}
		if plain[col]&1 != plain[first]&1 {
			until = col
		}
	}
	if in, change := g.pick(0, set, []int{0}, first, end); in != left || change != next {
		t.Fatalf("picked %b until column %d, want %b until %d", in, change, left, next)
	}
	if in, change := s.steady(1, first, end); in != (plain[first]&1 == 1) || change != until {
		t.Fatalf("node 0 is in: %t until column %d, want until %d", in, change, until)
	}
}
