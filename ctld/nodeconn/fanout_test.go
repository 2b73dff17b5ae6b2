package nodeconn

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// What thousands have to do at once leaves others their turn meanwhile.
func TestFanoutLimiter_YieldsToOtherGoroutines(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const streams = 5_000
	limiter := newFanoutLimiter()
	begin := make(chan struct{})
	var done atomic.Int64
	var wg sync.WaitGroup
	for range streams {
		wg.Go(func() {
			<-begin
			limiter.wait()
			done.Add(1)
		})
	}
	close(begin)
	maxAhead := int64(0) // that went before, each time
	for before := int64(0); before < streams; before = done.Load() {
		runtime.Gosched() // behind all who are ready
		maxAhead = max(maxAhead, done.Load()-before)
	}
	wg.Wait()
	if maxAhead > 4*maxRunnableStreams {
		t.Errorf("%d went before another one, want some %d", maxAhead, maxRunnableStreams)
	}
}
