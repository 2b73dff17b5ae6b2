package refresh

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLoop_RequestsShareALaterReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var loop Loop
		var starts []time.Duration
		begin := time.Now()
		go loop.Run(t.Context(), func() time.Duration { return time.Hour }, func(bool) {
			starts = append(starts, time.Since(begin))
			time.Sleep(time.Second)
		})
		synctest.Wait() // the first reading is under way, and too old for the callers
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() { loop.Refresh(t.Context()) })
		}
		callers.Wait()
		loop.Refresh(t.Context())
		if want := []time.Duration{0, time.Second, 2*time.Second + MinInterval}; !slices.Equal(starts, want) {
			t.Errorf("readings began at %v, want %v", starts, want)
		}
	})
}
