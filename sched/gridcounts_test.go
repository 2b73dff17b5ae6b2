package sched

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// A tally is what adding to each column at once gives.
func TestATallyIsWhatAddingToEachColumnGives(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const columns = gridColumns
		tally, plain := &tally{}, make([]int32, columns)
		for range rapid.IntRange(1, 20).Draw(t, "changes") {
			first := rapid.IntRange(0, columns).Draw(t, "first")
			end := rapid.IntRange(first, columns).Draw(t, "end")
			n := rapid.Int32Range(-3, 3).Draw(t, "n")
			tally.add(first, end, n)
			for col := first; col < end; col++ {
				plain[col] += n
			}
			if rapid.Bool().Draw(t, "asked") && !slices.Equal(tally.now(), plain) {
				t.Fatalf("%v, by adding to each column %v", tally.now(), plain)
			}
		}
		if !slices.Equal(tally.now(), plain) {
			t.Fatalf("%v, by adding to each column %v", tally.now(), plain)
		}
	})
}
