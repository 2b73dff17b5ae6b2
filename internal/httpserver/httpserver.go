// Package httpserver runs the daemons' HTTP endpoints, with limits on their clients.
package httpserver

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/netutil"
)

// Limits on HTTP clients. Anyone can connect, and unlimited connections would use up
// the file descriptors that the cluster itself needs.
const (
	maxConnections = 128
	// maxBrowserConnections leaves room for 600 browsers that open six connections each.
	maxBrowserConnections = 4096
	idleTimeout           = 30 * time.Second
	maxHeaderBytes        = 16 << 10
	headerTimeout         = 5 * time.Second
	bodyTimeout           = 30 * time.Second
	writeTimeout          = 30 * time.Second // a handler that streams must extend its deadline
)

// RetryDelay is the time between attempts to listen on a busy port.
const RetryDelay = 5 * time.Second

// Serve serves handler to a few scrapers over plain HTTP, until ctx is canceled or the listener fails. It
// closes the listener and always returns an error.
func Serve(ctx context.Context, listener net.Listener, handler http.Handler) error {
	return serve(ctx, netutil.LimitListener(listener, maxConnections), &http.Server{Handler: handler, ReadTimeout: headerTimeout})
}

// ServeDual is like Serve, but accepts both HTTPS and plain HTTP, and many more connections. Errors of
// connections are logged at the debug level, because any client can cause them.
func ServeDual(ctx context.Context, listener net.Listener, handler http.Handler, certificate func() *tls.Certificate, log *slog.Logger) error {
	config := &tls.Config{
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{"h2", "http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificate(), nil },
	}
	dual := newDualListener(netutil.LimitListener(listener, maxBrowserConnections), config, maxBrowserConnections/2)
	return serve(ctx, dual, &http.Server{Handler: handler, ReadTimeout: bodyTimeout, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug)})
}

func serve(ctx context.Context, listener net.Listener, srv *http.Server) error {
	srv.ReadHeaderTimeout = headerTimeout
	srv.MaxHeaderBytes = maxHeaderBytes
	srv.WriteTimeout = writeTimeout
	srv.IdleTimeout = idleTimeout
	defer srv.Close()
	defer context.AfterFunc(ctx, func() { srv.Close() })()
	return srv.Serve(listener)
}
