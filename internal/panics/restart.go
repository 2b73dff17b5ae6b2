package panics

import (
	"context"
	"time"

	"muster/internal/retry"
)

// Bounds on the delay before Restart calls a loop again.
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
	backoff := retry.Backoff{Min: minRestartDelay, Max: maxRestartDelay}
	for {
		start := time.Now()
		if g.Do(unit, func() { loop(ctx) }) {
			return
		}
		if time.Since(start) > 2*maxRestartDelay {
			backoff.Reset()
		}
		if !backoff.Wait(ctx) {
			return
		}
	}
}
