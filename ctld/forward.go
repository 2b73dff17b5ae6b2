package ctld

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/ctld/auth/authz"
	"muster/ctld/service"
	"muster/internal/wire"
)

const (
	// maxHops allows agent to follower, follower to leader, and one more hop right
	// after a leader change.
	maxHops = 3
	// leaderWaitTimeout is how long an RPC waits for an election to finish before the
	// caller is told to try another controller.
	leaderWaitTimeout  = time.Second
	leaderPollInterval = 10 * time.Millisecond
	// deposedCheckInterval is how often a forwarded RPC checks that it still waits for the leader.
	deposedCheckInterval = 500 * time.Millisecond
)

const noLeaderText = "the cluster has no leader at the moment"

// forward sends an RPC to the leader and copies its response to stream. The leader
// trusts the caller that a controller names, so r.Caller must be the result of
// authorization rather than the one in the original request.
func (c *Controller) forward(ctx context.Context, in *pb.CallRequest, r *service.Request, m service.Method, stream replyStream) error {
	leaderName := c.store.Leader()
	client, ok := c.peers.Client(leaderName)
	if !ok {
		return sendError(stream, &api.Error{
			Kind: api.ErrUnavailable,
			Text: noLeaderText,
			Hint: "a leader is elected within seconds if a majority of the controllers is up",
		})
	}
	if in.Hops+1 >= maxHops {
		return sendError(stream, api.Errorf(api.ErrUnavailable, "leader election in progress; retry"))
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	keep := c.cancelIfDeposed(leaderName, cancel)
	defer keep()
	upstream, err := client.Call(ctx, &pb.CallRequest{Call: in.Call, Caller: wire.Encode(nil, &r.Caller), Hops: in.Hops + 1})
	isSent := err == nil
	charger := chunkCharger{request: r, isRead: m.ReadOnly}
	for err == nil {
		var reply *pb.CallReply
		reply, err = upstream.Recv()
		if err != nil {
			break
		}
		if len(reply.Chunk) > 0 && !m.LongPoll {
			keep() // a response that has begun cannot be repeated elsewhere
		}
		if err := charger.charge(reply.Chunk); err != nil {
			return sendError(stream, toAPIError(err))
		}
		if err := stream.Send(reply); err != nil {
			return err
		}
		if len(reply.End) > 0 {
			return nil
		}
	}
	if errors.Is(err, io.EOF) {
		return nil // an empty api.End encodes to zero bytes, so the loop missed it
	}
	if status.Code(err) == codes.Unavailable {
		// The leader has probably died. Give the election a moment before the client retries.
		c.awaitLeader(ctx, leaderName)
	}
	return sendEnd(stream, &api.End{Err: api.Errorf(api.ErrUnavailable, "forward request to leader %s: %v", leaderName, withCause(ctx, err)), MayBeApplied: isSent})
}

// cancelIfDeposed calls cancel once a controller other than the named one leads, unless keep is called first. A leader
// that is cut off or powered down would not say so itself.
func (c *Controller) cancelIfDeposed(name string, cancel context.CancelCauseFunc) (keep func()) {
	var isKept atomic.Bool
	var check func()
	check = func() {
		switch current := c.store.Leader(); {
		case isKept.Load():
		case current != name && current != "":
			cancel(api.Errorf(api.ErrUnavailable, "controller %s leads now", current))
		default:
			time.AfterFunc(deposedCheckInterval, check)
		}
	}
	first := time.AfterFunc(deposedCheckInterval, check)
	return func() {
		isKept.Store(true)
		first.Stop()
	}
}

// awaitLeader waits up to leaderWaitTimeout for a leader other than exclude. It
// reports whether this controller is the leader.
func (c *Controller) awaitLeader(ctx context.Context, exclude string) bool {
	deadline := c.clock.Now().Add(leaderWaitTimeout)
	for {
		name := c.store.Leader()
		if c.isLeader() {
			return true
		}
		otherElected := name != "" && name != exclude && name != c.cfg.Name
		if otherElected || !c.clock.Now().Before(deadline) {
			return false
		}
		select {
		case <-ctx.Done():
			return false
		case <-c.clock.After(leaderPollInterval):
		}
	}
}

// hasRemoteLeader reports whether another controller is known to be the leader.
func (c *Controller) hasRemoteLeader() bool {
	name := c.store.Leader()
	return name != "" && name != c.cfg.Name
}

// leaderAddress returns the leader's address, or "" if it is unknown. Agents use it
// to send writes directly to the leader.
func (c *Controller) leaderAddress() string {
	if m, ok := c.members.Lookup(c.store.Leader()); ok {
		return m.Address
	}
	return ""
}

// asController returns the caller of an RPC that a controller makes in its own name, concerning the given user.
func asController(user api.Caller) api.Caller {
	user.Sender = api.SenderController
	user.Authority = api.AuthorityController
	return user
}

// callPeer makes an RPC that the named controller serves itself, and decodes the
// response into reply.
func callPeer[Request, Reply wire.Message](ctx context.Context, c *Controller, name string, m api.Method[Request, Reply], request Request, reply Reply) error {
	client, ok := c.peers.Client(name)
	if !ok {
		return errors.New("no longer a member")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	caller := asController(api.Caller{})
	stream, err := client.Call(ctx, &pb.CallRequest{Call: wire.Encode(nil, m.NewCall(request)), Caller: wire.Encode(nil, &caller), Hops: maxHops})
	if err != nil {
		return err
	}
	return rpc.ReceiveReply(stream, reply)
}

// routeJoin has the leader, which may be this controller, handle a join request.
func (c *Controller) routeJoin(ctx context.Context, req *api.JoinRequest) (*api.JoinReply, *api.Error) {
	r := &service.Request{
		Call:   *api.MethodJoin.NewCall(req),
		Caller: asController(authz.Nobody(req.Name)),
	}
	copy(r.RequestID[:], req.RequestID)
	in := &pb.CallRequest{Call: wire.Encode(nil, &r.Call), Caller: wire.Encode(nil, &r.Caller)}
	response := &responseDecoder{ctx: ctx}
	if err := c.route(ctx, in, r, c.methods[r.Method], response); err != nil {
		return nil, toAPIError(err)
	}
	if response.end.Err != nil {
		return nil, response.end.Err
	}
	reply := new(api.JoinReply)
	if err := wire.Decode(response.body, reply); err != nil {
		return nil, toAPIError(err)
	}
	return reply, nil
}

// responseDecoder is a replyStream that assembles the response in memory.
type responseDecoder struct {
	ctx  context.Context
	body []byte // concatenated chunks
	end  api.End
}

// Send implements replyStream.
func (d *responseDecoder) Send(m *pb.CallReply) error {
	if len(m.End) > 0 {
		return wire.Decode(m.End, &d.end)
	}
	d.body = append(d.body, m.Chunk...)
	return nil
}

// Context implements replyStream.
func (d *responseDecoder) Context() context.Context { return d.ctx }
