// Package retry computes the waits between the tries of an operation.
//
// All waits are jittered, so that callers that failed together do not retry together.
package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// Jitter returns a random duration of at least d/2 and less than 3d/2. It returns 0 if d is not positive.
func Jitter(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return d/2 + rand.N(d)
}

// Wait sleeps for Jitter(d). It returns false as soon as ctx is done.
func Wait(ctx context.Context, d time.Duration) bool {
	return sleep(ctx, Jitter(d))
}

func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// Backoff yields waits that double from Min up to Max, before jitter. It is not safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration

	last time.Duration // 0 before the first wait
}

// Next returns the next wait.
func (b *Backoff) Next() time.Duration {
	b.last = min(max(2*b.last, b.Min), b.Max)
	return Jitter(b.last)
}

// Wait sleeps for the next wait. It returns false as soon as ctx is done.
func (b *Backoff) Wait(ctx context.Context) bool { return sleep(ctx, b.Next()) }

// WaitBefore is Wait, but returns false at once if the wait would end after deadline.
func (b *Backoff) WaitBefore(ctx context.Context, deadline time.Time) bool {
	d := b.Next()
	return d <= time.Until(deadline) && sleep(ctx, d)
}

// Reset makes the next wait the shortest again. Call it after a success.
func (b *Backoff) Reset() { b.last = 0 }
