package ctld

import (
	"context"
	"errors"
	"sync"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/auth/authz"
	"muster/ctld/handler/query"
	"muster/ctld/http/httpauth"
	"muster/ctld/http/web"
	"muster/ctld/read/metrics"
	"muster/ctld/service"
	"muster/internal/diskspace"
	"muster/internal/panics"
	"muster/internal/wire"
)

// liveMetricsTimeout bounds how long an unresponsive leader delays the scrape of a follower.
const liveMetricsTimeout = 500 * time.Millisecond

// serveHTTP serves the HTTP endpoints until ctx is canceled.
func (c *Controller) serveHTTP(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { c.guard.Restart(ctx, "job counters", c.exporter().Run) })
	cfg := c.webConfig()
	web.Run(ctx, cfg, web.NewHandler(cfg), c.https, c.log)
}

func (c *Controller) httpsFiles() (certFile, keyFile string) {
	http := &c.Snapshot().Cluster().HTTP
	return http.CertFile, http.KeyFile
}

func (c *Controller) webConfig() web.Config {
	return web.Config{
		Name:      c.cfg.Name,
		Address:   c.cfg.Web,
		Listener:  c.cfg.WebListener,
		Core:      c,
		Identity:  c.id,
		Store:     c.store,
		Ledger:    c.ledger,
		Metrics:   c.exporter().Endpoints(),
		Clock:     c.clock,
		Guard:     c.guard,
		Auth:      c.newAuthenticator(),
		Memory:    c.memory,
		CPU:       c.cpuGate,
		State:     c.state,
		IsCurrent: func() bool { return c.refusal.Load() == nil && (c.isLeader() || c.isCaughtUp()) },
	}
}

func (c *Controller) newAuthenticator() *httpauth.Authenticator { return httpauth.New(c.authConfig()) }

func (c *Controller) authConfig() httpauth.Config {
	return httpauth.Config{
		Cluster:             c,
		Authority:           c.id.AuthorityID(),
		CatchUp:             c.catchUp,
		VerifyToken:         c.authorizer.VerifyToken,
		LookUpCaller:        c.authorizer.LookUpCaller,
		LookUpOwner:         c.authorizer.LookUpOwner,
		UserTransport:       c.callForHTTP,
		ControllerTransport: c.callAsController,
		Log:                 c.log,
	}
}

// callAsController is the httprpc.Transport of the controller's own RPCs. caller is the user whom they concern.
func (c *Controller) callAsController(ctx context.Context, caller api.Caller, call *api.Call, onChunk func([]byte) error) (*api.End, error) {
	return c.callForHTTP(ctx, asController(caller), call, onChunk)
}

// callForHTTP is the httprpc.Transport of authenticated HTTP clients.
func (c *Controller) callForHTTP(ctx context.Context, caller api.Caller, call *api.Call, onChunk func([]byte) error) (*api.End, error) {
	m, ok := c.methods[call.Method]
	if !ok {
		return nil, api.Errorf(api.ErrUnknownCall, "this controller does not support the RPC %q", call.Method)
	}
	if err := authz.Permit(&caller, m.MethodInfo); err != nil {
		c.logDenial(&caller, m.Name)
		return &api.End{Err: err}, nil
	}
	start := c.clock.Now()
	defer c.metrics.TrackCall(m.MethodInfo)()
	defer func() { c.metrics.ObserveCall(m.Name, &caller, c.clock.Now().Sub(start)) }()
	in := &pb.CallRequest{Call: wire.Encode(nil, call)}
	stream := &callbackStream{ctx: ctx, onChunk: onChunk}
	err := c.guard.Run("request", func() error {
		return c.route(ctx, in, &service.Request{Call: *call, Caller: caller}, m, stream)
	}, "method", m.Name, "uid", caller.UID, "from", caller.Host)
	if _, panicked := errors.AsType[*panics.Error](err); panicked {
		return &api.End{Err: toAPIError(err)}, nil
	}
	return &stream.end, err
}

// callbackStream is a replyStream that passes the response to a function.
type callbackStream struct {
	ctx     context.Context
	onChunk func([]byte) error
	end     api.End
}

// Send implements replyStream.
func (s *callbackStream) Send(m *pb.CallReply) error {
	if len(m.End) > 0 {
		return wire.Decode(m.End, &s.end)
	}
	if len(m.Chunk) == 0 {
		return nil // a keepalive
	}
	return s.onChunk(m.Chunk)
}

// Context implements replyStream.
func (s *callbackStream) Context() context.Context { return s.ctx }

func (c *Controller) exporter() *metrics.Exporter {
	return &metrics.Exporter{
		Core:        c,
		Store:       c.store,
		Ledger:      c.ledger,
		Recorder:    c.metrics,
		StalenessMS: c.stalenessMS,
		State:       c.state,
		Live:        c.liveMetrics,
		Expiries:    c.listExpiries,
		DiskSpace: func() (free, total int64, err error) {
			space, err := diskspace.Of(c.cfg.Data)
			return space.Free, space.Total, err
		},
	}
}

// liveMetrics returns the figures that only the leader has, or nil if it cannot be reached.
func (c *Controller) liveMetrics(ctx context.Context) *api.LiveMetrics {
	if c.isLeader() {
		return query.LiveMetrics(c)
	}
	ctx, cancel := context.WithTimeout(ctx, liveMetricsTimeout)
	defer cancel()
	var live api.LiveMetrics
	if err := callPeer(ctx, c, c.store.Leader(), api.MethodLiveMetrics.At(api.ReadLive), nil, &live); err != nil {
		c.log.Debug("failed to fetch metrics from the leader", "err", err)
		return nil
	}
	return &live
}
