package httpserver

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"muster/internal/budget"
)

// tlsHandshakeRecord is the first byte of a TLS connection. No HTTP method begins with it.
const tlsHandshakeRecord = 0x16

// maxHandshakeBytes bounds a client's part of a TLS handshake. That of a browser has about 2 KiB.
const maxHandshakeBytes = 8 << 10

// listener adds each connection to a budget and yields it as a *conn. With a TLS configuration, it first
// completes the handshake if the client begins one.
type listener struct {
	net.Listener
	config   *tls.Config // nil serves only plain HTTP
	conns    *budget.ConnSet
	errors   *errorLog
	accepted chan net.Conn
	ctx      context.Context // canceled with the error for Accept
	cancel   context.CancelCauseFunc
	tasks    sync.WaitGroup

	isPrivileged bool
}

func newListener(inner net.Listener, config *tls.Config, capacity int64, logger *slog.Logger) *listener {
	l := &listener{
		Listener: inner,
		config:   config,
		conns:    budget.NewConnSet(capacity, connectionGrace),
		errors:   newErrorLog(logger),
		accepted: make(chan net.Conn),
	}
	l.isPrivileged = isPrivileged(inner.Addr())
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	l.tasks.Go(l.acceptAll)
	return l
}

// isPrivileged reports whether ordinary users are known to be unable to listen on an address. Containers often let them
// use all ports.
func isPrivileged(address net.Addr) bool {
	text, readErr := os.ReadFile("/proc/sys/net/ipv4/ip_unprivileged_port_start")
	first, parseErr := strconv.Atoi(strings.TrimSpace(string(text)))
	tcp, isTCP := address.(*net.TCPAddr)
	return readErr == nil && parseErr == nil && isTCP && tcp.Port < first
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.accepted:
		return conn, nil
	case <-l.ctx.Done():
		// Hide whether the error is temporary, or http.Server would retry forever.
		return nil, fmt.Errorf("accept HTTP connection: %w", context.Cause(l.ctx))
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.cancel(net.ErrClosed)
	err := l.Listener.Close()
	l.tasks.Wait()
	return err
}

func (l *listener) acceptAll() {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			l.cancel(err)
			return
		}
		charged, err := l.conns.Add(l.ctx, raw, connectionCost)
		if err != nil {
			return // the listener was closed
		}
		l.tasks.Go(func() { l.deliver(charged) })
	}
}

// deliver passes a connection to Accept as soon as it is ready for HTTP.
func (l *listener) deliver(charged *budget.Conn) {
	stop := context.AfterFunc(l.ctx, func() { charged.Close() })
	defer stop()
	c, err := l.negotiate(charged)
	if err != nil {
		fmt.Fprintf(l.errors, "connection from %s: %v", charged.RemoteAddr(), err)
		charged.Close()
		return
	}
	select {
	case l.accepted <- c:
	case <-l.ctx.Done():
		charged.Close()
	}
}

// negotiate waits for the client's first bytes and, if they begin a TLS handshake, completes it.
func (l *listener) negotiate(charged *budget.Conn) (*conn, error) {
	charged.SetDeadline(time.Now().Add(headerTimeout))
	defer charged.SetDeadline(time.Time{})
	peeked := &peekedConn{Conn: charged, reader: bufio.NewReaderSize(charged, 1)}
	first, err := peeked.reader.Peek(1)
	if err != nil {
		return nil, err
	}
	if l.config == nil || first[0] != tlsHandshakeRecord {
		return &conn{Conn: peeked, charges: charged, isOnPrivilegedPort: l.isPrivileged}, nil
	}
	secure := tls.Server(peeked, l.config)
	charged.LimitReads(maxHandshakeBytes)
	if err := secure.Handshake(); err != nil {
		return nil, err
	}
	charged.LimitReads(0)
	state := secure.ConnectionState()
	return &conn{Conn: secure, charges: charged, tls: &state}, nil
}

// peekedConn is a connection whose first bytes are buffered.
type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

// Read implements net.Conn.
func (c *peekedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }
