package ctld

import (
	"context"
	"net/http"
	"sync"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/handler/query"
	"muster/ctld/httpauth"
	"muster/ctld/metrics"
	"muster/ctld/service"
	"muster/ctld/web"
	"muster/internal/wire"
)

// liveMetricsTimeout bounds how long an unresponsive leader delays the scrape of a follower.
const liveMetricsTimeout = 500 * time.Millisecond

// serveHTTP serves the HTTP endpoints until ctx is canceled.
func (c *Controller) serveHTTP(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { c.guard.Restart(ctx, "job counters", c.exporter().Run) })
	web.Run(ctx, c.cfg.Web, c.webHandler(), c.clock, c.log)
}

func (c *Controller) webHandler() http.Handler {
	return web.NewHandler(web.Config{
		Name:    c.cfg.Name,
		Address: c.cfg.Web,
		Core:    c,
		Methods: c.methods,
		Store:   c.store,
		Ledger:  c.ledger,
		Metrics: c.exporter().Endpoints(),
		Clock:   c.clock,
		Guard:   c.guard,
		Auth:    &httpauth.Authenticator{Identity: c.authorizer.Identity, Clock: c.clock, Transport: c.callForHTTP},
		IsStale: func() bool { return !c.isLeader() && !c.isCaughtUp() },
	})
}

// callForHTTP implements gateway.Transport.
func (c *Controller) callForHTTP(ctx context.Context, caller api.Caller, call *api.Call, onChunk func([]byte) error) (*api.End, error) {
	m, ok := c.methods[call.Method]
	if !ok {
		return nil, api.Errorf(api.ErrUnknownCall, "this controller does not support the RPC %q", call.Method)
	}
	start := c.clock.Now()
	defer c.metrics.TrackCall(m.Name)()
	defer func() { c.metrics.ObserveCall(m.Name, &caller, c.clock.Now().Sub(start)) }()
	in := &pb.CallRequest{Call: wire.Encode(nil, call)}
	stream := &callbackStream{ctx: ctx, onChunk: onChunk}
	err := c.route(ctx, in, &service.Request{Call: *call, Caller: caller}, m, stream)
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
		Live:        c.liveMetrics,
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
	if err := c.callPeer(ctx, c.store.Leader(), &api.Call{Method: api.MethodLiveMetrics, Read: api.ReadLive}, &live); err != nil {
		c.log.Debug("failed to fetch metrics from the leader", "err", err)
		return nil
	}
	return &live
}
