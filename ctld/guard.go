package ctld

import (
	"context"

	"google.golang.org/grpc"

	"muster/api/pb"
	"muster/ctld/nodes/nodeconn"
	"muster/internal/panics"
)

// guardUnary is a gRPC interceptor that turns a panic in a unary method into its error.
func (c *Controller) guardUnary(ctx context.Context, in any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	var out any
	err := c.guard.Run("gRPC call", func() (err error) {
		out, err = handler(ctx, in)
		return err
	}, "method", info.FullMethod)
	return out, err
}

// guardStream is a gRPC interceptor that ends a stream whose handler panics.
func (c *Controller) guardStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	return c.guard.Run("gRPC stream", func() error { return handler(srv, stream) }, "method", info.FullMethod)
}

// guardAttach returns an AttachFunc that confines a panic to one message of one node. Many nodes
// share a relay stream, and all are attached together after an election. If attach itself panics,
// the node's stream is closed.
func guardAttach(guard *panics.Guard, attach nodeconn.AttachFunc) nodeconn.AttachFunc {
	return func(hello *pb.Hello, out nodeconn.Outbox) nodeconn.Receiver {
		r := guardedReceiver{guard: guard, node: hello.Name}
		err := guard.Run("node registration", func() error {
			r.session = attach(hello, out)
			return nil
		}, "node", hello.Name)
		if err != nil {
			out.Close(err)
		}
		return r
	}
}

// guardedReceiver is a nodeconn.Receiver that drops a message whose handling panics. A dropped
// report is not acknowledged, so the node sends it again on its next stream.
type guardedReceiver struct {
	guard   *panics.Guard
	node    string
	session nodeconn.Receiver // nil if the node could not be attached
}

// Receive implements nodeconn.Receiver.
func (r guardedReceiver) Receive(m *pb.FromNode) {
	if r.session != nil {
		r.guard.Do("node message", func() { r.session.Receive(m) }, "node", r.node)
	}
}

// Close implements nodeconn.Receiver.
func (r guardedReceiver) Close() {
	if r.session != nil {
		r.session.Close()
	}
}
