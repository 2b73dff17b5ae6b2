package rpc

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/internal/network"
	"muster/internal/wire"
)

// joinTimeout limits connecting to one controller, and then the exchange with it.
const joinTimeout = 20 * time.Second

// Join requests a certificate from the controller at addr, authenticating with token. It fills in
// the request's ID and Secret from the token, and returns the reply and the DER certificate of the
// token's CA.
//
// The error is an *api.Error if the controller rejects the request. It wraps identity.ErrRefused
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
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return nil, nil, err
	}
	if _, err := conn.Write(frame); err != nil {
		return nil, nil, err
	}
	kind, body, err := api.ReadBoundedFrame(conn, api.MaxJoinFrame)
	switch {
	case err != nil:
		return nil, nil, err
	case kind == api.JoinRefused:
		refused := new(api.Error)
		return nil, nil, errors.Join(wire.Decode(body, refused), refused)
	}
	reply := new(api.JoinReply)
	return reply, authority, wire.Decode(body, reply)
}
