package rpc

import (
	"context"
	"fmt"
	"log/slog"

	"google.golang.org/grpc"

	"muster/api/identity"
)

// ListenNode opens a compute node's port at addr (host:port; port 0 picks a free one). The agent
// of any cluster host may connect. What it may do depends on the step grant that it presents, not
// on its identity.
func (t Transport) ListenNode(addr string, log *slog.Logger) (*Listener, error) {
	id := t.Identity
	if id.Role != identity.Compute {
		return nil, fmt.Errorf("listen on %s: certificate belongs to %s, want a compute node certificate", addr, id)
	}
	inner, err := t.Network.Listen(addr)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	l := &Listener{
		id: id, inner: inner, log: log, stop: stop,
		config: id.ServerConfig([]string{protoGRPC}, identity.Controller, identity.Compute, identity.Login),
		raft:   newProtoListener(ctx, inner.Addr()), grpc: newProtoListener(ctx, inner.Addr()),
	}
	l.done.Go(func() { l.accept(ctx) })
	return l, nil
}

// DialNode returns a connection to the named compute node at addr.
func (t Transport) DialNode(name, addr string, opts ...grpc.DialOption) (*grpc.ClientConn, error) {
	opts = append([]grpc.DialOption{grpc.WithWriteBufferSize(bulkWriteBytes)}, opts...)
	return t.dial(addr, t.Identity.NodeClientConfig([]string{protoGRPC}, name), opts...)
}
