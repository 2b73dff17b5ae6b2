package rpc

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"muster/api/identity"
	"muster/internal/retry"

	"google.golang.org/grpc/credentials"
)

// ErrCertificateRejected is the error of a connection on which the server rejected this host's
// certificate.
var ErrCertificateRejected = errors.New("the server rejected this host's certificate")

// IsCertificateRejected reports whether an RPC failed because the server rejected this host's
// certificate, usually because it is revoked.
func IsCertificateRejected(err error) bool {
	// gRPC keeps only the text of a connection's error.
	return err != nil && strings.Contains(err.Error(), ErrCertificateRejected.Error())
}

// Handshake returns nil if this host and the controller at addr accept each other's certificates. Unlike that of an
// RPC, its error wraps the cause, such as ErrCertificateRejected or identity.ErrOtherClusterID.
func (t Transport) Handshake(ctx context.Context, addr string) error {
	raw, err := t.Network.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer raw.Close()
	config := t.Identity.ClientConfig([]string{protoGRPC}, identity.Controller)
	confirmed := confirmedCredentials{credentials.NewTLS(config), new(rejectionBackoff), t.Identity.Certificate().Leaf}
	_, _, err = confirmed.ClientHandshake(ctx, addr, raw)
	return err
}

// Minimum and maximum backoff after a server has rejected the certificate. gRPC's own backoff is
// short, so that hosts find a restarted server quickly.
const (
	minRejectionPause = 100 * time.Millisecond
	maxRejectionPause = 30 * time.Second
)

// rejectionBackoff keeps a host from reconnecting constantly to a server that rejects its
// certificate. It is safe for concurrent use.
type rejectionBackoff struct {
	mu    sync.Mutex
	pause time.Duration
	until time.Time
}

// check returns ErrCertificateRejected during the backoff after a rejection.
func (b *rejectionBackoff) check() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Now().Before(b.until) {
		return ErrCertificateRejected
	}
	return nil
}

// record notes whether the server rejected the certificate in a handshake.
func (b *rejectionBackoff) record(isRejected bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !isRejected {
		b.pause = 0
		return
	}
	b.pause = min(max(2*b.pause, minRejectionPause), maxRejectionPause)
	b.until = time.Now().Add(retry.Jitter(b.pause))
}

// withoutAlertForDates returns a server's configuration for conn. If the client's certificate has expired or is not yet
// valid, the handshake fails without an alert, which the client would take as final. It may be the server's clock that is
// wrong, so the client judges by its own.
func withoutAlertForDates(config *tls.Config, conn net.Conn) *tls.Config {
	own := config.Clone()
	own.VerifyConnection = func(s tls.ConnectionState) error {
		err := config.VerifyConnection(s)
		if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
			conn.SetWriteDeadline(time.Unix(1, 0)) // crypto/tls sends the same alert for every error
		}
		return err
	}
	return own
}

// confirmedCredentials are client credentials whose handshake ends only when the server has accepted
// the client's certificate. In TLS 1.3 the client learns that on its first read, and a write that
// comes first may fail with an error that does not mention the certificate.
type confirmedCredentials struct {
	credentials.TransportCredentials
	backoff *rejectionBackoff
	own     *x509.Certificate // the client's
}

// ClientHandshake implements credentials.TransportCredentials.
func (c confirmedCredentials) ClientHandshake(ctx context.Context, host string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, host, raw)
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	defer stop()
	reader := bufio.NewReaderSize(conn, 1) // larger reads bypass its minimal buffer
	_, err = reader.Peek(1)                // a gRPC server sends its settings without waiting for the client
	opErr, ok := errors.AsType[*net.OpError](err)
	isAlert := ok && opErr.Op == "remote error"
	isRejected := isAlert || err != nil && time.Now().After(c.own.NotAfter) // see withoutAlertForDates
	c.backoff.record(isRejected)
	if isRejected {
		err = fmt.Errorf("%w: %w", ErrCertificateRejected, err)
	}
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	return &peekedConn{Conn: conn, reader: reader}, info, nil
}

// Clone implements credentials.TransportCredentials.
func (c confirmedCredentials) Clone() credentials.TransportCredentials {
	return confirmedCredentials{c.TransportCredentials.Clone(), c.backoff, c.own}
}

// peekedConn is a connection whose first bytes have been read into a buffer.
type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

// Read implements net.Conn.
func (c *peekedConn) Read(b []byte) (int, error) { return c.reader.Read(b) }
