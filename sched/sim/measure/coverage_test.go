package measure

import "testing"

func TestSummarizeRanges(t *testing.T) {
	got := SummarizeRanges([]PredictedWait{{0, 120, 120}, {100, 300, 100}, {100, 400, 99}, {100, 900, 901}})
	if want := (Coverage{Jobs: 4, Within: 0.5, Later: 0.25, MedianRatio: 3}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
