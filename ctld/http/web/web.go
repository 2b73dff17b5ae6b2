// Package web routes a controller's HTTP requests: the web UI, the REST APIs, the liveness and readiness
// endpoints /livez and /readyz, Prometheus metrics under /metrics, and Prometheus service discovery under
// /sd. It requires TLS for the UI and the APIs, sets the security headers, and keeps each user and address
// within a budget.
package web

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"sync"

	"muster/api"
	"muster/api/identity"
	v1 "muster/api/v1"
	"muster/conf/settings"
	"muster/ctld/flowcontrol"
	"muster/ctld/history"
	"muster/ctld/http/httpauth"
	"muster/ctld/http/rest"
	"muster/ctld/http/rest/slurmrest"
	"muster/ctld/http/web/ui"
	"muster/ctld/read/metrics"
	"muster/ctld/service"
	"muster/ctld/store"
	"muster/internal/clock"
	"muster/internal/httpserver"
	"muster/internal/panics"
)

// Config holds the parts of a controller that the endpoints read.
type Config struct {
	Name     string       // of this controller
	Address  string       // host:port on which it serves HTTP
	Listener net.Listener // on Address; nil if that is yet to be opened
	Core     service.Core
	Identity *identity.Identity
	Store    *store.Store
	Ledger   *history.Ledger
	Metrics  []metrics.Endpoint
	Clock    clock.Clock
	Guard    *panics.Guard
	Auth     *httpauth.Authenticator
	// Memory and CPU are shared with the RPCs.
	Memory *flowcontrol.Memory
	CPU    *flowcontrol.CPUGate
	// State returns the controller's status, and IsCurrent whether its state follows the cluster's.
	State     func() api.ControllerState
	IsCurrent func() bool
}

// NewHandler returns the handler for all endpoints. Scrapers, pages and each authenticated user have
// separate limits, so that none can starve the others. The probes have none, because refusing one would
// cost as much as answering it.
func NewHandler(cfg Config) http.Handler {
	mux := http.NewServeMux()
	handleProbes(mux, cfg)
	public := newPublicHandler(cfg)
	for _, pattern := range []string{"/ca.pem", "/metrics", "/metrics/", "/sd/"} {
		mux.Handle(pattern, public)
	}

	own := protectAPI(newV1Handler(cfg), cfg, rest.WriteError)
	mux.Handle(v1.Prefix+"/", own)
	mux.Handle("POST /download"+v1.Prefix+"/", http.StripPrefix("/download", httpauth.Download(own)))

	clusterName := func() string { return cfg.Store.Snapshot().Cluster().Name }
	slurm := protectAPI(requireUser(slurmrest.NewHandler(clusterName), cfg, slurmrest.WriteError), cfg, slurmrest.WriteError)
	mux.Handle("/slurm/", slurm)
	mux.Handle("/slurmdb/", slurm)

	pages := http.NewServeMux()
	ui.Register(pages)
	description := slurmrest.NewDescriptionHandler()
	for _, path := range slurmrest.DescriptionPaths() {
		pages.Handle("GET "+path, description)
	}
	cfg.Auth.RegisterOIDC(pages)
	mux.Handle("/", throttle(protectPages(compress(pages), cfg)))

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setSecurityHeaders(w.Header())
		if !cfg.Guard.Do("HTTP request", func() { mux.ServeHTTP(w, r) }, "path", r.URL.Path) {
			writeError(w, r, http.StatusInternalServerError, "internal error; the controller's log has the stack trace")
		}
	})
}

// writeError answers with plain text or, below /api/v1, in that API's format.
func writeError(w http.ResponseWriter, r *http.Request, status int, text string) {
	if strings.HasPrefix(r.URL.Path, v1.Prefix+"/") {
		rest.WriteError(w, r, status, &api.Error{Text: text})
		return
	}
	http.Error(w, text, status)
}

// requireUser authenticates a request, and only then reads its body.
func requireUser(next http.Handler, cfg Config, reject httpauth.ErrorWriter) http.Handler {
	return cfg.Auth.Require(admit(compress(next), cfg, reject), reject)
}

// newV1Handler returns the handler for /api/v1.
func newV1Handler(cfg Config) http.Handler {
	operations := rest.New(func() (uint64, bool) { return cfg.Store.Snapshot().Index(), cfg.IsCurrent() })
	description := sync.OnceValues(rest.Description)
	mux := http.NewServeMux()
	mux.Handle("/", requireUser(operations, cfg, rest.WriteError))
	cfg.Auth.RegisterSessions(mux, rest.WriteError)
	cfg.Auth.RegisterGateway(mux, cfg.Identity, rest.WriteError)
	mux.Handle("GET "+v1.Prefix+"/openapi.json", throttle(compress(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := description()
		if err != nil {
			rest.WriteError(w, r, http.StatusInternalServerError, &api.Error{Text: err.Error()})
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.Write(body)
	}))))
	return mux
}

// handleProbes adds the health checks to mux. They need neither authentication nor TLS.
func handleProbes(mux *http.ServeMux, cfg Config) {
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) {
		if err := cfg.Store.Err(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Access-Control-Allow-Origin", "*") // for the pages of other controllers
		switch state := cfg.State(); {
		case state.IsReady():
			fmt.Fprintln(w, "ok")
		case state == api.ControllerLedgerIncomplete: // the ledger knows more
			http.Error(w, cfg.Ledger.CatchingUpError(cfg.Ledger.Missing(cfg.Store.Snapshot())).Error(), http.StatusServiceUnavailable)
		default:
			http.Error(w, state.Describe(cfg.Name), http.StatusServiceUnavailable)
		}
	})
}

// newPublicHandler returns the handler for the other endpoints that need neither authentication nor TLS.
func newPublicHandler(cfg Config) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /ca.pem", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/x-pem-file")
		w.Write(cfg.Identity.AuthorityPEM())
	})
	handleMetrics(mux, cfg)
	return throttle(mux)
}

// Run serves handler over HTTPS and plain HTTP on cfg.Address until ctx is canceled. If it cannot listen, it logs
// the error and keeps trying: a port that another program holds must not stop the controller.
func Run(ctx context.Context, cfg Config, handler http.Handler, certificates *httpserver.Certificates, log *slog.Logger) {
	var logged string
	for {
		err := listenAndServe(ctx, cfg, handler, certificates, log)
		cfg.Listener = nil
		if ctx.Err() != nil {
			return
		}
		if err.Error() != logged {
			logged = err.Error()
			log.Error("failed to serve HTTP; free the port or change http_port in cluster.toml",
				"address", cfg.Address, "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-cfg.Clock.After(httpserver.RetryDelay):
		}
	}
}

// listenAndServe serves handler until ctx is canceled or the listener fails. It always returns an
// error.
func listenAndServe(ctx context.Context, cfg Config, handler http.Handler, certificates *httpserver.Certificates, log *slog.Logger) (err error) {
	listener := cfg.Listener
	if listener == nil {
		if listener, err = net.Listen("tcp", cfg.Address); err != nil {
			return err
		}
	}
	log.Info("serving HTTP", "address", listener.Addr())
	return httpserver.ServeDual(ctx, listener, handler, certificates, httpserver.BrowserBudget, log)
}

// isTrusted reports whether the client of r may see the names of users, accounts and jobs.
func isTrusted(r *http.Request, cluster *settings.Cluster) bool {
	if httpserver.ClientAddress(r).IsLoopback() && (r.TLS != nil || isOwnHost(r.Host, cluster)) {
		return true
	}
	return httpserver.IsFrom(r, cluster.HTTP.TrustedNetworks)
}

// isOwnHost reports whether the Host header of a request is an address or a name of this host. Any
// other name may belong to a site that points it at the loopback interface, so that its pages can read the
// response (DNS rebinding).
func isOwnHost(header string, cluster *settings.Cluster) bool {
	host := (&url.URL{Host: header}).Hostname()
	if _, err := netip.ParseAddr(host); err == nil || host == "localhost" {
		return true
	}
	if public, err := url.Parse(cluster.HTTP.PublicURL); err == nil && public.Hostname() == host {
		return true
	}
	own, err := os.Hostname()
	return err == nil && host == own
}
