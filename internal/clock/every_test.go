package clock

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestEvery_LoopsShareTheirWakeups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2100*time.Millisecond)
		defer cancel()
		var mu sync.Mutex
		wakeups := map[time.Time]int{}
		var loops sync.WaitGroup
		for _, interval := range []time.Duration{250 * time.Millisecond, 500 * time.Millisecond, time.Second} {
			time.Sleep(7 * time.Millisecond)
			loops.Go(func() {
				for range Every(ctx, interval) {
					mu.Lock()
					wakeups[time.Now()]++
					mu.Unlock()
				}
			})
		}
		loops.Wait()
		iterations := 0
		for _, n := range wakeups {
			iterations += n
		}
		if len(wakeups) != 3+8 || iterations != 3+8+4+2 {
			t.Errorf("got %d iterations in %d wakeups, want 17 in 11", iterations, len(wakeups))
		}
	})
}
