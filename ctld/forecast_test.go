package ctld

import (
	"testing"
	"time"

	"muster/internal/clock"
)

func TestForecastsInALoopKeepToTheirShare(t *testing.T) {
	f := newForecaster()
	c := clock.NewFake(time.Unix(1_800_000_000, 0))
	made := 0
	second := func() { c.Advance(time.Second) }
	for range 100 {
		if f.run(t.Context(), c, second) == nil {
			made++
		} else {
			second()
		}
	}
	if made < 20 || made > 23 {
		t.Errorf("they took %d s of 100, want a fifth and the burst", made)
	}
}
