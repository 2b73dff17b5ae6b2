package steps

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"muster/api/pb"
	"muster/api/rpc"
)

// fanoutStream wraps the stream of a large step, on which the agent talks to this node and,
// through it, to further nodes. To the local step it looks like an ordinary stream.
type fanoutStream struct {
	pb.Node_StepServer
	local chan *pb.StepStreamRequest // messages for this node; closed when the agent's stream ends

	sendMu   sync.Mutex // serializes sends to the agent
	mu       sync.Mutex // guards children
	children []pb.Node_StepClient
}

// Send implements pb.Node_StepServer.
func (f *fanoutStream) Send(m *pb.StepStreamReply) error {
	f.sendMu.Lock()
	defer f.sendMu.Unlock()
	return f.Node_StepServer.Send(m)
}

// Recv implements pb.Node_StepServer.
func (f *fanoutStream) Recv() (*pb.StepStreamRequest, error) {
	if m := <-f.local; m != nil {
		return m, nil
	}
	return nil, io.EOF
}

// serveFanout serves a stream that also carries the traffic of further nodes. They all belong to
// the same step, so broadcasting to them reveals nothing to another user.
func (s *server) serveFanout(stream pb.Node_StepServer, first *pb.StepStreamRequest, st *step) error {
	f := &fanoutStream{Node_StepServer: stream, local: make(chan *pb.StepStreamRequest)}
	if err := f.Send(&pb.StepStreamReply{Forwarding: true}); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	var relays, linked sync.WaitGroup
	for _, subtree := range pb.Branches(first.Descendants, int(first.Fanout)) {
		linked.Add(1)
		relays.Go(func() {
			reason := st.runner.cfg.Panics.Run("step relay", func() error {
				return errors.New(f.relaySubtree(ctx, st, first, subtree, sync.OnceFunc(linked.Done)))
			}, "job", st.grant.Job).Error()
			for _, node := range subtree { // the agent ignores this for nodes that are done
				f.Send(&pb.StepStreamReply{Node: node + 1, LostReason: reason})
			}
		})
	}
	localDone := make(chan struct{})
	go st.runner.cfg.Panics.Run("step relay", func() error {
		linked.Wait() // messages forwarded before the links are up would be lost
		f.broadcast(localDone)
		return nil
	}, "job", st.grant.Job)
	err := s.serve(f, st)
	close(localDone)
	relays.Wait()
	return err
}

// broadcast forwards the agent's messages to the child nodes and, until localDone is closed, to
// the local step.
func (f *fanoutStream) broadcast(localDone <-chan struct{}) {
	defer close(f.local)
	for {
		m, err := f.Node_StepServer.Recv()
		if err != nil {
			return
		}
		f.mu.Lock()
		for _, l := range f.children {
			l.Send(m) // relaySubtree notices a broken link
		}
		f.mu.Unlock()
		select {
		case f.local <- m:
		case <-localDone:
		}
	}
}

// relaySubtree connects to the first node of subtree, which relays to the others, and forwards
// their messages to the agent until the stream ends. It returns the reason for the end.
func (f *fanoutStream) relaySubtree(ctx context.Context, st *step, first *pb.StepStreamRequest, subtree []uint32, linked func()) string {
	defer linked()
	if int(subtree[0]) >= len(st.grant.Nodes) {
		return fmt.Sprintf("the step has no node %d", subtree[0])
	}
	cfg := &st.runner.cfg
	if cfg.DialNode == nil {
		return "node " + cfg.Node + " cannot relay steps to other nodes"
	}
	to := &st.grant.Nodes[subtree[0]]
	conn, release, err := cfg.DialNode(to.Name, to.Route())
	if err != nil {
		return err.Error()
	}
	defer release()
	link, err := pb.NewNodeClient(conn).Step(rpc.AnnounceUpload(ctx, st.grant.UID, len(first.Start)))
	if err == nil {
		err = link.Send(&pb.StepStreamRequest{Start: first.Start, Node: subtree[0], Descendants: subtree[1:], Fanout: first.Fanout, ClientAddress: st.peer})
	}
	if err != nil {
		return err.Error()
	}
	f.mu.Lock()
	f.children = append(f.children, link)
	f.mu.Unlock()
	linked()
	for {
		m, err := link.Recv()
		if err != nil {
			return err.Error()
		}
		if m.Node == 0 {
			m.Node = subtree[0] + 1
		}
		if err := f.Send(m); err != nil {
			return err.Error()
		}
	}
}
