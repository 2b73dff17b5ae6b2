// Package web serves a controller's read-only HTTP endpoints: the status page at /,
// the liveness and readiness endpoints /livez and /readyz, Prometheus metrics under /metrics, and
// Prometheus service discovery under /sd. Requests are not authenticated, so their rate
// and cost are limited.
package web

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"

	"muster/ctld/history"
	"muster/ctld/httpauth"
	"muster/ctld/metrics"
	"muster/ctld/rest"
	"muster/ctld/rest/slurmrest"
	"muster/ctld/service"
	"muster/ctld/store"
	"muster/ctld/web/ui"
	"muster/internal/clock"
	"muster/internal/httpserver"
	"muster/internal/panics"
	"muster/partition"
)

// Config holds the parts of a controller that the endpoints read.
type Config struct {
	Name    string // of this controller
	Address string // host:port on which it serves HTTP
	Core    service.Core
	Methods map[string]service.Method // RPC handlers by name; the status page calls them
	Store   *store.Store
	Ledger  *history.Ledger
	Metrics []metrics.Endpoint
	Clock   clock.Clock
	Guard   *panics.Guard
	Auth    *httpauth.Authenticator
	// IsStale reports whether the controller is a follower that has not recently
	// caught up with a leader.
	IsStale func() bool
}

// NewHandler returns the handler for all endpoints.
func NewHandler(cfg Config) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) {
		if err := cfg.Store.Err(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if cfg.IsStale() {
			http.Error(w, "this controller has not caught up with a leader", http.StatusServiceUnavailable)
			return
		}
		if missing := cfg.Ledger.Missing(cfg.Store.Snapshot()); missing > 0 {
			http.Error(w, cfg.Ledger.CatchingUpError(missing).Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	mux.Handle("GET /status", newStatusPage(cfg))
	ui.Register(mux)
	v1 := rest.New(func() (uint64, bool) { return cfg.Store.Snapshot().Index(), !cfg.IsStale() })
	mux.Handle(rest.Prefix+"/", cfg.Auth.Require(v1, rest.WriteError))
	clusterName := func() string { return cfg.Store.Snapshot().Cluster().Name }
	slurm := cfg.Auth.Require(slurmrest.NewHandler(clusterName), slurmrest.WriteError)
	mux.Handle("/slurm/", slurm)
	mux.Handle("/slurmdb/", slurm)
	for _, path := range slurmrest.DescriptionPaths() {
		mux.HandleFunc("GET "+path, slurmrest.ServeDescription)
	}
	handleMetrics(mux, cfg)
	return throttle(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !cfg.Guard.Do("HTTP request", func() { mux.ServeHTTP(w, r) }, "path", r.URL.Path) {
			http.Error(w, "internal error; the controller's log has the stack trace", http.StatusInternalServerError)
		}
	}))
}

// Run serves handler over plain HTTP on address until ctx is canceled. If it cannot listen, it logs
// the error and keeps trying: a port that another program holds must not stop the controller.
func Run(ctx context.Context, address string, handler http.Handler, clk clock.Clock, log *slog.Logger) {
	var logged string
	for {
		err := listenAndServe(ctx, address, handler, log)
		if ctx.Err() != nil {
			return
		}
		if err.Error() != logged {
			logged = err.Error()
			log.Error("failed to serve the status page and metrics; free the port or change http_port in cluster.toml",
				"address", address, "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-clk.After(httpserver.RetryDelay):
		}
	}
}

// listenAndServe serves handler until ctx is canceled or the listener fails. It always returns an
// error.
func listenAndServe(ctx context.Context, address string, handler http.Handler, log *slog.Logger) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	log.Info("serving status page and metrics", "address", listener.Addr())
	return httpserver.Serve(ctx, listener, handler)
}

// isTrusted reports whether the client of r may see the names of users, accounts and jobs.
func isTrusted(r *http.Request, cfg *partition.HTTP) bool {
	client, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return false
	}
	addr := client.Addr().Unmap().WithZone("")
	return addr.IsLoopback() || slices.ContainsFunc(cfg.TrustedNetworks, func(text string) bool {
		network, err := netip.ParsePrefix(text)
		return err == nil && network.Contains(addr)
	})
}
