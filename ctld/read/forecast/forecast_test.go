package forecast

import (
	"testing"
	"time"

	"muster/internal/clock"
)

func TestForecaster_LimitsDutyCycle(t *testing.T) {
	c := clock.NewFake(time.Unix(1_800_000_000, 0))
	f := New(State{}, c)
	oneSecond := func() { c.Advance(time.Second) }
	ran := 0
	for range 100 {
		if f.runThrottled(t.Context(), oneSecond) == nil {
			ran++
		} else {
			oneSecond()
		}
	}
	if ran < 20 || ran > 23 {
		t.Errorf("forecasts ran for %d of 100 seconds, want a fifth plus the burst", ran)
	}
}
