package ctld

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"muster/api/pb"
	"muster/ctld/leader/dispatch"
	"muster/ctld/nodeconn"
	"muster/internal/queue"
)

// follow keeps the streams to the leader, whoever it is, until ctx ends.
func (c *Controller) follow(ctx context.Context) error {
	for ctx.Err() == nil {
		leader := c.store.Leader()
		client, ok := c.peers.client(leader)
		if !ok { // nobody leads, or this controller does
			select {
			case <-ctx.Done():
			case <-c.store.LeaderSeen():
			}
			continue
		}
		session, cancel := context.WithCancel(ctx)
		done := make(chan error, 1)
		go func() { done <- c.followLeader(session, client) }()
		var err error
		select {
		case err = <-done:
			cancel()
		case <-c.store.LeaderSeen():
			cancel()
			<-done
			continue
		case <-ctx.Done():
			cancel()
			<-done
			continue
		}
		c.log.Debug("stream to the leader ended", "leader", leader, "err", err)
		c.rest(ctx)
	}
	return nil
}

// rest waits before the leader is tried again, or until there is another one.
func (c *Controller) rest(ctx context.Context) {
	const shortest = 100 * time.Millisecond
	select {
	case <-ctx.Done():
	case <-c.store.LeaderSeen():
	case <-c.clock.After(shortest + rand.N(shortest)):
	}
}

// followLeader relays the nodes' traffic and takes the leader's verdicts, until
// one of the two streams ends.
func (c *Controller) followLeader(ctx context.Context, client pb.ControllerClient) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var streams sync.WaitGroup
	errs := make([]error, 2)
	for i, f := range []func(context.Context, pb.ControllerClient) error{c.relay, c.hearPlans} {
		streams.Go(func() {
			defer cancel()
			errs[i] = f(ctx, client)
		})
	}
	streams.Wait()
	return errors.Join(errs...)
}

// relay carries the traffic of the nodes connected here to the leader.
func (c *Controller) relay(ctx context.Context, client pb.ControllerClient) error {
	ctx, cancel := context.WithCancel(ctx)
	var hearing sync.WaitGroup
	defer hearing.Wait()
	defer cancel()
	stream, err := client.Relay(ctx)
	if err != nil {
		return err
	}
	up := queue.New[*pb.RelayUp]()
	sums := newBeats()
	c.gate.Use(func(hello *pb.Hello, _ dispatch.Outbox) nodeconn.Receiver {
		up.Put(&pb.RelayUp{Node: hello.Name, Message: &pb.FromNode{Hello: hello}})
		return upstream{node: hello.Name, up: up, sums: sums}
	})
	defer c.gate.Use(nil)
	ended := make(chan error, 1)
	hearing.Go(func() { ended <- c.hearLeader(stream.Recv) }) // see Relay
	news := c.ledger.Watch()
	defer c.ledger.Unwatch(news)
	for {
		select {
		case err := <-ended:
			return err
		case <-up.Ready():
			for _, m := range up.Take() {
				if err := stream.Send(m); err != nil {
					return err
				}
			}
		case <-sums.ready:
			if err := stream.Send(&pb.RelayUp{Beats: sums.take()}); err != nil {
				return err
			}
		case <-news:
			if err := stream.Send(&pb.RelayUp{Ledger: c.ledger.Last()}); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// hearLeader hands out what the leader has for the nodes until the stream ends.
func (c *Controller) hearLeader(recv func() (*pb.RelayDown, error)) error {
	for {
		m, err := recv()
		if err != nil {
			return err
		}
		c.gate.Deliver(m)
	}
}

// upstream is the leader's end of a node's connection, seen from a follower.
type upstream struct {
	node string
	up   *queue.Funnel[*pb.RelayUp]
	sums *beats
}

// Receive implements receiver.
func (u upstream) Receive(m *pb.FromNode) {
	if !u.sums.add(u.node, m) {
		u.up.Put(&pb.RelayUp{Node: u.node, Message: m})
	}
}

// Close implements receiver.
func (u upstream) Close() { u.up.Put(&pb.RelayUp{Node: u.node, Gone: true}) }
