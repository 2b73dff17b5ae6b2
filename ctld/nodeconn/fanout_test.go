package nodeconn

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// What thousands have to do at once leaves others their turn meanwhile.
func TestACrowdLeavesOthersTheirTurn(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const all = 5_000
	turns := newFanoutLimiter()
	begin := make(chan struct{})
	var did atomic.Int64
	var crowd sync.WaitGroup
	for range all {
		crowd.Go(func() {
			<-begin
			turns.wait()
			did.Add(1)
		})
	}
	close(begin)
	most := int64(0) // that went before, each time
	for before := int64(0); before < all; before = did.Load() {
		runtime.Gosched() // behind all who are ready
		most = max(most, did.Load()-before)
	}
	crowd.Wait()
	if most > 4*maxRunnableStreams {
		t.Errorf("%d went before another one, want some %d", most, maxRunnableStreams)
	}
}
