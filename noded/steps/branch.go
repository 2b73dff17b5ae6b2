package steps

import (
	"context"
	"fmt"
	"io"
	"sync"

	"muster/api/pb"
)

// branch is the stream of a large step by which its agent speaks with this node and with others
// through it. To this node it is a stream as any other.
type branch struct {
	pb.Node_StepServer
	own chan *pb.StepUp // for this node; closed when no more comes

	sending sync.Mutex // of what goes to the agent
	mu      sync.Mutex // of links
	links   []pb.Node_StepClient
}

// Send implements pb.Node_StepServer.
func (b *branch) Send(m *pb.StepDown) error {
	b.sending.Lock()
	defer b.sending.Unlock()
	return b.Node_StepServer.Send(m)
}

// Recv implements pb.Node_StepServer.
func (b *branch) Recv() (*pb.StepUp, error) {
	if m := <-b.own; m != nil {
		return m, nil
	}
	return nil, io.EOF
}

// spread serves a stream by which further nodes are reached. All of them are nodes of the same
// step, so they hear nothing that is not their user's.
func (s *server) spread(stream pb.Node_StepServer, first *pb.StepUp, st *step) error {
	b := &branch{Node_StepServer: stream, own: make(chan *pb.StepUp)}
	if err := b.Send(&pb.StepDown{Spread: true}); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	var below, linked sync.WaitGroup
	for _, part := range pb.Branches(first.Below, int(first.Width)) {
		linked.Add(1)
		below.Go(func() {
			why := b.reach(ctx, st, first, part, sync.OnceFunc(linked.Done))
			for _, node := range part { // those that are done are left out by the agent
				b.Send(&pb.StepDown{Node: node + 1, Lost: why})
			}
		})
	}
	over := make(chan struct{})
	go func() {
		linked.Wait() // what comes before would be lost
		b.pump(over)
	}()
	err := s.serve(b, st)
	close(over)
	below.Wait()
	return err
}

// pump passes on what the agent sends. After over this node wants none of it.
func (b *branch) pump(over <-chan struct{}) {
	defer close(b.own)
	for {
		m, err := b.Node_StepServer.Recv()
		if err != nil {
			return
		}
		b.mu.Lock()
		for _, l := range b.links {
			l.Send(m) // who reads sees that it is lost
		}
		b.mu.Unlock()
		select {
		case b.own <- m:
		case <-over:
		}
	}
}

// reach connects to the first node of a part, and through it to the others, and passes on what
// they say until nothing more comes. It returns why.
func (b *branch) reach(ctx context.Context, st *step, first *pb.StepUp, part []uint32, linked func()) string {
	defer linked()
	if int(part[0]) >= len(st.grant.Nodes) {
		return fmt.Sprintf("the step has no node %d", part[0])
	}
	cfg := &st.runner.cfg
	if cfg.Reach == nil {
		return "node " + cfg.Node + " reaches no others"
	}
	to := &st.grant.Nodes[part[0]]
	conn, release, err := cfg.Reach(to.Name, to.Route())
	if err != nil {
		return err.Error()
	}
	defer release()
	link, err := pb.NewNodeClient(conn).Step(ctx)
	if err == nil {
		err = link.Send(&pb.StepUp{Start: first.Start, Node: part[0], Below: part[1:], Width: first.Width, From: st.peer})
	}
	if err != nil {
		return err.Error()
	}
	b.mu.Lock()
	b.links = append(b.links, link)
	b.mu.Unlock()
	linked()
	for {
		m, err := link.Recv()
		if err != nil {
			return err.Error()
		}
		if m.Node == 0 {
			m.Node = part[0] + 1
		}
		if err := b.Send(m); err != nil {
			return err.Error()
		}
	}
}
