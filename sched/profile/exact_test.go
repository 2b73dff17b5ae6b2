package profile

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
)

func TestNthEarliest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var runs []nodeRun
		var times []job.Time
		for _, at := range rapid.SliceOfN(rapid.SampledFrom([]job.Time{1, 2, 3, 5, 8}), 1, 20).Draw(t, "times") {
			count := rapid.IntRange(1, 3).Draw(t, "count")
			runs = append(runs, nodeRun{count: count, earliest: at})
			times = append(times, slices.Repeat([]job.Time{at}, count)...)
		}
		slices.Sort(times)
		n := rapid.IntRange(1, len(times)).Draw(t, "n")
		if got := nthEarliest(runs, n); got != times[n-1] {
			t.Fatalf("nthEarliest(%d) = %d, want %d", n, got, times[n-1])
		}
	})
}
