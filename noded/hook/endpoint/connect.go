package endpoint

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/budget"
	"muster/noded/hook"
)

const (
	// socketBufferBytes replaces the kernel's tuning, which lets each socket of a stalled stream grow to megabytes.
	socketBufferBytes = 128 << 10
	// connectionCost is the memory of a connection: a buffer and the flow control window of its stream.
	connectionCost = 160 << 10
	// connectionBudget lets the jobs of one user keep 2,048 connections open. It equals a host's quota of streams, so
	// what the users leave is there for the steps of a gateway's host.
	connectionBudget = 4096 * connectionCost
)

// Handler returns the service through which gateways connect to the node's jobs.
func (p *Provider) Handler() pb.EndpointsServer { return &handler{provider: p} }

type handler struct {
	pb.UnimplementedEndpointsServer
	provider *Provider
}

// Connect implements pb.EndpointsServer.
func (h *handler) Connect(stream pb.Endpoints_ConnectServer) error {
	if peer, _ := rpc.PeerFromContext(stream.Context()); peer.Role != identity.Controller && peer.Role != identity.Login {
		return status.Errorf(codes.PermissionDenied, "%s may not run a gateway", peer)
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	s, memory, err := h.provider.admit(first)
	if err != nil {
		return err
	}
	defer memory.Close()
	ctx, cancel := context.WithTimeout(stream.Context(), probeTimeout)
	conn, err := s.dialer.Dial(ctx)
	cancel()
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	defer conn.Close()
	if err := errors.Join(conn.SetReadBuffer(socketBufferBytes), conn.SetWriteBuffer(socketBufferBytes)); err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	defer context.AfterFunc(stream.Context(), func() { conn.Close() })()
	if err := stream.Send(&pb.ConnectReply{}); err != nil {
		return err
	}
	go copyToJob(conn, stream) // it ends with the stream, when this method returns
	return copyFromJob(stream, conn)
}

// admit charges a connection to the owner of the attempt that a first request names. The caller must close the lease.
func (p *Provider) admit(first *pb.ConnectRequest) (*server, *budget.Lease, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := hook.KeyOf(first.Attempt)
	s := p.servers[key]
	if s == nil || subtle.ConstantTimeCompare([]byte(first.Secret), []byte(s.attempt.Launch.Endpoint.Secret)) != 1 {
		return nil, nil, status.Errorf(codes.NotFound, "job %d does not serve on this node", key.Job)
	}
	memory := p.memory.Open(fmt.Sprintf("user %d", s.attempt.Launch.Uid))
	if memory.Charge(connectionCost) != nil {
		return nil, nil, status.Errorf(codes.ResourceExhausted, "the owner of job %d has too many open connections on this node", key.Job)
	}
	return s, memory, nil
}

// copyToJob stops at the first error. A job that has stopped reading may still have a response to send.
func copyToJob(conn net.Conn, stream pb.Endpoints_ConnectServer) {
	for {
		request, err := stream.Recv()
		if err != nil {
			conn.Close()
			return
		}
		if _, err := conn.Write(request.Data); err != nil {
			return
		}
	}
}

func copyFromJob(stream pb.Endpoints_ConnectServer, conn net.Conn) error {
	buffer := make([]byte, rpc.MaxEndpointChunk)
	for {
		n, err := conn.Read(buffer)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return status.Error(codes.Aborted, err.Error())
		}
		if err := stream.Send(&pb.ConnectReply{Data: buffer[:n]}); err != nil {
			return err
		}
	}
}
