// Package httpserver runs the daemons' HTTP endpoints, within a budget for their clients.
//
// Anyone can connect, so each connection, request and unread response is charged to the client's address,
// or to its user once it has authenticated. When the budget is used up, the client that holds the most
// loses a connection. No request ever waits for another one here.
package httpserver

import (
	"context"
	"crypto/tls"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"muster/internal/budget"
)

// Budgets of a server, in bytes. They also bound the file descriptors that clients can take from the daemon.
const (
	scraperBudget = 32 << 20
	// BrowserBudget leaves room for 1,000 browsers with two event streams each.
	BrowserBudget = 128 << 20
	// GatewayBudget leaves room for 4,000 connections.
	GatewayBudget = 256 << 20
	// connectionGrace is long enough for a handshake and a request.
	connectionGrace = time.Second
)

// Estimates of the memory that clients hold, in bytes.
const (
	connectionCost = 64 << 10 // the buffers and goroutines of TLS and HTTP/2
	requestCost    = 32 << 10 // headers, a goroutine and the response buffer
	frameCost      = 128      // the queued response to an HTTP/2 control frame
	// maxWriteCost caps the charge for one write, so that a large response does not close its own connection.
	maxWriteCost = 8 << 20
)

// Limits on a connection.
const (
	maxHeaderBytes = 16 << 10
	maxFrameBytes  = 16 << 10 // of HTTP/2
	// receiveWindow bounds the request bodies that an HTTP/2 client can send before they are read.
	receiveWindow = 64 << 10
	idleTimeout   = 30 * time.Second
	headerTimeout = 5 * time.Second
	bodyTimeout   = 30 * time.Second
	writeTimeout  = 30 * time.Second // a handler that streams must extend its deadline
)

// RetryDelay is the time between attempts to listen on a busy port.
const RetryDelay = 5 * time.Second

// Serve serves handler to a few scrapers over plain HTTP, until ctx is canceled or the listener fails. It
// closes the listener and always returns an error. Errors of connections are sampled and logged at the
// debug level, because any client can cause them.
func Serve(ctx context.Context, listener net.Listener, handler http.Handler, logger *slog.Logger) error {
	return serve(ctx, newListener(listener, nil, scraperBudget, logger), handler)
}

// ServeDual is like Serve, but accepts both HTTPS and plain HTTP, within the given budget in bytes.
func ServeDual(ctx context.Context, listener net.Listener, handler http.Handler, certificates *Certificates, capacity int64, logger *slog.Logger) error {
	config := &tls.Config{
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{"h2", "http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificates.get(time.Now()), nil },
	}
	return serve(ctx, newListener(listener, config, capacity, logger), handler)
}

func serve(ctx context.Context, l *listener, handler http.Handler) error {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true) // the listener has removed TLS
	srv := &http.Server{
		Protocols:         &protocols,
		Handler:           chargeRequests(handler),
		ConnContext:       contextWithConn,
		ErrorLog:          log.New(l.errors, "", 0),
		MaxHeaderBytes:    maxHeaderBytes,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       bodyTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		HTTP2: &http.HTTP2Config{
			MaxReadFrameSize:              maxFrameBytes,
			MaxReceiveBufferPerConnection: receiveWindow,
			MaxReceiveBufferPerStream:     receiveWindow,
			WriteByteTimeout:              writeTimeout,
		},
		DisableGeneralOptionsHandler: true,
	}
	defer srv.Close()
	defer context.AfterFunc(ctx, func() { srv.Close() })()
	return srv.Serve(l)
}

// errorLog receives the errors of an http.Server.
type errorLog struct {
	log    *slog.Logger
	sample rate.Sometimes
}

func newErrorLog(logger *slog.Logger) *errorLog {
	return &errorLog{log: logger, sample: rate.Sometimes{Interval: time.Second}}
}

// Write implements io.Writer.
func (l *errorLog) Write(line []byte) (int, error) {
	l.sample.Do(func() { l.log.Debug("HTTP connection failed", "err", strings.TrimSpace(string(line))) })
	return len(line), nil
}

type connKey struct{}

func contextWithConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// ClientAddress returns the IP address of the peer of r, which is invalid if it is unknown.
func ClientAddress(r *http.Request) netip.Addr {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)
	return peer.Addr().Unmap().WithZone("")
}

// IsConfidential reports whether the connection of r can carry credentials. Plain HTTP can only from this host to a
// privileged port: while the daemon restarts, any user can take another port and collect what clients send there. The
// exception is a server that is configured with an http URL on localhost, as in a development cluster; ownURL is that
// setting.
func IsConfidential(r *http.Request, ownURL string) bool {
	if r.TLS != nil {
		return true
	}
	c, ok := r.Context().Value(connKey{}).(*conn)
	return ClientAddress(r).IsLoopback() && (ok && c.isOnPrivilegedPort || strings.HasPrefix(ownURL, "http://"))
}

// IsFrom reports whether the peer of r is in one of the networks, which are in CIDR notation.
func IsFrom(r *http.Request, networks []string) bool {
	return slices.ContainsFunc(networks, func(text string) bool {
		network, err := netip.ParsePrefix(text)
		return err == nil && network.Contains(ClientAddress(r))
	})
}

// SetUser charges the connection of r to the user who has authenticated on it, instead of to its address.
// It does nothing for a request that did not arrive through this package.
func SetUser(r *http.Request, name string) {
	if c, ok := r.Context().Value(connKey{}).(*conn); ok {
		c.charges.SetOwner("user " + name)
	}
}

// chargeRequests keeps each request charged to its connection until the client has accepted the response.
// It also sets the request's TLS state, of which the server knows nothing.
func chargeRequests(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(*conn)
		r.TLS = c.tls
		writer := &chargedWriter{ResponseWriter: w, conn: c.charges}
		if !c.isHTTP2.Load() { // connectionCost covers its only request
			c.charges.SetBusy(true)
			defer c.charges.SetBusy(false)
			next.ServeHTTP(writer, r)
			return
		}
		defer c.charges.Charge(-requestCost)
		if r.Context().Err() != nil {
			panic(http.ErrAbortHandler) // the client has left
		}
		next.ServeHTTP(writer, r)
		writer.Flush() // otherwise the server would wait for the client after the charge has ended
	})
}

// chargedWriter charges for the memory that a write holds while the client does not read.
type chargedWriter struct {
	http.ResponseWriter
	conn *budget.Conn
}

// Write implements io.Writer.
func (w *chargedWriter) Write(p []byte) (int, error) {
	cost := min(int64(len(p)), maxWriteCost)
	w.conn.Charge(cost)
	defer w.conn.Charge(-cost)
	return w.ResponseWriter.Write(p)
}

// Flush implements http.Flusher, for middleware that does not use http.ResponseController.
func (w *chargedWriter) Flush() { http.NewResponseController(w.ResponseWriter).Flush() }

// FlushError is like Flush, and reports whether the client has left.
func (w *chargedWriter) FlushError() error {
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController set deadlines.
func (w *chargedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
