package nodeconn

import (
	"context"
	"sync"

	"muster/api/pb"
	"muster/internal/queue"
)

// RunRelay connects the registry's nodes to a remote leader until the relay stream
// fails or ctx is canceled. Whenever ledgerChanged is signaled, it also reports the
// result of ledgerLast to the leader.
func (r *Registry) RunRelay(ctx context.Context, leader pb.ControllerClient, ledgerChanged <-chan struct{}, ledgerLast func() uint64) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	stream, err := leader.Relay(ctx)
	if err != nil {
		return err
	}
	out := queue.New[*pb.RelayRequest]()
	heartbeats := newHeartbeatBatcher()
	detachNodes := r.AddLeader(func(hello *pb.Hello, _ Outbox) Receiver {
		receiver := relayReceiver{id: streamOf(hello), out: out, heartbeats: heartbeats}
		receiver.Receive(&pb.FromNode{Hello: hello})
		return receiver
	})
	defer detachNodes()

	// Receive concurrently to avoid the deadlock described in ServeRelay.
	recvErr := make(chan error, 1)
	wg.Go(func() { recvErr <- r.deliverLoop(stream.Recv) })
	for {
		select {
		case err := <-recvErr:
			return err
		case <-out.Ready():
			for _, m := range out.Drain() {
				if err := stream.Send(m); err != nil {
					return err
				}
			}
		case <-heartbeats.ready:
			if err := stream.Send(&pb.RelayRequest{Heartbeats: heartbeats.take()}); err != nil {
				return err
			}
		case <-ledgerChanged:
			if err := stream.Send(&pb.RelayRequest{LedgerLast: ledgerLast()}); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// deliverLoop delivers the leader's messages to their nodes until the stream ends.
func (r *Registry) deliverLoop(recv func() (*pb.RelayReply, error)) error {
	for {
		m, err := recv()
		if err != nil {
			return err
		}
		r.deliver(m)
	}
}

// relayReceiver is the Receiver on a follower. It forwards one node's messages to
// the leader.
type relayReceiver struct {
	id         streamID
	out        *queue.Queue[*pb.RelayRequest]
	heartbeats *heartbeatBatcher
}

// Receive implements Receiver.
func (r relayReceiver) Receive(m *pb.FromNode) {
	if !r.heartbeats.add(r.id, m) {
		r.out.Put(&pb.RelayRequest{Node: r.id.node, Machine: r.id.machine, Message: m})
	}
}

// Close implements Receiver.
func (r relayReceiver) Close() {
	r.out.Put(&pb.RelayRequest{Node: r.id.node, Machine: r.id.machine, Disconnected: true})
}
