package httpserver

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"time"
)

// tlsHandshakeRecord is the first byte of a TLS connection. No HTTP method begins with it.
const tlsHandshakeRecord = 0x16

// dualListener yields a *tls.Conn for a client that begins a TLS handshake, and a plain connection for
// any other. It limits the connections of each address, so that one host cannot take them all.
type dualListener struct {
	net.Listener
	config        *tls.Config
	maxPerAddress int
	accepted      chan net.Conn
	ctx           context.Context // canceled with the error for Accept
	cancel        context.CancelCauseFunc
	tasks         sync.WaitGroup

	mu   sync.Mutex
	open map[string]int // connections by host
}

func newDualListener(inner net.Listener, config *tls.Config, maxPerAddress int) *dualListener {
	l := &dualListener{Listener: inner, config: config, maxPerAddress: maxPerAddress, accepted: make(chan net.Conn), open: map[string]int{}}
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	l.tasks.Go(l.acceptAll)
	return l
}

// Accept implements net.Listener.
func (l *dualListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.accepted:
		return conn, nil
	case <-l.ctx.Done():
		// Hide whether the error is temporary, or http.Server would retry forever.
		return nil, fmt.Errorf("accept HTTP connection: %w", context.Cause(l.ctx))
	}
}

// Close implements net.Listener.
func (l *dualListener) Close() error {
	l.cancel(net.ErrClosed)
	err := l.Listener.Close()
	l.tasks.Wait()
	return err
}

func (l *dualListener) acceptAll() {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			l.cancel(err)
			return
		}
		host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
		peeked := &peekedConn{Conn: conn, reader: bufio.NewReaderSize(conn, 1), release: sync.OnceFunc(func() { l.count(host, -1) })}
		if l.count(host, 1) > l.maxPerAddress {
			peeked.Close()
			continue
		}
		l.tasks.Go(func() { l.classify(peeked) })
	}
}

// count adds delta to the connections of a host and returns their number.
func (l *dualListener) count(host string, delta int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open[host] += delta
	if l.open[host] == 0 {
		delete(l.open, host)
	}
	return l.open[host]
}

// classify waits for the first byte of conn and passes conn to Accept.
func (l *dualListener) classify(conn *peekedConn) {
	stop := context.AfterFunc(l.ctx, func() { conn.Close() })
	defer stop()
	conn.SetReadDeadline(time.Now().Add(headerTimeout))
	first, err := conn.reader.Peek(1)
	if err != nil {
		conn.Close()
		return
	}
	conn.SetReadDeadline(time.Time{})
	var result net.Conn = conn
	if first[0] == tlsHandshakeRecord {
		result = tls.Server(conn, l.config)
	}
	select {
	case l.accepted <- result:
	case <-l.ctx.Done():
		conn.Close()
	}
}

// peekedConn is a connection whose first bytes are buffered.
type peekedConn struct {
	net.Conn
	reader  *bufio.Reader
	release func()
}

// Read implements net.Conn.
func (c *peekedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

// Close implements net.Conn.
func (c *peekedConn) Close() error {
	c.release()
	return c.Conn.Close()
}
