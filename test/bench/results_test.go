package main

import "testing"

func TestCompare(t *testing.T) {
	results := []result{
		{"new", "jobs", 300, perSecond}, {"new", "sbatch", 4, milliseconds}, {"new", "shepherds", 1, milliseconds},
		{"old", "jobs", 100, perSecond}, {"old", "sbatch", 2, milliseconds},
		{"new", "jobs", 90, perSecond}, {"new", "jobs", 200, perSecond},
		{"new", "lost", 0, lineCount}, {"old", "lost", 20, lineCount},
	}
	want := `| Measurement | new | old | Times better |
|---|---|---|---|
| jobs (/s) | 200 (90 to 300) | 100 (100 to 100) | 2.00 |
| sbatch (ms) | 4.0 (4.0 to 4.0) | 2.0 (2.0 to 2.0) | 0.50 |
| lost (lines) | 0.00 (0.00 to 0.00) | 20 (20 to 20) |  |
`
	if got, err := compare(results); got != want || err != nil {
		t.Errorf("got %s%v\nwant %s", got, err, want)
	}
	if _, err := compare(results[:3]); err == nil {
		t.Error("the results of one system were compared")
	}
}

func TestMedian(t *testing.T) {
	for want, values := range map[float64][]float64{7: {7}, 15: {20, 10}, 2: {9, 1, 2}, 2.5: {100, 3, 1, 2}} {
		if got := median(values); got != want {
			t.Errorf("median(%v) = %v, want %v", values, got, want)
		}
	}
}
