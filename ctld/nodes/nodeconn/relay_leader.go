package nodeconn

import (
	"context"

	"google.golang.org/grpc"

	"muster/api/pb"
	"muster/internal/panics"
	"muster/internal/queue"
)

// ServeRelay runs the leader's end of a follower's relay stream until the stream
// ends. It connects the follower's nodes with attach, and calls onLedger with the
// number of the last record in the follower's ledger. If stop is canceled first,
// ServeRelay returns its cause.
func ServeRelay(stop context.Context, stream grpc.BidiStreamingServer[pb.RelayRequest, pb.RelayReply], guard *panics.Guard, attach AttachFunc, onLedger func(last uint64)) error {
	r := &leaderRelay{attach: attach, onLedger: onLedger, nodes: map[streamID]Receiver{}, out: queue.New[*pb.RelayReply]()}
	// Keep receiving even while a send is blocked. If both ends waited for the other
	// to read first, they would deadlock.
	recvErr := make(chan error, 1)
	go func() { // exits when the stream ends
		recvErr <- guard.Run("relay stream", func() error { return r.receiveLoop(stream.Recv) })
	}()
	for {
		select {
		case err := <-recvErr:
			return ignoreEOF(err)
		case <-r.out.Ready():
			for _, m := range r.out.Drain() {
				if err := stream.Send(m); err != nil {
					return err
				}
			}
		case <-stop.Done():
			return context.Cause(stop)
		}
	}
}

// leaderRelay is the leader's state for one relay stream.
type leaderRelay struct {
	attach   AttachFunc
	onLedger func(last uint64)
	nodes    map[streamID]Receiver // used only by receiveLoop

	// out needs no limit of its own: reports wait for their acknowledgments, and each
	// state change produces one message per node.
	out *queue.Queue[*pb.RelayReply]
}

// receiveLoop handles the follower's messages until the stream ends, and then
// detaches its nodes.
func (r *leaderRelay) receiveLoop(recv func() (*pb.RelayRequest, error)) error {
	defer func() {
		for _, node := range r.nodes {
			node.Close()
		}
	}()
	for {
		m, err := recv()
		if err != nil {
			return err
		}
		r.handle(m)
	}
}

func (r *leaderRelay) handle(m *pb.RelayRequest) {
	for _, b := range m.Heartbeats {
		if node := r.nodes[streamID{b.Node, b.Machine}]; node != nil {
			node.Receive(&pb.FromNode{Heartbeat: b.Heartbeat})
		}
	}
	if m.Node == "" && len(m.Heartbeats) == 0 {
		r.onLedger(m.LedgerLast)
		return
	}
	id := streamID{m.Node, m.Machine}
	node := r.nodes[id]
	switch {
	case m.Disconnected:
		if node != nil {
			node.Close()
			delete(r.nodes, id)
		}
	case m.Message == nil:
	case m.Message.Hello != nil:
		if node != nil {
			node.Close()
		}
		if m.Message.Hello.Name == m.Node {
			r.nodes[id] = r.attach(m.Message.Hello, relayOutbox{id: id, out: r.out})
		}
	case node != nil:
		node.Receive(m.Message)
	}
}

// relayOutbox is the Outbox of a node that is connected to a follower.
type relayOutbox struct {
	id  streamID
	out *queue.Queue[*pb.RelayReply]
}

// Send implements Outbox.
func (o relayOutbox) Send(m *pb.ToNode) {
	o.out.Put(&pb.RelayReply{Node: o.id.node, Machine: o.id.machine, Message: m})
}

// Close implements Outbox. A reply without a message makes the follower close the
// node's stream.
func (o relayOutbox) Close(error) { o.Send(nil) }
