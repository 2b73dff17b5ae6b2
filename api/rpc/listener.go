// Package rpc carries gRPC and raft between daemons over one TLS port that knows
// who is at the other end.
package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"muster/api/identity"
)

// The protocols of the port, by their ALPN names.
const (
	protoRaft = "muster-raft" // between controllers only
	protoGRPC = "h2"
	protoJoin = "muster-join" // of hosts that have no certificate yet
)

// Bounds of the port against hosts that connect and say nothing.
const (
	handshakeTime = 10 * time.Second
	handshakesMax = 4096
)

// hostConnections is how many connections one host needs at most, with those that are dead and not
// known to be. Each takes a descriptor, which raft's log needs, too.
const hostConnections = 128

// Listener is the port of a controller: it shakes hands, and hands each
// connection to raft or to gRPC.
type Listener struct {
	id         *identity.Identity
	inner      net.Listener
	config     *tls.Config
	log        *slog.Logger
	turns      turns
	greeting   crowd // in their handshake, by address
	hosts      crowd // after it, by certificate
	raft, grpc *side
	join       *side
	stop       context.CancelFunc
	done       sync.WaitGroup
}

// Listen opens the port of a controller at addr (host:port).
func Listen(addr string, id *identity.Identity, log *slog.Logger) (*Listener, error) {
	if id.Role != identity.Controller {
		return nil, fmt.Errorf("listen on %s: the certificate is that of %s, want one of a controller", addr, id)
	}
	inner, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	l := &Listener{
		id: id, inner: inner, log: log, stop: stop, turns: newTurns(),
		config: id.Server([]string{protoGRPC, protoRaft}, identity.Controller, identity.Compute, identity.Login, identity.Remote),
		raft:   newSide(ctx, inner.Addr()), grpc: newSide(ctx, inner.Addr()), join: newSide(ctx, inner.Addr()),
	}
	strangers := id.ToStrangers(protoJoin)
	l.config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Equal(hello.SupportedProtos, []string{protoRaft}) {
			return nil, nil // there are few, and the lead hangs on them
		}
		if err := hello.Conn.(*guest).enter(hello.Context()); err != nil {
			return nil, err
		}
		if slices.Equal(hello.SupportedProtos, []string{protoJoin}) {
			return strangers, nil
		}
		return nil, nil
	}
	l.done.Go(func() { l.accept(ctx) })
	return l, nil
}

// Addr is the address that the port listens on.
func (l *Listener) Addr() net.Addr { return l.inner.Addr() }

// Raft gives the connections of other controllers' raft.
func (l *Listener) Raft() net.Listener { return l.raft }

// GRPC gives the connections for a server made by NewServer.
func (l *Listener) GRPC() net.Listener { return l.grpc }

// Join gives the connections of hosts that have no certificate and want one.
func (l *Listener) Join() net.Listener { return l.join }

// Close closes the port and waits for the handshakes under way. Connections that
// were handed on stay with their owners.
func (l *Listener) Close() error {
	l.stop()
	err := l.inner.Close()
	l.done.Wait()
	return err
}

func (l *Listener) accept(ctx context.Context) {
	slots := make(chan struct{}, handshakesMax)
	for {
		conn, err := l.inner.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return
			}
			l.log.Warn("accept a connection", "err", err)
			select { // out of descriptors, most likely: do not spin
			case <-time.After(50 * time.Millisecond):
				continue
			case <-ctx.Done():
				return
			}
		}
		if len(slots) == cap(slots) {
			l.greeting.evict(hostConnections)
		}
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			conn.Close()
			return
		}
		l.done.Go(func() {
			defer func() { <-slots }()
			l.greet(ctx, conn)
		})
	}
}

// greet shakes hands and hands the connection on.
func (l *Listener) greet(ctx context.Context, raw net.Conn) {
	g := &guest{Conn: raw, self: l.id, turns: l.turns, came: time.Now()}
	conn := tls.Server(g, l.config)
	within, cancel := context.WithTimeout(ctx, handshakeTime)
	defer cancel()
	address, _, _ := net.SplitHostPort(raw.RemoteAddr().String())
	shaken, _ := l.greeting.add(address, raw, handshakesMax)
	err := conn.HandshakeContext(within)
	shaken()
	g.leave()
	if errors.Is(err, errCrowded) {
		l.log.Debug("connection refused", "from", raw.RemoteAddr().String(), "err", err)
		raw.Close()
		return
	}
	if err != nil {
		l.log.Warn("connection refused", "from", raw.RemoteAddr().String(), "err", err)
		raw.Close()
		return
	}
	if conn.ConnectionState().NegotiatedProtocol == protoJoin {
		l.join.hand(ctx, conn)
		return
	}
	peer, err := identity.StatePeer(conn.ConnectionState())
	if err != nil {
		l.log.Warn("connection refused", "from", raw.RemoteAddr().String(), "err", err)
		conn.Close()
		return
	}
	switch proto := conn.ConnectionState().NegotiatedProtocol; {
	case !l.count(g, peer):
		l.log.Warn("connection refused: the host has too many", "from", address, "peer", peer.String())
		conn.Close()
	case proto == protoGRPC:
		l.grpc.hand(ctx, conn)
	case proto == protoRaft && peer.Role == identity.Controller:
		l.raft.hand(ctx, &watched{conn, l.id, peer, identity.IssuedAt(conn.ConnectionState().PeerCertificates[0])})
	default:
		l.log.Warn("connection refused", "from", raw.RemoteAddr().String(), "peer", peer.String(), "protocol", proto)
		conn.Close()
	}
}

// count counts a connection until it is closed; false if its host has too many.
func (l *Listener) count(g *guest, who identity.Peer) (ok bool) {
	if who.Role == identity.Controller {
		return true
	}
	g.closed, ok = l.hosts.add(who.String(), g, hostConnections)
	return ok
}

// DialRaft connects to another controller's raft.
func DialRaft(id *identity.Identity, addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	raw, err := connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, id.Client([]string{protoRaft}, identity.Controller))
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return watch(conn, id, conn.ConnectionState())
}

// side is one of the listeners behind the port.
type side struct {
	ctx   context.Context
	close context.CancelFunc
	addr  net.Addr
	conns chan net.Conn
}

func newSide(ctx context.Context, addr net.Addr) *side {
	ctx, cancel := context.WithCancel(ctx)
	return &side{ctx: ctx, close: cancel, addr: addr, conns: make(chan net.Conn)}
}

func (s *side) hand(ctx context.Context, conn net.Conn) {
	select {
	case s.conns <- conn:
	case <-s.ctx.Done():
		conn.Close()
	case <-time.After(handshakeTime): // nobody serves this side
		conn.Close()
	}
}

// Accept implements net.Listener.
func (s *side) Accept() (net.Conn, error) {
	select {
	case conn := <-s.conns:
		return conn, nil
	case <-s.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener: only this side ends.
func (s *side) Close() error {
	s.close()
	return nil
}

// Addr implements net.Listener.
func (s *side) Addr() net.Addr { return s.addr }

var errNoTLS = errors.New("rpc: the connection did not come through a Listener")
