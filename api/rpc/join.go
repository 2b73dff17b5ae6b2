package rpc

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/internal/wire"
)

// joinTime is how long one controller may take to answer a host that joins.
const joinTime = 20 * time.Second

// Join asks the controller at addr for a certificate with a token in place of one. ID
// and Secret of the request are the token's. It returns the certificate (DER) of the
// authority that the token names, too. A refusal is an *api.Error, or wraps
// identity.ErrRefused if the other end is no controller of the token's cluster.
func Join(ctx context.Context, token *identity.Token, addr string, q api.JoinRequest) (*api.JoinReply, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	q.ID = binary.BigEndian.Uint64(token.ID[:])
	q.Secret = token.Secret[:]
	frame, err := api.AppendMessage(nil, api.JoinFrame, &q)
	if err != nil {
		return nil, nil, err
	}
	var authority []byte
	d := tls.Dialer{Config: token.AsStranger(protoJoin, &authority)}
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, nil, err
	}
	defer conn.Close()
	end, _ := ctx.Deadline()
	if err := conn.SetDeadline(end); err != nil {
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
