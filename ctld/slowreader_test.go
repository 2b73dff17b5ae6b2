package ctld

import (
	"context"
	"errors"
	"sync"
	"testing"

	"muster/api"
	"muster/ctld/service"
)

// startBlockedReads starts every read handler with a client that never accepts data. It returns
// the methods that are blocked in the middle of their response, and a function that unblocks them.
func startBlockedReads(t *testing.T, c *Controller) (names map[string]bool, release func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context()) // a watch ends only with its context
	unblock := make(chan struct{})
	reached := make(chan string) // receives "" from a handler that sends nothing
	var readers sync.WaitGroup
	readings := 0
	for _, m := range c.methods {
		if m.LeaderOnly {
			continue
		}
		readings++
		readers.Go(func() {
			sent := false
			r := &service.Request{Call: api.Call{Method: m.Name}, Caller: alice, Send: func([]byte) error {
				if !sent {
					sent = true
					reached <- m.Name
				}
				<-unblock
				return nil
			}}
			err := m.Handle(ctx, c, r)
			if refusal := (*api.Error)(nil); err != nil && !errors.As(err, &refusal) && !errors.Is(err, context.Canceled) {
				t.Errorf("%s: %v", m.Name, err)
			}
			if !sent {
				reached <- ""
			}
		})
	}
	names = map[string]bool{}
	for range readings {
		names[<-reached] = true
	}
	return names, sync.OnceFunc(func() {
		close(unblock)
		cancel()
		readers.Wait()
	})
}

// Slow readers do not delay writes, scheduling, job starts or the ledger.
func TestController_SlowReadersBlockNothing(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	n1 := tc.connectNode("n1", "c1")
	n1.ackConfig(tc)
	first, _ := tc.submit(1, "c1")
	tc.waitFor("the first job runs", func() bool { return n1.hasReceived(isLaunchOf(first)) })
	n1.finish(tc, first, 0)

	names, release := startBlockedReads(t, leader.Controller)
	defer release()
	for _, want := range []string{api.MethodJobs.Name, api.MethodNodes.Name, api.MethodPartitions.Name, api.MethodAccounting.Name} {
		if !names[want] {
			t.Errorf("%s is not blocked in its response; blocked methods: %v", want, names)
		}
	}
	second, _ := tc.submit(2, "c1")
	tc.waitFor("the second job runs", func() bool { return n1.hasReceived(isLaunchOf(second)) })
	n1.finish(tc, second, 0)
	tc.waitFor("the ledger has both jobs", func() bool { return leader.ledger.Last() >= 2 })
}
