package clock

import (
	"context"
	"iter"
	"time"
)

// UntilTick returns the time from now until the wall clock next reaches a multiple of interval. The result is positive, and
// at most interval.
//
// Waking a process costs far more than most periodic checks do. Checks that wait for ticks share their wakeups. They also
// coincide on all hosts, so nodes must not use ticks to pace their requests to a server.
func UntilTick(now time.Time, interval time.Duration) time.Duration {
	return now.Truncate(interval).Add(interval).Sub(now)
}

// Tick returns a channel that receives once, at the next tick of interval; see UntilTick.
func Tick(interval time.Duration) <-chan time.Time {
	return time.After(UntilTick(time.Now(), interval))
}

// Every yields at once and then at each tick of interval, until ctx is done. After an iteration that lasted beyond a
// tick, the next follows immediately.
func Every(ctx context.Context, interval time.Duration) iter.Seq[struct{}] {
	return func(yield func(struct{}) bool) {
		for ctx.Err() == nil {
			tick := Tick(interval)
			if !yield(struct{}{}) {
				return
			}
			select {
			case <-tick:
			case <-ctx.Done():
			}
		}
	}
}
