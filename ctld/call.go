package ctld

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/ctld/auth/authz"
	"muster/ctld/flowcontrol"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/internal/logbuf"
	"muster/internal/panics"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// minCPUSlots is how many requests of one user may compute at once on a host with few CPUs.
const minCPUSlots = 4

// maxLoggedName bounds the bytes of a user name in the log, since a host can claim any.
const maxLoggedName = 64

// replyStream is the stream on which the response to a client RPC is sent.
type replyStream interface {
	Send(*pb.CallReply) error
	Context() context.Context
}

// serveCall decodes, authorizes and routes one client RPC. Errors of the RPC are
// sent to the client in the final reply; the returned error is a gRPC or stream error.
func (c *Controller) serveCall(in *pb.CallRequest, stream replyStream) error {
	ctx := stream.Context()
	peer, ok := rpc.PeerFromContext(ctx)
	if !ok {
		return status.Error(codes.Unauthenticated, "the connection has no peer identity")
	}
	var r service.Request
	if err := errors.Join(wire.Decode(in.Call, &r.Call), wire.DecodeUntrusted(in.Caller, &r.Caller)); err != nil {
		return sendError(stream, api.Errorf(api.ErrInvalid, "malformed request: %v", err))
	}
	m, ok := c.methods[r.Method]
	if !ok {
		return sendError(stream, api.Errorf(api.ErrUnknownCall, "controller %s, which runs Muster %s, does not support the RPC %q from a command for version %d",
			c.cfg.Name, version.String(), r.Method, r.Version))
	}
	start := c.clock.Now()
	done := c.metrics.TrackCall(m.MethodInfo)
	defer done()
	defer func() {
		elapsed := c.clock.Now().Sub(start)
		c.metrics.ObserveCall(m.Name, &r.Caller, elapsed)
		// The log buffer keeps debug lines at any level, but is only searched by job.
		if c.LogLevel() <= slog.LevelDebug {
			c.log.Debug("served RPC", "method", m.Name, "uid", r.Caller.UID, "host", r.Caller.Host, "from", peer.String(), "duration", elapsed)
		}
	}()
	err := c.guard.Run("request", func() error {
		if err := c.authorizer.Authorize(ctx, peer, job.Time(rpc.PeerIssuedAt(ctx)), &r, m); err != nil {
			if err.IsDenial() {
				c.logDenial(&r.Caller, m.Name)
			}
			// Count the RPC as nobody's, so that a host cannot create counters for invented users.
			r.Caller = authz.Nobody("")
			rpc.ThrottleDenial(ctx)
			return sendError(stream, err)
		}
		if m.Name == api.MethodWatchRoutes.Name {
			var request api.RouteRequest
			if err := wire.DecodeUntrusted(r.Body, &request); err != nil {
				return sendError(stream, api.Errorf(api.ErrInvalid, "malformed request: %v", err))
			}
			defer c.expiries.Track(api.ExpiryGateway, peer.Name, request.Certificate)()
			defer c.builds.add(api.DaemonGateway, peer.Name, in.Build)()
		}
		if m.LongPoll {
			ctx, cancel := c.authorizer.WhileValid(ctx, r.Caller.Origin, r.Token)
			defer cancel()
			return c.route(ctx, in, &r, m, stream)
		}
		return c.route(ctx, in, &r, m, stream)
	}, "method", m.Name, "uid", r.Caller.UID, "from", peer.Name)
	if _, panicked := errors.AsType[*panics.Error](err); panicked {
		return sendError(stream, toAPIError(err)) // an internal error, which clients do not retry
	}
	return err
}

// logDenial records that a caller lacks a permission. The line holds nothing from the request's body, which could be
// secret, and would keep the log from counting repetitions.
func (c *Controller) logDenial(caller *api.Caller, method string) {
	c.log.Warn(logbuf.Refused, "user", english.Truncate(caller.User, maxLoggedName), "uid", caller.UID, "host", caller.Host, "method", method)
}

// route serves an authorized RPC locally or forwards it to the leader, within its user's budget.
func (c *Controller) route(ctx context.Context, in *pb.CallRequest, r *service.Request, m service.Method, stream replyStream) error {
	if refusal := c.refusal.Load(); refusal != nil && !m.WithoutQuorum {
		return sendError(stream, refusal)
	}
	r.Memory = c.memory.Open(&r.Caller)
	defer r.Memory.Close()
	if err := r.Memory.Charge(flowcontrol.RequestCost + flowcontrol.Copies*(len(in.Call)+len(in.Caller))); err != nil {
		return sendError(stream, toAPIError(err))
	}
	local, err := c.canServeLocally(ctx, r, m)
	if err != nil {
		return sendError(stream, toAPIError(err))
	}
	if m.LongPoll {
		keepalive := startLongPollKeepalive(stream)
		defer keepalive.stop()
		stream = keepalive
		var leave func()
		ctx, leave = c.waits.join(ctx)
		defer leave()
	}
	if m.ReadOnly && !m.LongPoll {
		keepalive := startKeepalive(stream, keepaliveInterval)
		done, err := c.memory.AwaitRead(ctx, &r.Caller)
		keepalive.stop()
		if err == nil {
			defer done()
			err = r.Memory.Charge(flowcontrol.ReadCost)
		}
		if err != nil {
			return sendError(stream, toAPIError(err))
		}
	}
	if turn := rpc.NewReadPermit(ctx); turn != nil && isShortRead(m) {
		stream, err = newThrottledStream(stream, turn)
		if err != nil {
			return err
		}
		defer turn.Release()
	}
	if local {
		if err := c.runHandler(ctx, r, m, stream); !errors.Is(err, service.ErrNeedsLeader) {
			return err
		}
	}
	return c.forward(ctx, in, r, m, stream)
}

// chunkCharger charges for the largest chunk of a response, because chunks are sent one at a time.
type chunkCharger struct {
	request *service.Request
	isRead  bool
	largest int
}

func (c *chunkCharger) charge(chunk []byte) error {
	growth := len(chunk) - c.largest
	if growth <= 0 || !c.isRead { // a committed write must be answered
		return nil
	}
	c.largest = len(chunk)
	return c.request.Memory.ChargeResponse(flowcontrol.Copies * growth)
}

// isShortRead reports whether any controller can serve m, and m is not long-lived.
func isShortRead(m service.Method) bool { return !m.LeaderOnly && !m.LongPoll }

// canServeLocally reports whether this controller can serve r rather than forward
// it. Before returning true, it waits until the local state is as recent as r requires.
func (c *Controller) canServeLocally(ctx context.Context, r *service.Request, m service.Method) (bool, error) {
	isLeader := c.isLeader()
	linearizable := r.Read != api.ReadLocal
	switch {
	case m.Name == api.MethodConfirmTime.Name && c.store.HasClockJump():
		return true, nil
	case m.LeaderOnly:
		return isLeader || c.awaitLeader(ctx, ""), nil
	case m.WithoutQuorum && !linearizable:
		return true, nil
	case isLeader && (linearizable || c.store.Snapshot().Index() < r.MinIndex):
		// A confirmed leader has every acknowledged write. A higher index is from before a restore, and may never come.
		if err := c.store.Verify(ctx); err != nil {
			return false, unavailable(err)
		}
		return true, nil
	case r.Read == api.ReadLive:
		return false, nil
	case linearizable:
		return true, c.catchUp(ctx)
	case isLeader, c.isCaughtUp() && c.store.Snapshot().Index() >= r.MinIndex:
		return true, nil
	case c.hasRemoteLeader():
		return false, nil // faster than waiting, and the leader has every job
	case !c.isCaughtUp():
		return false, api.Errorf(api.ErrUnavailable, "controller %s has not caught up with a leader", c.cfg.Name)
	}
	return true, c.waitApplied(ctx, r.MinIndex)
}

// runHandler runs m's handler on this controller and sends the response.
func (c *Controller) runHandler(ctx context.Context, r *service.Request, m service.Method, stream replyStream) error {
	snap := c.store.Snapshot()
	history := snap.History()
	if m.WithoutQuorum { // this controller may have no state yet
		history = 0
	} else if r.History != 0 && r.History != history {
		return sendError(stream, &api.Error{Kind: api.ErrRestored, Text: "the cluster has been restored from a backup",
			Hint: "jobs may have been lost, and their IDs may name others; see squeue and sacct"})
	} else if hasLostJob(snap, r) {
		return sendError(stream, &api.Error{Kind: api.ErrRestored,
			Text: fmt.Sprintf("job %d was lost when the cluster's state was rolled back", r.Submitted.ID),
			Hint: "its ID may name another job now; submit it again"})
	}
	if !m.LongPoll {
		var keepalive *keepaliveStream
		ctx, keepalive = startHandlerKeepalive(ctx, stream, m.MethodInfo, r.Version, c.isLeader)
		defer keepalive.stop()
		stream = keepalive
	}
	r.Storage = c.storage
	r.OnFollower = !c.isLeader()
	r.Names = c.names
	r.OtherNames = c.authorizer.OtherNames(ctx, &r.Caller)
	if !m.Public {
		c.authorizer.AddGroups(ctx, &r.Caller)
	}
	if !m.ReadOnly {
		r.StrongerHost = c.authorizer.StrongerHost(&r.Caller)
	}
	charger := chunkCharger{request: r, isRead: m.ReadOnly}
	r.Send = func(chunk []byte) error {
		if err := charger.charge(chunk); err != nil {
			return err
		}
		defer flowcontrol.Yield(ctx)() // a slow client must not hold a CPU slot
		return sendChunk(stream, chunk)
	}

	// Hold back the leader's response until it is known to be up to date.
	isBuffered := m.LeaderOnly && !m.LongPoll && !m.Unbuffered
	var buffered [][]byte
	if isBuffered {
		r.Send = func(chunk []byte) error {
			buffered = append(buffered, bytes.Clone(chunk))
			return charger.charge(chunk)
		}
	}
	if isBuffered && !m.ReadOnly {
		release, err := c.writeLimiter.Acquire(ctx, flowcontrol.Client{UID: r.Caller.UID, Host: r.Caller.Host})
		if err != nil {
			return sendEnd(stream, &api.End{Err: toAPIError(err), Leader: c.leaderAddress()})
		}
		defer release()
	}

	leaveGate := func() {}
	if r.Caller.UID != 0 {
		gateCtx, leave, err := c.cpuGate.Enter(ctx, &r.Caller, isBuffered)
		if err != nil {
			return sendEnd(stream, &api.End{Err: toAPIError(err), Leader: c.leaderAddress()})
		}
		ctx, leaveGate = gateCtx, leave
	}

	term := c.store.LeaderTerm()
	end := api.End{Leader: c.leaderAddress(), History: history}
	err := func() error {
		defer leaveGate() // also after a panic
		return m.Handle(ctx, c, r)
	}()
	if errors.Is(err, service.ErrNeedsLeader) {
		return err
	}
	if err != nil && status.Code(err) != codes.Unknown { // the stream itself failed
		return err
	}
	err = withCause(ctx, err)
	isRejected := m.LeaderOnly && err != nil
	if (isBuffered || isRejected) && r.Index == 0 && !c.store.HasClockJump() { // then there is no other voter, and maybe no term
		if verifyErr := c.verifyLeadership(ctx, term); verifyErr != nil {
			buffered = nil
			err = verifyErr
		}
	}
	for _, chunk := range buffered {
		if err := sendChunk(stream, chunk); err != nil {
			return err
		}
	}
	if err != nil {
		end.Err = toAPIError(err)
		end.MayBeApplied = r.Index != 0 && !r.WasRefused() || end.Err.Kind == api.ErrUnavailable || end.Err.Kind == api.ErrInternal
	}
	// The controller that was asked logs a failed join or sign-in, with the client's address.
	if (end.Err.IsDenial() || r.IsPartlyDenied) && !m.ControllersOnly {
		c.logDenial(&r.Caller, m.Name)
	}
	end.Index = r.Index
	if end.Index == 0 {
		end.Index = c.store.Snapshot().Index()
	}
	return sendEnd(stream, &end)
}

// hasLostJob reports whether snap proves that the job that the client has submitted is not part of its history. That the
// job is missing proves nothing, because it may have been purged, or this controller may lag.
func hasLostJob(snap *state.Snapshot, r *service.Request) bool {
	submitted := r.Submitted
	if submitted.ID == 0 {
		return false
	}
	if j := r.VisibleJob(snap, submitted.ID); j != nil {
		return j.Times.Submit != submitted.Time
	}
	start, end := snap.LastOutage() // no entry is from that time
	return start < submitted.Time && submitted.Time < end
}

// withCause replaces an error that says only that ctx was canceled with the reason, if the controller gave one.
func withCause(ctx context.Context, err error) error {
	isCanceled := errors.Is(err, context.Canceled) || status.Code(err) == codes.Canceled
	if cause, ok := errors.AsType[*api.Error](context.Cause(ctx)); ok && isCanceled {
		return cause
	}
	return err
}

// verifyLeadership returns an error unless this controller is still the leader of
// term. A rejected write, such as one for an unknown job, commits nothing, so without
// this check a leader that had been paused could reject it based on stale state.
func (c *Controller) verifyLeadership(ctx context.Context, term uint64) error {
	defer pauseKeepalives(ctx)()
	if err := c.store.Verify(ctx); err != nil {
		return unavailable(err)
	}
	if term == 0 || c.store.LeaderTerm() != term {
		return api.Errorf(api.ErrUnavailable, "the leader changed while the request was being handled; retry")
	}
	return nil
}

// sendEnd sends the final reply of an RPC.
func sendEnd(stream replyStream, end *api.End) error {
	if end.Err != nil {
		end.Err = end.Err.Truncated()
	}
	return stream.Send(&pb.CallReply{End: wire.Encode(nil, end)})
}

// sendError ends an RPC with err.
func sendError(stream replyStream, err *api.Error) error {
	return sendEnd(stream, &api.End{Err: err})
}

// toAPIError converts err to the form that clients receive.
func toAPIError(err error) *api.Error {
	var apiErr *api.Error
	switch {
	case errors.As(err, &apiErr):
		return apiErr
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return unavailable(err)
	}
	return &api.Error{Kind: api.ErrInternal, Text: err.Error()}
}

// unavailable returns err as an error that clients retry.
func unavailable(err error) *api.Error {
	return &api.Error{Kind: api.ErrUnavailable, Text: err.Error()}
}
