package rpc

import (
	"context"
	"log/slog"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"muster/api/identity"
	"muster/internal/logbuf"
)

// checkRevocation returns PermissionDenied if the caller's certificate was revoked after it
// connected. For new connections, the TLS handshake makes this check.
func checkRevocation(ctx context.Context) error {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	info, ok := p.AuthInfo.(authInfo)
	if !ok || info.self == nil {
		return nil
	}
	if err := info.self.CheckRevocation(info.peer, info.issued); err != nil {
		return status.Error(codes.PermissionDenied, err.Error())
	}
	return nil
}

// interceptUnary rejects unary calls from revoked peers.
func interceptUnary(ctx context.Context, in any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if err := checkRevocation(ctx); err != nil {
		return nil, err
	}
	return handler(ctx, in)
}

// newStreamInterceptor returns an interceptor that rejects revoked peers and applies the per-host
// quotas to all peers except controllers.
func newStreamInterceptor(quotas *quotaTable) grpc.StreamServerInterceptor {
	return func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		if err := checkRevocation(stream.Context()); err != nil {
			return err
		}
		g := &guardedStream{ServerStream: stream, ctx: stream.Context(), quotas: quotas}
		g.peer, _ = PeerFromContext(stream.Context())
		if g.peer.Role != identity.Controller {
			var err error
			if g.quota, err = quotas.openStream(g.peer); err != nil {
				return err
			}
			g.ctx = context.WithValue(stream.Context(), quotaKey{}, g.quota)
			defer func() { quotas.closeStream(g.peer, g.quota, g.bytes) }()
		}
		return handler(srv, g)
	}
}

// guardedStream is a server stream that charges its first message to the host's quota and fails on
// the first message received or sent after the peer's certificate is revoked.
type guardedStream struct {
	grpc.ServerStream
	ctx           context.Context
	quotas        *quotaTable
	peer          identity.Peer
	quota         *hostQuota // nil if the peer has no quota
	receivedFirst bool
	bytes         int // size of the first message
}

// quotaKey is the context key of the calling host's *hostQuota.
type quotaKey struct{}

// ThrottleDenial limits the rate of permission denials per host. A handler calls it before
// rejecting a call that the host is not allowed to make.
func ThrottleDenial(ctx context.Context) {
	if h, ok := ctx.Value(quotaKey{}).(*hostQuota); ok {
		h.throttleDenial(ctx)
	}
}

// Context implements grpc.ServerStream.
func (g *guardedStream) Context() context.Context { return g.ctx }

// RecvMsg implements grpc.ServerStream.
func (g *guardedStream) RecvMsg(m any) (err error) {
	if g.receivedFirst || g.quota == nil {
		err = g.ServerStream.RecvMsg(m)
	} else {
		g.receivedFirst = true
		g.bytes, err = g.quotas.readFirstMessage(g.Context(), g.peer, g.quota, g.ServerStream.RecvMsg, m)
	}
	if err != nil {
		return err
	}
	return checkRevocation(g.Context())
}

// LogDenials returns an interceptor that logs each stream that ends with the code PermissionDenied.
func LogDenials(log *slog.Logger) grpc.StreamServerInterceptor {
	return func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		err := handler(srv, stream)
		if peer, ok := PeerFromContext(stream.Context()); ok && status.Code(err) == codes.PermissionDenied {
			log.Warn(logbuf.Refused, "host", peer.Name, "method", info.FullMethod)
		}
		return err
	}
}

// SendMsg implements grpc.ServerStream.
func (g *guardedStream) SendMsg(m any) error {
	if err := checkRevocation(g.Context()); err != nil {
		return err
	}
	return g.ServerStream.SendMsg(m)
}
