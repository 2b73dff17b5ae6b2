package rpc

import (
	"context"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc"

	"muster/api/pb"
)

// MaxEndpointChunk is the most data in one message of pb.EndpointsServer.Connect.
const MaxEndpointChunk = 16 << 10

// DialEndpoint opens a connection to the port of a job's attempt, through its node's daemon, which makes sure that the job
// is the listener. node is a connection from DialNode, and ctx bounds only the dialing. After an error, the job has
// received nothing. The connection does not support deadlines.
func DialEndpoint(ctx context.Context, node *grpc.ClientConn, attempt *pb.Attempt, secret string) (net.Conn, error) {
	lifetime, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	stream, err := pb.NewEndpointsClient(node).Connect(lifetime)
	if err == nil {
		_ = stream.Send(&pb.ConnectRequest{Attempt: attempt, Secret: secret}) // Recv returns the cause of a failure
		_, err = stream.Recv()
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		cancel()
		return nil, err
	}
	return &endpointConn{stream: stream, cancel: cancel}, nil
}

// endpointConn is a net.Conn on a stream. It allows one reader and one writer at a time.
type endpointConn struct {
	stream pb.Endpoints_ConnectClient
	cancel context.CancelFunc
	unread []byte
}

func (c *endpointConn) Read(p []byte) (int, error) {
	for len(c.unread) == 0 {
		reply, err := c.stream.Recv()
		if err != nil {
			return 0, err
		}
		c.unread = reply.Data
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func (c *endpointConn) Write(p []byte) (written int, err error) {
	for written < len(p) {
		chunk := p[written:min(len(p), written+MaxEndpointChunk)]
		if err := c.stream.Send(&pb.ConnectRequest{Data: chunk}); err != nil {
			return written, err
		}
		written += len(chunk)
	}
	return written, nil
}

func (c *endpointConn) Close() error {
	c.cancel()
	return nil
}

func (c *endpointConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (c *endpointConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (c *endpointConn) SetDeadline(time.Time) error      { return errors.ErrUnsupported }
func (c *endpointConn) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (c *endpointConn) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }
