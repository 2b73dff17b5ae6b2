package rpc

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/api/identity"
)

func TestReadsOfANodeGetAShareOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls, work = 1000, time.Millisecond
		ctx := context.WithValue(t.Context(), refusal{}, newBurden(identity.Peer{Role: identity.Compute}, nil))
		begun := time.Now()
		var all sync.WaitGroup
		for range calls {
			all.Go(func() {
				turn := ReadTurn(ctx)
				if turn.Begin(ctx) == nil {
					time.Sleep(work) // of the test's own clock
					turn.End()
				}
			})
		}
		all.Wait()
		if share := 100 * calls * work / time.Since(begun); share != 25 {
			t.Errorf("they had %d %% of a processor, want 25", share)
		}
	})
}
