package clock

import (
	"context"
	"iter"
	"time"
)

// Every yields at once and then once per interval, until ctx is done. After an iteration that took longer than the
// interval, the next follows immediately.
func Every(ctx context.Context, interval time.Duration) iter.Seq[struct{}] {
	return func(yield func(struct{}) bool) {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for ctx.Err() == nil && yield(struct{}{}) {
			select {
			case <-ticker.C:
			case <-ctx.Done():
			}
		}
	}
}
