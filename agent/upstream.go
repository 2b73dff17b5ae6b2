package agent

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/coalesce"
	"muster/internal/retry"
	"muster/internal/wire"
)

// retryTimeout is how long the agent retries before returning an error to the client, which may
// keep retrying. responseTimeout is how long a controller may stay silent before another is tried.
// Retries are safe because writes carry a request ID.
const (
	retryTimeout    = 10 * time.Second
	responseTimeout = 5 * time.Second
)

// longPollSilence is how long a controller may stay silent during a long poll. It allows for one late keepalive.
const longPollSilence = 2*api.LongPollKeepalive + time.Second

// A read that any controller can serve moves on after spreadTimeout of silence. A controller that
// fails a request then gets no such reads for a while: for silentPenalty, which outlasts gRPC's
// detection of a dead connection, or for failurePenalty if it failed promptly.
const (
	spreadTimeout  = 500 * time.Millisecond
	silentPenalty  = 30 * time.Second
	failurePenalty = time.Second
)

// routing selects the controller that gets the first attempt of a request.
type routing int

const (
	toLeader     routing = iota // the leader, if it is known
	toLastUsed                  // the same controller as before, which differs between hosts
	toNextInTurn                // each controller in turn
)

// controllerIdleTimeout is how long a compute node keeps unused controller connections. Otherwise
// thousands of nodes would each hold several for nothing.
const controllerIdleTimeout = 5 * time.Minute

// upstream holds a connection to each controller and chooses one for each request. On compute
// nodes, which make few requests, connections are established on demand.
type upstream struct {
	transport rpc.Transport
	log       *slog.Logger

	spreadTimeout time.Duration // the constant of that name, except in tests

	sharedPing coalesce.Group[*api.PingReply] // shared by all requests that wait during an outage

	mu     sync.Mutex
	conns  []*controller
	leader string // address of the last known leader
	next   int    // index at which pick starts searching
	turn   int    // index at which pickInTurn starts searching
}

// controller is the connection to one controller.
type controller struct {
	addr   string
	conn   *grpc.ClientConn
	client pb.ControllerClient
	mux    *muxDialer // nil if every request gets its own stream

	name           atomic.Value              // string, from its certificate; unset until the first handshake
	penalizedUntil time.Time                 // pickInTurn skips it until then; guarded by upstream.mu
	silentAt       atomic.Pointer[time.Time] // when it last let responseTimeout or longPollSilence pass
}

// remainingPenalty returns for how much longer the controller is avoided because it has kept a request waiting in vain,
// although it may still seem connected.
func (c *controller) remainingPenalty(now time.Time) time.Duration {
	if at := c.silentAt.Load(); at != nil {
		return max(silentPenalty-now.Sub(*at), 0)
	}
	return 0
}

// knownName returns the controller's name, or "" if the agent has never reached it.
func (c *controller) knownName() string {
	name, _ := c.name.Load().(string)
	return name
}

// call sends a request, on the multiplexed stream if possible.
func (c *controller) call(ctx context.Context, r *pb.CallRequest, method api.MethodInfo) (replyStream, error) {
	if c.mux != nil && canMultiplex(method, r) {
		stream, err := c.mux.get()
		if err != nil {
			return nil, err
		}
		return stream.call(ctx, r), nil
	}
	return c.client.Call(ctx, r)
}

func newUpstream(transport rpc.Transport, addrs []string, log *slog.Logger) (*upstream, error) {
	u := &upstream{transport: transport, log: log, spreadTimeout: spreadTimeout}
	// Spread agents over the controllers by a stable hash of their name.
	h := fnv.New32a()
	h.Write([]byte(transport.Identity.Name))
	u.next = int(h.Sum32() % 1021)
	u.turn = u.next
	return u, u.setAddrs(addrs)
}

// setAddrs replaces the set of controllers, keeping existing connections to those that remain.
func (u *upstream) setAddrs(addrs []string) error {
	if len(addrs) == 0 {
		return errors.New("agent: no controller addresses configured")
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	var conns []*controller
	for _, addr := range addrs {
		if i := slices.IndexFunc(u.conns, func(c *controller) bool { return c.addr == addr }); i >= 0 {
			conns = append(conns, u.conns[i])
			continue
		}
		c, err := u.connect(addr)
		if err != nil {
			return err
		}
		conns = append(conns, c)
	}
	for _, c := range u.conns {
		if !slices.Contains(conns, c) {
			c.conn.Close()
		}
	}
	u.conns = conns
	return nil
}

func (u *upstream) connect(addr string) (*controller, error) {
	var opts []grpc.DialOption
	if u.transport.Identity.Role == identity.Compute {
		opts = append(opts, grpc.WithIdleTimeout(controllerIdleTimeout))
	}
	c := &controller{addr: addr}
	conn, err := u.transport.DialObserved(addr, func(name string) { c.name.Store(name) }, opts...)
	if err != nil {
		return nil, fmt.Errorf("controller %s: %w", addr, err)
	}
	c.conn = conn
	c.client = pb.NewControllerClient(conn)
	if u.transport.Identity.Role != identity.Compute { // on a compute node an open stream would defeat the idle timeout
		conn.Connect()
		c.mux = &muxDialer{client: c.client}
	}
	return c, nil
}

func (u *upstream) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, c := range u.conns {
		c.conn.Close()
	}
}

// pick chooses a connected controller: the leader if wantLeader is set and it is known, otherwise
// the one used last or the one after it. Failing those, it returns the one whose silence is the longest ago,
// then avoid, and nil if none is connected.
func (u *upstream) pick(wantLeader bool, avoid *controller) *controller {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	rank := func(c *controller) time.Duration { // the lowest wins
		switch penalty := c.remainingPenalty(now); {
		case c == avoid:
			return silentPenalty + 1
		case penalty > 0: // all of them are silent after this host was cut off, so none may be ruled out
			return penalty
		case wantLeader && c.addr == u.leader:
			return -1
		}
		return 0
	}
	best := -1
	for i := range u.conns {
		at := (u.next + i) % len(u.conns)
		c := u.conns[at]
		if c.conn.GetState() != connectivity.Ready {
			c.conn.Connect()
		} else if best < 0 || rank(c) < rank(u.conns[best]) {
			best = at
		}
	}
	if best < 0 {
		return nil
	}
	if !wantLeader {
		u.next = best
	}
	return u.conns[best]
}

// pickInTurn returns the next connected controller that is not penalized, or nil if there is none.
func (u *upstream) pickInTurn(now time.Time) *controller {
	u.mu.Lock()
	defer u.mu.Unlock()
	for range u.conns {
		u.turn = (u.turn + 1) % len(u.conns)
		c := u.conns[u.turn]
		if c.conn.GetState() != connectivity.Ready {
			c.conn.Connect()
			continue
		}
		if !now.Before(c.penalizedUntil) && c.remainingPenalty(now) == 0 {
			return c
		}
	}
	return nil
}

// pickForAttempt returns the controller for an attempt, or nil if none is connected, and how long
// that controller may stay silent. failed is the controller of the previous attempt, if any.
func (u *upstream) pickForAttempt(target routing, failed *controller) (*controller, time.Duration) {
	if target == toNextInTurn && failed == nil {
		if c := u.pickInTurn(time.Now()); c != nil {
			return c, u.spreadTimeout
		}
	}
	return u.pick(target != toLastUsed, failed), responseTimeout
}

// controllers returns the current connections. The caller must not modify the slice.
func (u *upstream) controllers() []*controller {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.conns
}

// maxControllers bounds the number of controllers that an agent tracks.
const maxControllers = 32

// setLeader records the leader's address and connects to it if it is new. This is the only way a
// login host learns of new controllers.
func (u *upstream) setLeader(addr string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, c := range u.conns {
		if strings.HasPrefix(c.addr, addr+",") { // a controller with several addresses is known by its first
			addr = c.addr
		}
	}
	duplicate := slices.ContainsFunc(u.conns, func(c *controller) bool { return c.addr == addr })
	if !duplicate && len(u.conns) < maxControllers {
		if c, err := u.connect(addr); err == nil {
			u.conns = append(slices.Clip(u.conns), c)
		}
	}
	if slices.ContainsFunc(u.conns, func(c *controller) bool { return c.addr == addr }) {
		u.leader = addr
	}
}

// markFailed makes the next pick start after the controller c, which has failed an attempt after
// the given time, and penalizes it.
func (u *upstream) markFailed(c *controller, elapsed time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	penalty := failurePenalty
	if elapsed >= u.spreadTimeout {
		penalty = silentPenalty
	}
	c.penalizedUntil = time.Now().Add(penalty)
	if u.leader == c.addr {
		u.leader = ""
	}
	if i := slices.Index(u.conns, c); i >= 0 {
		u.next = i + 1
	}
}

// waitForStateChange waits briefly for any controller connection to change state.
func (u *upstream) waitForStateChange(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	conns := u.controllers()
	changed := make(chan struct{}, len(conns))
	var watching sync.WaitGroup
	for _, c := range conns {
		watching.Go(func() {
			if c.conn.WaitForStateChange(ctx, c.conn.GetState()) {
				changed <- struct{}{}
			}
		})
	}
	select {
	case <-changed:
	case <-ctx.Done():
	}
	cancel()
	watching.Wait()
}

// forward sends a request and passes each chunk of the response to relay; an empty chunk is a
// keepalive. It tries the controllers in turn until one responds or retryTimeout passes.
// Controller and transport failures are returned in the End; an error means that relay failed, the
// response was malformed or ctx was canceled.
func (u *upstream) forward(ctx context.Context, r *pb.CallRequest, method api.MethodInfo, target routing, relay func([]byte) error) (*api.End, error) {
	start := time.Now()
	deadline := start.Add(retryTimeout)
	var end *api.End // the most recent failure
	var failed *controller
	mayBeApplied := false
	backoff := newBackoff()
	for try := 0; ; try++ {
		if c, timeout := u.pickForAttempt(target, failed); c == nil {
			u.waitForStateChange(ctx)
		} else {
			sent := r
			if try > 0 {
				sent = asRetry(r, time.Since(start))
			}
			sentAt := time.Now()
			got, relayed, err := forwardOnce(ctx, c, sent, method, timeout, relay)
			if err != nil {
				return nil, err
			}
			mayBeApplied = mayBeApplied || got.MayBeApplied
			got.MayBeApplied = mayBeApplied
			if got.Err == nil || got.Err.Kind != api.ErrUnavailable {
				c.silentAt.Store(nil)
				if got.Leader != "" {
					u.setLeader(got.Leader)
				}
				return got, nil
			}
			u.log.Debug("agent: controller unavailable; retrying", "controller", c.addr, "method", method.Name, "err", got.Err.Text)
			end = got
			failed = c
			if method.LongPoll {
				u.markFailed(c, 0) // its silence until now was expected
			} else {
				u.markFailed(c, time.Since(sentAt))
			}
			if relayed { // only the client can start over
				return got, nil
			}
		}
		if !backoff.WaitBefore(ctx, deadline) {
			if end == nil {
				end = unavailable("no controller is reachable (%s)", u.addresses())
			}
			if u.isRejected(ctx) {
				end.Err = api.Errorf(api.ErrDenied, "the controllers reject this host's certificate")
				end.Err.Hint = "it was revoked or has expired; an administrator must run muster join on this host"
			}
			return end, ctx.Err()
		}
	}
}

// isRejected reports whether most controllers refuse this host's certificate, which no retry mends. A single one may
// be out of date.
func (u *upstream) isRejected(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	conns := u.controllers()
	count := 0
	for _, c := range conns {
		if c.conn.GetState() != connectivity.TransientFailure {
			continue
		}
		if _, err := c.client.Calls(ctx); rpc.IsCertificateRejected(err) { // fails at once, with the connection's error
			count++
		}
	}
	return 2*count > len(conns)
}

// asRetry returns a copy of r marked as a retry, with its age increased by since. Controllers look
// up the stored result of a request only for retries.
func asRetry(r *pb.CallRequest, since time.Duration) *pb.CallRequest {
	var call api.Call
	if err := wire.Decode(r.Call, &call); err != nil {
		return r // let the controller report the error
	}
	call.AgeMS += uint64(since.Milliseconds()) + 1
	return &pb.CallRequest{Call: wire.Encode(nil, &call), Caller: r.Caller, Hops: r.Hops}
}

func (u *upstream) addresses() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	var out []string
	for _, c := range u.conns {
		out = append(out, c.addr)
	}
	return out
}

// forwardOnce makes one attempt on one controller. relayed reports whether any chunk was passed to
// relay. The first reply must arrive within firstTimeout, except that a long poll may be silent for
// longPollSilence at any time. Transport errors are returned in end, not in err.
func forwardOnce(ctx context.Context, c *controller, r *pb.CallRequest, method api.MethodInfo, firstTimeout time.Duration, relay func([]byte) error) (end *api.End, relayed bool, err error) {
	callCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := firstTimeout // the current one
	if method.LongPoll {
		limit = longPollSilence
	}
	timeout := time.AfterFunc(limit, func() { cancel(errNoResponse) })
	defer timeout.Stop()
	stream, err := c.call(callCtx, r, method)
	isSent := err == nil
	hadKeepalive := false
	for err == nil {
		var reply *pb.CallReply
		reply, err = stream.Recv()
		if err != nil {
			break
		}
		if reply.End == nil && len(reply.Chunk) == 0 {
			limit = max(limit, responseTimeout)
			if method.LongPoll || !relayed { // otherwise no other controller can take over, so it is better to wait
				timeout.Reset(limit)
			}
			// The client of a long poll only needs to know that it is being served. More would fill the socket of one
			// that is suspended.
			if method.LongPoll && hadKeepalive {
				continue
			}
			hadKeepalive = true
			if err := relay(nil); err != nil {
				return nil, relayed, err
			}
			continue
		}
		if reply.End == nil {
			relayed = true
			timeout.Stop()
			if err := relay(reply.Chunk); err != nil {
				return nil, relayed, err
			}
			if method.LongPoll {
				timeout.Reset(limit)
			}
			continue
		}
		end = new(api.End)
		if err := wire.Decode(reply.End, end); err != nil {
			return nil, relayed, fmt.Errorf("controller %s: %w", c.addr, err)
		}
	}
	// gRPC can notice the deadline before ctx does, which must not count as a failure of the controller.
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		<-ctx.Done()
	}
	switch {
	case end != nil:
		return end, relayed, nil
	case ctx.Err() != nil:
		return nil, relayed, ctx.Err()
	case errors.Is(err, io.EOF): // a zero End encodes to no bytes
		return &api.End{}, relayed, nil
	}
	if errors.Is(context.Cause(callCtx), errNoResponse) {
		err = errNoResponse
		if limit >= responseTimeout {
			c.silentAt.Store(new(time.Now()))
		}
	}
	end = transportFailure(c.addr, err)
	end.MayBeApplied = isSent
	return end, relayed, nil
}

// errNoResponse cancels an attempt on a controller that does not respond in time.
var errNoResponse = errors.New("timed out waiting for a response")

// transportFailure converts a gRPC error to the End of a response.
func transportFailure(addr string, err error) *api.End {
	switch message := status.Convert(err).Message(); transportErrorKind(err) {
	case api.ErrDenied:
		return &api.End{Err: api.Errorf(api.ErrDenied, "%s", message)}
	case api.ErrInvalid:
		return &api.End{Err: api.Errorf(api.ErrInvalid, "controller %s: %s", addr, message)}
	default:
		return unavailable("controller %s: %s", addr, message)
	}
}

// transportErrorKind classifies a gRPC error as api.ErrDenied, api.ErrInvalid or, if another try may succeed,
// api.ErrUnavailable.
func transportErrorKind(err error) api.ErrorKind {
	switch status.Code(err) {
	case codes.PermissionDenied, codes.Unauthenticated:
		return api.ErrDenied
	case codes.ResourceExhausted, codes.InvalidArgument, codes.OutOfRange:
		return api.ErrInvalid
	default:
		return api.ErrUnavailable
	}
}

func unavailable(format string, args ...any) *api.End {
	e := api.Errorf(api.ErrUnavailable, format, args...)
	e.Hint = "check that the controllers are running: run `scontrol ping` or see their logs"
	return &api.End{Err: e}
}

// newBackoff returns the waits between the tries of a call to the controllers.
func newBackoff() retry.Backoff {
	return retry.Backoff{Min: 7500 * time.Microsecond, Max: 480 * time.Millisecond}
}
