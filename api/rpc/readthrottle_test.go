package rpc

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/api/identity"
)

func TestReadPermit_LimitsCPUShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls, work = 1000, time.Millisecond
		ctx := context.WithValue(t.Context(), quotaKey{}, newHostQuota(identity.Peer{Role: identity.Compute}, nil))
		start := time.Now()
		var all sync.WaitGroup
		for range calls {
			all.Go(func() {
				permit := NewReadPermit(ctx)
				if permit.Acquire(ctx) == nil {
					time.Sleep(work) // on synctest's fake clock
					permit.Release()
				}
			})
		}
		all.Wait()
		if share := 100 * calls * work / time.Since(start); share != 25 {
			t.Errorf("reads used %d %% of a CPU, want 25", share)
		}
	})
}
