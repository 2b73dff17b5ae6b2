package gateway

import (
	"context"
	"net"
	"sync"

	"google.golang.org/grpc"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
)

// streamWindow bounds the bytes that a replica can send ahead of a slow client. It is gRPC's minimum.
const streamWindow = 64 << 10

// dialer opens a connection to one replica. After an error, the replica has received nothing.
type dialer func(context.Context) (net.Conn, error)

// connector returns the dialer of a replica, and a function to call after its last use. It does not block.
type connector func(api.RouteReplica) (dial dialer, release func())

// nodeDialer shares one connection among the replicas on a node. It is safe for concurrent use.
type nodeDialer struct {
	transport rpc.Transport

	mu    sync.Mutex
	conns map[nodeAddress]*nodeConn
}

type nodeAddress struct{ name, address string }

type nodeConn struct {
	conn     *grpc.ClientConn // connects when it is first used
	replicas int
}

// connect is a connector.
func (d *nodeDialer) connect(r api.RouteReplica) (dialer, func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	at := nodeAddress{r.Node, r.Address}
	node := d.conns[at]
	if node == nil {
		conn, err := d.transport.DialNode(r.Node, r.Address, grpc.WithStaticStreamWindowSize(streamWindow),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(2*rpc.MaxEndpointChunk)))
		if err != nil {
			return func(context.Context) (net.Conn, error) { return nil, err }, func() {}
		}
		node = &nodeConn{conn: conn}
		d.conns[at] = node
	}
	node.replicas++
	dial := func(ctx context.Context) (net.Conn, error) {
		return rpc.DialEndpoint(ctx, node.conn, &pb.Attempt{Job: uint32(r.Job), Attempt: r.Attempt}, r.Secret)
	}
	return dial, func() { d.release(at) }
}

func (d *nodeDialer) release(at nodeAddress) {
	d.mu.Lock()
	defer d.mu.Unlock()
	node := d.conns[at]
	node.replicas--
	if node.replicas == 0 {
		delete(d.conns, at)
		go node.conn.Close() // it may wait for an unresponsive node
	}
}
