package panics

import (
	"context"
	"math/rand/v2"
	"time"
)

// Bounds on the delay before Restart calls a loop again. Jitter adds up to a quarter.
const (
	minRestartDelay = 50 * time.Millisecond
	maxRestartDelay = 5 * time.Second
)

// Do is like Run for a function without a result. It reports whether f returned normally.
func (g *Guard) Do(unit string, f func(), attrs ...any) (ok bool) {
	return g.Run(unit, func() error {
		f()
		return nil
	}, attrs...) == nil
}

// Restart calls loop, and calls it again after each panic, until it returns normally or ctx is
// canceled. The delay doubles while panics follow each other closely. loop must rebuild its caches
// when it starts.
func (g *Guard) Restart(ctx context.Context, unit string, loop func(context.Context)) {
	delay := minRestartDelay
	for {
		start := time.Now()
		if g.Do(unit, func() { loop(ctx) }) {
			return
		}
		if time.Since(start) > 2*maxRestartDelay {
			delay = minRestartDelay
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay + rand.N(delay/4)):
		}
		delay = min(2*delay, maxRestartDelay)
	}
}
