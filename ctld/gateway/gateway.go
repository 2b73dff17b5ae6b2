// Package gateway is the reverse proxy of musterd gateway, which gives services and exposed jobs a stable address.
//
// It keeps a copy of the routes and revocations that a controller streams to it, and checks credentials against that copy
// and the cluster's CA. No request involves a controller, unless it waits for an idle service to start. It reaches a
// replica only through the daemon of the replica's node.
package gateway

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/rpc"
	"muster/internal/budget"
	"muster/internal/httpserver"
	"muster/internal/logbuf"
	"muster/internal/nss"
)

const (
	// requestCost is the memory of a request whose client does not read: buffers, goroutines and a full streamWindow.
	requestCost = 160 << 10
	// requestBudget lets one caller keep about 2,400 requests open.
	requestBudget = 768 << 20
	// startupWait is how long a request waits for the first routes after the gateway has started.
	startupWait = 3 * time.Second
	// reservedPrefix begins the paths that the gateway answers itself at each service's address.
	reservedPrefix = "/.muster/"
)

// Config configures Run.
type Config struct {
	Identity    *identity.Identity // of a controller or login host
	Controllers []string           // addresses; the others are discovered
	Listener    net.Listener
	// MetricsListener serves /metrics and /readyz. It may be nil.
	MetricsListener net.Listener
	// LookUpUser is the host's name service.
	LookUpUser func(ctx context.Context, name string) (nss.User, error)
	Log        *slog.Logger
}

// Run serves until ctx is canceled, a listener fails or a controller rejects the host's certificate. It closes the listeners.
func Run(ctx context.Context, cfg Config) error {
	transport := rpc.NewTransport(cfg.Identity)
	nodes := &nodeDialer{transport: transport, conns: map[nodeAddress]*nodeConn{}}
	s := newServer(cfg, nodes.connect)
	link := newLink(cfg, transport, s.table, s.https)
	defer link.close()
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var tasks sync.WaitGroup
	tasks.Go(func() { stop(link.followRoutes(running)) })
	tasks.Go(func() { stop(link.reportLoad(running)) })
	if cfg.MetricsListener != nil {
		cfg.Log.Info("serving metrics", "address", cfg.MetricsListener.Addr())
		tasks.Go(func() { stop(httpserver.Serve(running, cfg.MetricsListener, s.metrics.handler(), cfg.Log)) })
	}
	cfg.Log.Info("serving HTTP", "address", cfg.Listener.Addr())
	stop(s.serve(running, cfg))
	tasks.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return context.Cause(running)
}

// server handles the requests of clients.
type server struct {
	log     *slog.Logger
	table   *table
	auth    *authenticator
	memory  *budget.Pool
	metrics *metrics
	buffers bufferPool
	https   *httpserver.Certificates

	replicaWait time.Duration
}

func newServer(cfg Config, connect connector) *server {
	t := newTable(connect)
	files := func() (certFile, keyFile string) {
		settings := t.currentSettings()
		return settings.CertFile, settings.KeyFile
	}
	return &server{
		log:     cfg.Log,
		table:   t,
		auth:    newAuthenticator(cfg, t),
		memory:  budget.NewPool(func() int64 { return requestBudget }),
		metrics: newMetrics(t),
		https:   &httpserver.Certificates{Files: files, Fallback: cfg.Identity.Certificate(), Log: cfg.Log},

		replicaWait: replicaWait,
	}
}

func (s *server) serve(ctx context.Context, cfg Config) error {
	return httpserver.ServeDual(ctx, cfg.Listener, s, s.https, httpserver.GatewayBudget, cfg.Log)
}

// ServeHTTP implements http.Handler.
func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if refused := s.handle(w, r); refused != nil {
		s.metrics.countRefusal(refused.status)
		if slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound}, refused.status) { // the last hides a service
			s.log.Warn(logbuf.Refused, "host", httpserver.ClientAddress(r), "method", "HTTP", "err", fmt.Sprintf("%.200s", refused.message))
		}
		refused.write(w, r)
	}
}

// handle responds to a request, or returns why it does not.
func (s *server) handle(w http.ResponseWriter, r *http.Request) *refusal {
	if !s.table.awaitLoaded(r.Context(), startupWait) {
		return refuse(http.StatusServiceUnavailable, "the gateway has not reached a controller since it started; retry")
	}
	to, refused := parseTarget(s.table.currentSettings().URL, r)
	if refused != nil {
		return refused
	}
	if !httpserver.IsConfidential(r, s.table.currentSettings().URL) {
		return requireTLS(w, r, to)
	}
	if to.hasOrigin() && to.path == api.GatewaySignInPath {
		return s.auth.finishSignIn(w, r, to)
	}
	caller, refused := s.auth.authenticate(r, to)
	if refused != nil && refused.status == http.StatusUnauthorized && to.hasOrigin() && isPageLoad(r) {
		return s.auth.startSignIn(w, r, to)
	}
	if refused != nil {
		return refused
	}
	route, refused := s.table.authorize(caller, to.label, time.Now())
	// A user with the owner's UID and another name may have got it after the owner's account was deleted.
	if refused == nil && (caller.isKey || caller.user.UID == route.OwnerUID && caller.user.User != route.Owner) {
		refused = s.auth.checkUser(r.Context(), route.Owner, route.OwnerUID)
	}
	if refused != nil {
		return refused
	}
	if caller.isKey {
		s.table.noteUse(route, caller.hash, time.Now())
	}
	client, group := caller.budgetOwner(route)
	httpserver.SetUser(r, client)
	memory := s.memory.OpenInGroup(client, group)
	defer memory.Close()
	if memory.Charge(requestCost) != nil {
		return refuse(http.StatusTooManyRequests, "%s has too many open requests at this gateway; retry when some have ended", client)
	}
	switch {
	case to.path == reservedPrefix+"endpoints":
		writeJSON(w, http.StatusOK, s.table.endpoints(to.label))
	case strings.HasPrefix(to.path, reservedPrefix):
		return refuse(http.StatusNotFound, "the paths under %s belong to the gateway", reservedPrefix)
	case caller.grant == nil || !httpserver.InterceptLink(w, r, to.origin):
		e := &exchange{server: s, to: to, caller: caller, isGuest: !caller.isKey && caller.user.UID != route.OwnerUID}
		e.run(w, r, route)
	}
	return nil
}

// requireTLS sends a browser to HTTPS. Other clients have already exposed their credentials, and must notice.
func requireTLS(w http.ResponseWriter, r *http.Request, to *target) *refusal {
	if isPageLoad(r) && to.hasOrigin() && to.isHTTPS {
		redirect(w, to.origin+r.URL.RequestURI())
		return nil
	}
	return refuse(http.StatusForbidden, "TLS is required; use an https address")
}
