package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"
	"sync"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/internal/budget"
	"muster/internal/network"
	"muster/internal/retry"
	"muster/internal/wire"
)

// joinTimeout limits connecting to one controller, and then the exchange with it.
const joinTimeout = 20 * time.Second

// Join requests a certificate from the controller at addr, authenticating with token. It fills in
// the request's ID and Secret from the token, and returns the reply and the DER certificate of the
// token's CA. It also returns that certificate with any error that follows the handshake.
//
// The error is an *api.Error if the controller rejects the request, or an *api.NoClusterError. It wraps identity.ErrRefused
// if the server is not a controller of the token's cluster.
func Join(ctx context.Context, token *identity.Token, addr string, req api.JoinRequest) (*api.JoinReply, []byte, error) {
	req.ID = binary.BigEndian.Uint64(token.ID[:])
	req.Secret = token.Secret[:]
	frame, err := api.AppendMessage(nil, api.JoinFrame, &req)
	if err != nil {
		return nil, nil, err
	}
	raw, err := network.System().DialTimeout(ctx, addr, joinTimeout)
	if err != nil {
		return nil, nil, err
	}
	var authority []byte
	conn := tls.Client(raw, token.JoinClientConfig(protoJoin, &authority))
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, nil, err
	}
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })()
	if _, err := conn.Write(frame); err != nil {
		return nil, authority, err
	}
	kind, body, err := api.ReadBoundedFrame(conn, api.MaxJoinFrame)
	switch {
	case err != nil:
		return nil, authority, err
	case kind == api.JoinRefused:
		refused := new(api.Error)
		return nil, authority, errors.Join(wire.Decode(body, refused), refused)
	case kind == api.JoinNoCluster:
		empty := new(api.NoClusterError)
		return nil, authority, cmp.Or[error](wire.Decode(body, empty), empty)
	}
	reply := new(api.JoinReply)
	return reply, authority, wire.Decode(body, reply)
}

// ServeNoCluster responds to all join requests with response, and closes listener when ctx ends.
func ServeNoCluster(ctx context.Context, listener net.Listener, id *identity.Identity, response *api.NoClusterError) {
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	defer listener.Close()
	frame, _ := api.AppendMessage(nil, api.JoinNoCluster, response) // far below the size limit
	config := id.JoinServerConfig(protoJoin)
	open := budget.NewConnSet(maxHandshakes*handshakeCost, connectTimeout)
	var requests sync.WaitGroup
	defer requests.Wait()
	for ctx.Err() == nil {
		raw, err := listener.Accept()
		if err == nil {
			raw, err = open.Add(ctx, raw, handshakeCost)
		}
		if err != nil {
			retry.Wait(ctx, 50*time.Millisecond) // probably out of file descriptors
			continue
		}
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
			defer cancel()
			context.AfterFunc(ctx, func() { raw.Close() })
			conn := tls.Server(raw, config)
			if _, _, err := api.ReadBoundedFrame(conn, api.MaxJoinFrame); err == nil {
				conn.Write(frame) // the client retries
			}
		})
	}
}
