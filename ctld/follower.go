package ctld

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"muster/api/pb"
	"muster/ctld/read/diagnoses"
	"muster/internal/clock"
	"muster/internal/retry"
	"muster/job"
)

const (
	// maxStaleness is how long a follower that has lost contact with the leader keeps
	// serving local reads, and keeps its nodes and waits. The responses carry their age.
	maxStaleness = 10 * time.Second
	// reconnectDelay is the minimum wait before redialing the same leader. Jitter
	// adds up to as much again.
	reconnectDelay = 100 * time.Millisecond
	// readIndexTimeout bounds one Index RPC to the leader.
	readIndexTimeout = 3 * time.Second
	// applyTimeout bounds the wait for the local state to reach an index.
	applyTimeout = 5 * time.Second
)

// runFollower keeps streams open to the current leader, whenever that is another
// controller, until ctx is canceled.
func (c *Controller) runFollower(ctx context.Context) {
	for ctx.Err() == nil {
		leaderName := c.store.Leader()
		if leaderName == c.cfg.Name {
			select {
			case <-ctx.Done():
			case <-c.store.LeaderChanged():
			}
			continue
		}
		client, ok := c.peers.Client(leaderName)
		if !ok { // there is no leader, or it is not in the local cluster file and the members have yet to arrive
			c.waitToReconnect(ctx)
			continue
		}
		sessionCtx, cancel := context.WithCancel(ctx)
		done := make(chan error, 1)
		go func() { done <- c.followLeader(sessionCtx, client) }()
		select {
		case err := <-done:
			cancel()
			c.log.Debug("stream to the leader ended", "leader", leaderName, "err", err)
			c.waitToReconnect(ctx)
		case <-c.store.LeaderChanged():
			cancel()
			<-done
		case <-ctx.Done():
			cancel()
			<-done
		}
	}
}

// releaseNodes sends the nodes to other controllers while this one is stalled or has lost the leader, until ctx is canceled.
// The others may still have a leader: this controller may be cut off, or have been removed. If none has, the nodes return,
// and stay for maxStaleness.
func (c *Controller) releaseNodes(ctx context.Context) {
	keepUntil := c.clock.Now().Add(maxStaleness)
	for range clock.Every(ctx, statusInterval) {
		now := c.clock.Now()
		switch {
		case c.store.Leader() == c.cfg.Name:
			keepUntil = now.Add(maxStaleness)
		case c.refusal.Load() != nil, !c.isCaughtUp() && now.After(keepUntil):
			c.nodes.Disconnect()
			keepUntil = now.Add(maxStaleness)
		}
	}
}

// waitToReconnect returns after a jittered delay, or as soon as the leader changes.
func (c *Controller) waitToReconnect(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-c.store.LeaderChanged():
	case <-c.clock.After(retry.Jitter(reconnectDelay)):
	}
}

// followLeader runs the Relay and Plans streams to the leader until either ends.
func (c *Controller) followLeader(ctx context.Context, client pb.ControllerClient) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	var relayErr, plansErr error
	wg.Go(func() {
		defer cancel()
		ledgerChanged := c.ledger.Watch()
		defer c.ledger.Unwatch(ledgerChanged)
		relayErr = c.nodes.RunRelay(ctx, client, ledgerChanged, c.ledger.Last)
	})
	wg.Go(func() {
		defer cancel()
		plansErr = c.guard.Run("plan stream", func() error { return c.receivePlans(ctx, client) })
	})
	wg.Wait()
	return errors.Join(relayErr, plansErr)
}

// receivePlans mirrors the leader's diagnoses, and uses its progress messages to
// track how stale the local state is.
func (c *Controller) receivePlans(ctx context.Context, client pb.ControllerClient) error {
	stream, err := client.Plans(ctx, &pb.PlansRequest{})
	if err != nil {
		return err
	}
	receiver := diagnoses.NewReceiver(&c.diagnoses)
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		receivedAt := c.clock.Now()
		if err := receiver.Apply(m); err != nil {
			return err
		}
		if m.Index == 0 {
			continue
		}
		if _, err := c.store.WaitIndex(ctx, m.Index); err != nil {
			return err
		}
		c.store.ObserveLeaderTime(job.Time(m.NowMs))
		c.lastSync.set(receivedAt)
	}
}

// syncTime is a time.Time that is safe for concurrent use.
type syncTime struct {
	mu sync.Mutex
	t  time.Time
}

func (s *syncTime) set(t time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.t = t
}

func (s *syncTime) get() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.t
}

// stalenessMS returns the maximum age of the local state in milliseconds. It is 0
// on the leader.
func (c *Controller) stalenessMS() uint64 {
	if c.isLeader() {
		return 0
	}
	return uint64(max(c.clock.Now().Sub(c.lastSync.get()), 0) / time.Millisecond)
}

// isCaughtUp reports whether this follower had every committed write at some point
// within maxStaleness.
func (c *Controller) isCaughtUp() bool {
	t := c.lastSync.get()
	return !t.IsZero() && c.clock.Now().Sub(t) < maxStaleness
}

// catchUp blocks until this controller's state includes every write acknowledged before the call. A leader
// confirms that it still leads. Concurrent callers share one RPC, so linearizable reads on followers cost
// the leader almost nothing.
func (c *Controller) catchUp(ctx context.Context) error {
	if c.isLeader() {
		if err := c.store.Verify(ctx); err != nil {
			return unavailable(err)
		}
		return nil
	}
	start := c.clock.Now()
	index, err := c.readIndex.Do(ctx, c.fetchReadIndex)
	if err != nil {
		return unavailable(err)
	}
	if err := c.waitApplied(ctx, index); err != nil {
		return err
	}
	if !c.isCaughtUp() { // a wait that follows must not end because the leader's stream has yet to begin
		c.lastSync.set(start)
	}
	return nil
}

func (c *Controller) fetchReadIndex() (uint64, error) {
	leaderName := c.store.Leader()
	client, ok := c.peers.Client(leaderName)
	if !ok {
		return 0, errors.New(noLeaderText)
	}
	ctx, cancel := context.WithTimeout(context.Background(), readIndexTimeout)
	defer cancel()
	reply, err := client.Index(ctx, &pb.IndexRequest{})
	if err != nil {
		return 0, fmt.Errorf("get read index from leader %s: %w", leaderName, err)
	}
	return reply.Index, nil
}

// waitApplied blocks until the local state includes index, for at most applyTimeout.
func (c *Controller) waitApplied(ctx context.Context, index uint64) error {
	if c.store.Snapshot().Index() >= index {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if _, err := c.store.WaitIndex(ctx, index); err != nil {
		return unavailable(err)
	}
	return nil
}
