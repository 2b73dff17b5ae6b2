package ctld

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/ctld/leader/dispatch"
)

// Bounds of what a node says, in bytes. A controller keeps its hello and its reports for the
// next leader, and passes all of it on in longer messages, on a stream that the other nodes use, too.
const (
	maxSaid   = api.MaxFrame
	maxHello  = 2 << 20
	maxReport = 16 << 10
)

// tooLong is why a node's message is refused, nil if it is not.
func tooLong(m *pb.FromNode) error {
	for _, part := range []struct {
		what string
		m    proto.Message
		most int
	}{{"message", m, maxSaid}, {"hello", m.Hello, maxHello}, {"report", m.Report, maxReport}} {
		if n := proto.Size(part.m); n > part.most {
			return status.Errorf(codes.InvalidArgument, "a %s of %d bytes: want at most %d", part.what, n, part.most)
		}
	}
	return nil
}

// Sync implements pb.ControllerServer: the stream of one node.
func (s *server) Sync(stream grpc.BidiStreamingServer[pb.FromNode, pb.ToNode]) error {
	peer, ok := rpc.PeerFrom(stream.Context())
	if !ok || peer.Role != identity.Compute {
		return status.Error(codes.PermissionDenied, "only a compute node has a node's stream")
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	hello := first.Hello
	if hello == nil {
		return status.Error(codes.InvalidArgument, "a node's stream begins with hello")
	}
	if err := tooLong(first); err != nil {
		return err
	}
	if hello.Name != peer.Name {
		return status.Errorf(codes.PermissionDenied, "the certificate is that of node %q, not of %q", peer.Name, hello.Name)
	}
	s.c.log.Info("node connected", "node", hello.Name, "boot", hello.BootId, "running", len(hello.Running))
	l := s.c.gate.Open(hello)
	defer s.c.log.Info("node disconnected", "node", hello.Name)
	defer l.Shut()
	received := make(chan error, 1)
	go func() { // ends with the stream
		for {
			m, err := stream.Recv()
			if err == nil {
				err = tooLong(m)
			}
			if err != nil {
				received <- err
				return
			}
			s.busy.wait()
			l.Receive(m)
		}
	}()
	return s.drain(l.Box, received, stream.Send)
}

// drain sends what comes into a mailbox until the stream or the server ends. Revocations
// follow the leader's first word: a node goes to another controller if that does not come.
func (s *server) drain(box *dispatch.Mailbox, received <-chan error, send func(*pb.ToNode) error) error {
	welcome, had := false, 0
	for {
		var grown <-chan struct{}
		if welcome {
			var revoked []*pb.Revocation
			revoked, grown = s.c.revoked.from(had)
			had += len(revoked)
			if len(revoked) > 0 {
				if err := send(&pb.ToNode{Revoked: revoked}); err != nil {
					return err
				}
			}
		}
		select {
		case <-grown:
			continue
		case <-box.Ready():
		case err := <-received:
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		case <-s.stop:
			return status.Error(codes.Unavailable, "the controller stops")
		}
		s.busy.wait()
		list, closed := box.Take()
		for _, m := range list {
			if err := send(m); err != nil {
				return err
			}
			welcome = true
		}
		if closed != nil {
			return status.Error(codes.Aborted, closed.Error())
		}
	}
}

// Blob implements pb.ControllerServer. A hash is 128 bits that only those know
// who have the content or a launch that names it.
func (s *server) Blob(r *pb.BlobRequest, stream grpc.ServerStreamingServer[pb.BlobChunk]) error {
	const chunk = 256 << 10
	h, ok := hashOf(r.Hash)
	if !ok {
		return status.Errorf(codes.InvalidArgument, "a hash has 16 bytes, not %d", len(r.Hash))
	}
	data, err := s.blob(stream.Context(), h)
	if err != nil {
		return status.Error(codes.NotFound, err.Error())
	}
	for len(data) > 0 {
		n := min(len(data), chunk)
		if err := stream.Send(&pb.BlobChunk{Data: data[:n]}); err != nil {
			return err
		}
		data = data[n:]
	}
	return nil
}

// blob asks other controllers on behalf of a node, but not for one of them:
// else two that lack a blob would ask each other for ever.
func (s *server) blob(ctx context.Context, h hash) ([]byte, error) {
	if peer, ok := rpc.PeerFrom(ctx); ok && peer.Role == identity.Controller {
		return s.c.store.LocalBlob(h)
	}
	return s.c.store.Blob(ctx, h)
}
