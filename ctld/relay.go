package ctld

import (
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api/pb"
	"muster/ctld/leader/dispatch"
	"muster/internal/queue"
)

// Relay implements pb.ControllerServer on the leader: the traffic of all nodes
// that are connected to another controller.
func (s *server) Relay(stream grpc.BidiStreamingServer[pb.RelayUp, pb.RelayDown]) error {
	name, err := onlyController(stream.Context(), "relays")
	if err != nil {
		return err
	}
	if _, member := s.c.memberNamed(name); !member {
		return status.Errorf(codes.PermissionDenied, "controller %s is no member: muster controllers add adds it", name)
	}
	l := s.c.leading.Load()
	if l == nil {
		return status.Error(codes.Unavailable, "this controller does not lead")
	}
	l.records.Joined(name)
	defer l.records.Left(name)
	// Nodes bound what is in it: reports wait for acknowledgements, and a message to a node is made
	// once for each change of the state.
	out := queue.New[*pb.RelayDown]()
	ended := make(chan error, 1)
	// What comes is taken whether or not the follower takes what is sent: if both waited for
	// each other to read first, neither would.
	go func() { ended <- l.hearRelay(name, stream.Recv, out) }() // ends with the stream
	for {
		select {
		case err := <-ended:
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		case <-out.Ready():
			for _, m := range out.Take() {
				if err := stream.Send(m); err != nil {
					return err
				}
			}
		case <-s.stop:
			return status.Error(codes.Unavailable, "the controller stops")
		case <-l.ended:
			return status.Error(codes.Unavailable, "this controller no longer leads")
		}
	}
}

// hearRelay takes what another controller passes on until the stream ends. out gets what
// its nodes are told.
func (l *lead) hearRelay(from string, recv func() (*pb.RelayUp, error), out *queue.Funnel[*pb.RelayDown]) error {
	sessions := map[string]*dispatch.Session{}
	defer func() {
		for _, n := range sessions {
			n.Close()
		}
	}()
	for {
		m, err := recv()
		if err != nil {
			return err
		}
		l.relayed(from, m, sessions, out)
	}
}

// relayed takes one message of a node that is connected to another controller.
func (l *lead) relayed(from string, m *pb.RelayUp, sessions map[string]*dispatch.Session, out *queue.Funnel[*pb.RelayDown]) {
	for _, b := range m.Beats {
		if s := sessions[b.Node]; s != nil {
			s.Receive(&pb.FromNode{Heartbeat: b.Heartbeat})
		}
	}
	if m.Node == "" && len(m.Beats) == 0 {
		l.records.Report(from, m.Ledger)
		return
	}
	s := sessions[m.Node]
	switch {
	case m.Gone:
		if s != nil {
			s.Close()
			delete(sessions, m.Node)
		}
	case m.Message == nil:
	case m.Message.Hello != nil:
		if s != nil {
			s.Close()
		}
		if m.Message.Hello.Name == m.Node {
			sessions[m.Node] = l.dispatcher.Attach(m.Message.Hello, relayed{node: m.Node, out: out})
		}
	case s != nil:
		s.Receive(m.Message)
	}
}

// relayed is the Outbox of a node behind another controller.
type relayed struct {
	node string
	out  *queue.Funnel[*pb.RelayDown]
}

// Send implements dispatch.Outbox.
func (r relayed) Send(m *pb.ToNode) { r.out.Put(&pb.RelayDown{Node: r.node, Message: m}) }

// Close implements dispatch.Outbox: a message without content ends the stream.
func (r relayed) Close(error) { r.out.Put(&pb.RelayDown{Node: r.node}) }
