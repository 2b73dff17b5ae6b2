package nodeconn

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/panics"
)

// Size limits for messages from a node. A controller buffers hellos and reports
// for the next leader, and relays all messages on a stream that other nodes share.
const (
	MaxMessageBytes = api.MaxFrame
	MaxHelloBytes   = 2 << 20
	MaxReportBytes  = 16 << 10
)

// Revocations is a growing list of revoked certificates.
type Revocations interface {
	// Since returns the entries starting at the given position, the next position, and a channel
	// that is closed when more are added. The first position is 0.
	Since(position int) (revoked []*pb.Revocation, next int, changed <-chan struct{})
}

// Server serves the Sync streams of nodes.
type Server struct {
	registry    *Registry
	revocations Revocations
	log         *slog.Logger
	guard       *panics.Guard
	fanout      fanoutLimiter
}

// NewServer returns a server that adds nodes to registry and keeps them informed
// of revocations.
func NewServer(registry *Registry, revocations Revocations, log *slog.Logger, guard *panics.Guard) *Server {
	return &Server{registry: registry, revocations: revocations, log: log, guard: guard, fanout: newFanoutLimiter()}
}

// Serve authenticates a node and runs its stream until the stream ends. If stop is
// canceled first, Serve returns its cause.
func (s *Server) Serve(stop context.Context, stream grpc.BidiStreamingServer[pb.FromNode, pb.ToNode]) error {
	peer, ok := rpc.PeerFromContext(stream.Context())
	if !ok || peer.Role != identity.Compute {
		return status.Error(codes.PermissionDenied, "only compute nodes may open a node stream")
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	hello := first.Hello
	if hello == nil {
		return status.Error(codes.InvalidArgument, "a node stream must begin with a hello")
	}
	if err := checkSize(first); err != nil {
		return err
	}
	if hello.Name != peer.Name {
		return status.Errorf(codes.PermissionDenied, "the certificate belongs to node %q, not %q", peer.Name, hello.Name)
	}
	hello.Source = sourceOf(stream.Context())
	hello.Replayed = false
	s.log.Info("node connected", "node", hello.Name, "from", hello.Source, "boot", hello.BootId, "running", len(hello.Running))
	c := s.registry.register(hello)
	defer s.log.Info("node disconnected", "node", hello.Name)
	defer c.unregister()

	recvErr := make(chan error, 1)
	go func() { // exits when the stream ends
		recvErr <- s.guard.Run("node stream", func() error { return s.receiveLoop(c, stream.Recv) }, "node", hello.Name)
	}()
	return s.sendLoop(stop, c.mailbox, recvErr, stream.Send)
}

// sourceOf returns the address of a stream's peer, without the port.
func sourceOf(ctx context.Context) string {
	p, ok := grpcpeer.FromContext(ctx)
	if !ok {
		return "an unknown address"
	}
	if host, _, err := net.SplitHostPort(p.Addr.String()); err == nil {
		return host
	}
	return p.Addr.String()
}

// checkSize returns a gRPC error if m, or its hello or report, is too large.
func checkSize(m *pb.FromNode) error {
	for _, part := range []struct {
		name  string
		msg   proto.Message
		limit int
	}{
		{"message", m, MaxMessageBytes},
		{"hello", m.Hello, MaxHelloBytes},
		{"report", m.Report, MaxReportBytes},
	} {
		if n := proto.Size(part.msg); n > part.limit {
			return status.Errorf(codes.InvalidArgument, "%s of %d bytes exceeds the limit of %d", part.name, n, part.limit)
		}
	}
	return nil
}

// receiveLoop passes the node's messages to c until the stream ends or a message
// is too large.
func (s *Server) receiveLoop(c *conn, recv func() (*pb.FromNode, error)) error {
	for {
		m, err := recv()
		if err != nil {
			return err
		}
		if err := checkSize(m); err != nil {
			return err
		}
		s.fanout.wait()
		c.receive(m)
	}
}

// sendLoop sends the mailbox's messages and new revocations to the node.
// Revocations wait for the leader's first message, because a node relies on
// receiving nothing to decide that it should try another controller.
func (s *Server) sendLoop(stop context.Context, mailbox *Mailbox, recvErr <-chan error, send func(*pb.ToNode) error) error {
	heardLeader := false
	revocationsSent := 0
	for {
		var moreRevoked <-chan struct{}
		if heardLeader {
			var revoked []*pb.Revocation
			revoked, revocationsSent, moreRevoked = s.revocations.Since(revocationsSent)
			if len(revoked) > 0 {
				if err := send(&pb.ToNode{Revoked: revoked}); err != nil {
					return err
				}
			}
		}
		select {
		case <-moreRevoked:
			continue
		case <-mailbox.Ready():
		case err := <-recvErr:
			return ignoreEOF(err)
		case <-stop.Done():
			return context.Cause(stop)
		}
		s.fanout.wait()
		messages, closeErr := mailbox.Take()
		for _, m := range messages {
			if err := send(m); err != nil {
				return err
			}
			heardLeader = true
		}
		if closeErr != nil {
			return status.Error(codes.Aborted, closeErr.Error())
		}
	}
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
