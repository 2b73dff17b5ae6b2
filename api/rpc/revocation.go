package rpc

import (
	"context"
	"crypto/tls"
	"net"

	"google.golang.org/grpc/credentials"

	"muster/api/identity"
)

// revocableConn is a connection that fails on its next read or write once the peer's certificate
// is revoked. For new connections, the TLS handshake makes this check.
type revocableConn struct {
	net.Conn
	self   *identity.Identity
	peer   identity.Peer
	issued int64 // identity.IssuedAt of the peer's certificate
}

// newRevocableConn wraps a connection that has completed its handshake. It closes conn on error.
func newRevocableConn(conn net.Conn, self *identity.Identity, state tls.ConnectionState) (net.Conn, error) {
	peer, err := identity.PeerFromConnection(state)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return &revocableConn{Conn: conn, self: self, peer: peer, issued: identity.IssuedAt(state.PeerCertificates[0])}, nil
}

// checkRevocation closes the connection and returns an error if the peer's certificate is revoked.
func (c *revocableConn) checkRevocation() error {
	err := c.self.CheckRevocation(c.peer, c.issued)
	if err != nil {
		c.Conn.Close() // the error is irrelevant; the connection is never used again
	}
	return err
}

// Read implements net.Conn.
func (c *revocableConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if revokedErr := c.checkRevocation(); revokedErr != nil {
		return 0, revokedErr
	}
	return n, err
}

// Write implements net.Conn.
func (c *revocableConn) Write(b []byte) (int, error) {
	if err := c.checkRevocation(); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// revocableCredentials are client credentials that wrap each connection in a revocableConn.
type revocableCredentials struct {
	credentials.TransportCredentials
	self *identity.Identity
}

// ClientHandshake implements credentials.TransportCredentials.
func (c revocableCredentials) ClientHandshake(ctx context.Context, host string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, host, raw)
	if err != nil {
		return nil, nil, err
	}
	tlsInfo, ok := info.(credentials.TLSInfo)
	if !ok {
		conn.Close()
		return nil, nil, errNoTLS
	}
	conn, err = newRevocableConn(conn, c.self, tlsInfo.State)
	return conn, info, err
}

// Clone implements credentials.TransportCredentials.
func (c revocableCredentials) Clone() credentials.TransportCredentials {
	return revocableCredentials{c.TransportCredentials.Clone(), c.self}
}
