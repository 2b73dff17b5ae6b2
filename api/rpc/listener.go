// Package rpc is the transport between Muster's daemons. It multiplexes gRPC, Raft and the join
// protocol on a single mutually authenticated TLS port.
//
// A Listener completes the TLS handshake and routes each connection by its ALPN protocol.
// NewServer serves the gRPC connections. A Transport opens both sides for one host.
// The package also protects a server from its peers: it limits concurrent handshakes, applies
// per-host quotas, and drops connections whose certificate has been revoked.
package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"muster/api/identity"
	"muster/internal/budget"
	"muster/internal/english"
)

// ALPN names of the protocols on the port.
const (
	protoRaft = "muster-raft" // between controllers only
	protoGRPC = "h2"
	protoJoin = "muster-join" // for hosts that have no certificate yet
)

// Limits that protect against clients that connect and then stay idle.
const (
	handshakeTimeout = 10 * time.Second
	maxHandshakes    = 4096 // also counts the connections of joining hosts
	// maxHandshakeBytes bounds a client's part of a handshake, which takes about 3 KiB.
	maxHandshakeBytes = 8 << 10
	// handshakeCost estimates the memory of a connection until its peer is authenticated, in bytes.
	handshakeCost = 32 << 10
)

// maxLoggedError bounds the logged error of a handshake, which can quote the client, in bytes.
const maxLoggedError = 300

// maxHostConnections limits the connections from one host, allowing for dead ones that have not
// been detected yet. Each uses a file descriptor, and the Raft log needs descriptors too.
const maxHostConnections = 128

// Listener is a daemon's TLS port. It completes the handshake of each connection and passes the
// connection to the Raft, gRPC or join listener.
type Listener struct {
	id          *identity.Identity
	inner       net.Listener
	config      *tls.Config
	log         *slog.Logger
	slots       handshakeSlots
	established hostConnections
	raft, grpc  *protoListener
	join        *protoListener
	stop        context.CancelFunc
	done        sync.WaitGroup
}

// Listen opens a controller's port at addr (host:port).
func (t Transport) Listen(addr string, log *slog.Logger) (*Listener, error) {
	id := t.Identity
	if id.Role != identity.Controller {
		return nil, fmt.Errorf("listen on %s: certificate belongs to %s, want a controller certificate", addr, id)
	}
	inner, err := t.Network.Listen(addr)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	l := &Listener{
		id: id, inner: inner, log: log, stop: stop, slots: newHandshakeSlots(),
		config: id.ServerConfig([]string{protoGRPC, protoRaft}, identity.Controller, identity.Compute, identity.Login, identity.Remote),
		raft:   newProtoListener(ctx, inner.Addr()), grpc: newProtoListener(ctx, inner.Addr()), join: newProtoListener(ctx, inner.Addr()),
	}
	joinConfig := id.JoinServerConfig(protoJoin)
	l.config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Equal(hello.SupportedProtos, []string{protoRaft}) {
			// Raft skips the queue: it has few connections, and leadership depends on them.
			return nil, nil
		}
		if err := hello.Conn.(*inboundConn).acquireSlot(hello.Context()); err != nil {
			return nil, err
		}
		if slices.Equal(hello.SupportedProtos, []string{protoJoin}) {
			return joinConfig, nil
		}
		return nil, nil
	}
	l.done.Go(func() { l.accept(ctx) })
	return l, nil
}

// Addr returns the address that the port listens on.
func (l *Listener) Addr() net.Addr { return l.inner.Addr() }

// Raft returns the listener for Raft connections from other controllers.
func (l *Listener) Raft() net.Listener { return l.raft }

// GRPC returns the listener to pass to a server from NewServer.
func (l *Listener) GRPC() net.Listener { return l.grpc }

// Join returns the listener for hosts that are requesting their first certificate.
func (l *Listener) Join() net.Listener { return l.join }

// Close closes the port and waits for handshakes in progress. Connections that were already
// accepted stay open.
func (l *Listener) Close() error {
	l.stop()
	err := l.inner.Close()
	l.done.Wait()
	return err
}

func (l *Listener) accept(ctx context.Context) {
	unauthenticated := budget.NewConnSet(maxHandshakes*handshakeCost, connectTimeout)
	for {
		conn, err := l.inner.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return
			}
			l.log.Warn("failed to accept connection", "err", err)
			select { // probably out of file descriptors; avoid spinning
			case <-time.After(50 * time.Millisecond):
				continue
			case <-ctx.Done():
				return
			}
		}
		charged, err := unauthenticated.Add(ctx, conn, handshakeCost)
		if err != nil {
			return // the listener was closed
		}
		l.done.Go(func() { l.handshake(ctx, charged) })
	}
}

// handshake completes the TLS handshake and routes the connection by its ALPN protocol.
func (l *Listener) handshake(ctx context.Context, raw *budget.Conn) {
	inbound := &inboundConn{Conn: raw, self: l.id, slots: l.slots, acceptedAt: time.Now()}
	conn := tls.Server(inbound, withoutAlertForDates(l.config, raw))
	handshakeCtx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	address, _, _ := net.SplitHostPort(raw.RemoteAddr().String()) // with the port, no two log lines would be equal
	raw.LimitReads(maxHandshakeBytes)
	err := conn.HandshakeContext(handshakeCtx)
	raw.LimitReads(0)
	inbound.releaseSlot()
	if err != nil {
		level := slog.LevelWarn
		// Port probes, such as muster doctor's, close the connection without a handshake.
		if errors.Is(err, errOverloaded) || errors.Is(err, io.EOF) {
			level = slog.LevelDebug
		}
		l.log.Log(ctx, level, "rejected connection", "from", address, "err", english.Truncate(err.Error(), maxLoggedError))
		raw.Close()
		return
	}
	if conn.ConnectionState().NegotiatedProtocol == protoJoin {
		l.join.deliver(ctx, conn)
		return
	}
	peer, err := identity.PeerFromConnection(conn.ConnectionState())
	if err != nil {
		l.log.Warn("rejected connection", "from", address, "err", err)
		conn.Close()
		return
	}
	raw.Leave()
	switch proto := conn.ConnectionState().NegotiatedProtocol; {
	case !l.trackConnection(inbound, peer):
		l.log.Warn("rejected connection: too many connections from this host", "from", address, "peer", peer.String())
		conn.Close()
	case proto == protoGRPC:
		l.grpc.deliver(ctx, conn)
	case proto == protoRaft && peer.Role == identity.Controller:
		l.raft.deliver(ctx, &revocableConn{conn, l.id, peer, identity.IssuedAt(conn.ConnectionState().PeerCertificates[0])})
	default:
		l.log.Warn("rejected connection: protocol not allowed", "from", address, "peer", peer.String(), "protocol", proto)
		conn.Close()
	}
}

// trackConnection counts c against its host's limit until it is closed. It returns false if the
// host is already at the limit.
func (l *Listener) trackConnection(c *inboundConn, peer identity.Peer) (ok bool) {
	if peer.Role == identity.Controller {
		return true
	}
	c.onClose, ok = l.established.add(peer)
	return ok
}

// DialRaft opens a Raft connection to the controller at addr.
func (t Transport) DialRaft(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	raw, err := t.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, t.Identity.ClientConfig([]string{protoRaft}, identity.Controller))
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return newRevocableConn(conn, t.Identity, conn.ConnectionState())
}

// protoListener is the net.Listener for one of the protocols that share the port.
type protoListener struct {
	ctx   context.Context
	close context.CancelFunc
	addr  net.Addr
	conns chan net.Conn
}

func newProtoListener(ctx context.Context, addr net.Addr) *protoListener {
	ctx, cancel := context.WithCancel(ctx)
	return &protoListener{ctx: ctx, close: cancel, addr: addr, conns: make(chan net.Conn)}
}

// deliver passes conn to Accept, or closes it if it is not accepted in time.
func (p *protoListener) deliver(ctx context.Context, conn net.Conn) {
	select {
	case p.conns <- conn:
	case <-p.ctx.Done():
		conn.Close()
	case <-time.After(handshakeTimeout): // no server is accepting this protocol
		conn.Close()
	}
}

// Accept implements net.Listener.
func (p *protoListener) Accept() (net.Conn, error) {
	select {
	case conn := <-p.conns:
		return conn, nil
	case <-p.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. The port's other protocols stay open.
func (p *protoListener) Close() error {
	p.close()
	return nil
}

// Addr implements net.Listener.
func (p *protoListener) Addr() net.Addr { return p.addr }

var errNoTLS = errors.New("rpc: connection was not accepted by a Listener")
