package nodeconn

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// Thousands of streams that wake at once must not starve another goroutine.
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
	maxAhead := int64(0) // most streams that ran between two turns of this goroutine
	for before := int64(0); before < streams; before = done.Load() {
		runtime.Gosched() // queue behind all runnable goroutines
		maxAhead = max(maxAhead, done.Load()-before)
	}
	wg.Wait()
	if maxAhead > 4*maxRunnableStreams {
		t.Errorf("%d streams ran ahead of another goroutine, want about %d", maxAhead, maxRunnableStreams)
	}
}
