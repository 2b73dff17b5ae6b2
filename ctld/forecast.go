package ctld

import (
	"context"
	"time"

	"muster/ctld/service"
	"muster/internal/clock"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
)

// Anybody may ask the leader for forecasts in a loop, and each is a plan.
const (
	forecastSteps = 2_000_000
	forecastShare = 5                      // they take one part in so many of the time
	forecastBurst = 2 * time.Second        // of work that may be done ahead of that share
	forecastWait  = 250 * time.Millisecond // for the one before
)

// forecaster makes one forecast at a time, within their share.
type forecaster struct {
	turn chan struct{} // has room for one
	paid time.Time     // when the work so far is within the share
}

func newForecaster() *forecaster { return &forecaster{turn: make(chan struct{}, 1)} }

// run does the work, or fails with service.ErrBusy or the error of ctx.
func (f *forecaster) run(ctx context.Context, c clock.Clock, work func()) error {
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-c.After(forecastWait):
		return service.ErrBusy
	case <-ctx.Done():
		return ctx.Err()
	}
	start := c.Now()
	owed := max(0, f.paid.Sub(start))
	if owed > forecastShare*forecastBurst {
		return service.ErrBusy
	}
	work()
	f.paid = start.Add(owed + forecastShare*c.Now().Sub(start))
	return nil
}

// Forecast implements service.Core.
func (c *Controller) Forecast(ctx context.Context, snap *state.Snapshot, n *state.NewJob) (f *sched.Forecast, err error) {
	err = c.forecasts.run(ctx, c.clock, func() {
		f = feed.Forecast(snap, c.store.Now(), sched.Budget{Steps: forecastSteps}, n)
	})
	return f, err
}
