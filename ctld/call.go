package ctld

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/ctld/flowcontrol"
	"muster/ctld/service"
	"muster/internal/wire"
)

const (
	// maxHops: agent to follower, follower to leader, and once more when the
	// lead has just moved.
	maxHops = 3
	// maxAge is how long a follower that has lost the leader still answers
	// local reads, with their age.
	maxAge = 10 * time.Second
	// drainTime is how long calls may take to finish at shutdown.
	drainTime = 2 * time.Second
	// leaderWait is how long a call waits while no controller leads, before its caller tries
	// another controller, and leaderPoll how often it looks.
	leaderWait = time.Second
	leaderPoll = 10 * time.Millisecond
	// indexWait bounds the wait for an index that nobody else can give either.
	indexWait = 5 * time.Second
)

// replies is what a call is answered on.
type replies interface {
	Send(*pb.CallReply) error
	Context() context.Context
}

// Call implements pb.ControllerServer.
func (s *server) Call(in *pb.CallRequest, stream grpc.ServerStreamingServer[pb.CallReply]) error {
	return s.call(in, stream)
}

// call answers a call. The error is that of the stream.
func (s *server) call(in *pb.CallRequest, stream replies) error {
	peer, ok := rpc.PeerFrom(stream.Context())
	if !ok {
		return status.Error(codes.Unauthenticated, "nobody knows who calls")
	}
	var r service.Request
	if err := errors.Join(wire.Decode(in.Call, &r.Call), wire.DecodeUntrusted(in.Caller, &r.Caller)); err != nil {
		return end(stream, &api.End{Err: api.Errorf(api.ErrInvalid, "malformed call: %v", err)})
	}
	m, ok := s.c.methods[r.Method]
	if !ok {
		return end(stream, &api.End{Err: api.Errorf(api.ErrUnknownCall, "this controller does not know the call %q", r.Method)})
	}
	start := s.c.clock.Now()
	defer s.c.stats.answering(m.Name)()
	defer func() {
		took := s.c.clock.Now().Sub(start)
		s.c.stats.called(m.Name, &r.Caller, took)
		if s.c.LogLevel() <= slog.LevelDebug { // else it would be remembered, where nobody asks for lines that name no job
			s.c.log.Debug("call", "method", m.Name, "uid", r.Caller.UID, "host", r.Caller.Host, "from", peer.String(), "took", took)
		}
	}()
	if err := s.c.authorize(stream.Context(), peer, &r, m); err != nil {
		r.Caller = api.Caller{UID: nobody, User: "nobody"} // no counter is kept for each user that a host makes up
		rpc.Refuse(stream.Context())
		return end(stream, &api.End{Err: err})
	}
	return s.c.route(stream.Context(), in, &r, m, stream)
}

// route answers a call here, or has the leader answer it.
func (c *Controller) route(ctx context.Context, in *pb.CallRequest, r *service.Request, m service.Method, stream replies) error {
	here, err := c.answersHere(ctx, r, m)
	if err != nil {
		return end(stream, &api.End{Err: apiError(err)})
	}
	if turn := rpc.ReadTurn(ctx); turn != nil && !m.Leader && !api.Lasts(m.Name) {
		if stream, err = pace(stream, turn); err != nil {
			return err
		}
		defer turn.End()
	}
	if !here {
		return c.forward(ctx, in, &r.Caller, stream)
	}
	return c.handle(ctx, r, m, stream)
}

// handle runs the handler of a call in this controller.
func (c *Controller) handle(ctx context.Context, r *service.Request, m service.Method, stream replies) error {
	if !m.Leader && !api.Lasts(m.Name) { // a change that hangs is better tried elsewhere
		signs := giveSigns(stream, signEvery)
		defer signs.stop()
		stream = signs
	}
	send := func(chunk []byte) error { return stream.Send(&pb.CallReply{Chunk: chunk}) }
	r.Send = send
	var kept [][]byte
	keeps := m.Leader && !api.Lasts(m.Name) && m.Name != api.MethodBackup
	if keeps {
		r.Send = func(chunk []byte) error {
			kept = append(kept, bytes.Clone(chunk))
			return nil
		}
	}
	if keeps && !api.Reads(m.Name) {
		leave, err := c.sharer.Enter(ctx, flowcontrol.Client{UID: r.Caller.UID, Host: r.Caller.Host})
		if err != nil {
			return end(stream, &api.End{Err: apiError(err), Leader: c.leaderAddress()})
		}
		defer leave()
	}
	term := c.store.Leading()
	e := api.End{AgeMS: c.age(), Leader: c.leaderAddress()}
	err := m.Handle(ctx, c, r)
	if err != nil && status.Code(err) != codes.Unknown { // the stream itself failed
		return err
	}
	if keeps && r.Index == 0 {
		if unsure := c.stillLeads(ctx, term); unsure != nil {
			kept = nil
			err = unsure
		}
	}
	for _, chunk := range kept {
		if err := send(chunk); err != nil {
			return err
		}
	}
	if err != nil {
		e.Err = apiError(err)
	}
	e.Index = r.Index
	if e.Index == 0 {
		e.Index = c.store.Snapshot().Index()
	}
	return end(stream, &e)
}

// stillLeads confirms that what was read in a term was up to date: a change that is refused,
// because there is no such job, say, commits nothing, and a leader that was
// stopped for a while would go by what it knew then.
func (c *Controller) stillLeads(ctx context.Context, term uint64) error {
	if err := c.store.Verify(ctx); err != nil {
		return &api.Error{Kind: api.ErrUnavailable, Text: err.Error()}
	}
	if term == 0 || c.store.Leading() != term {
		return api.Errorf(api.ErrUnavailable, "the lead moved while the call was looked at")
	}
	return nil
}

func end(stream replies, e *api.End) error {
	return stream.Send(&pb.CallReply{End: wire.Encode(nil, e)})
}

// apiError is what a client is shown of an error.
func apiError(err error) *api.Error {
	var e *api.Error
	switch {
	case errors.As(err, &e):
		return e
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return &api.Error{Kind: api.ErrUnavailable, Text: err.Error()}
	}
	return &api.Error{Kind: api.ErrInternal, Text: err.Error()}
}

// answersHere tells whether this controller may answer a call itself, after
// waiting for what the answer must include; else the leader must be asked.
func (c *Controller) answersHere(ctx context.Context, r *service.Request, m service.Method) (bool, error) {
	leads := c.store.Leading() != 0
	switch {
	case m.Leader:
		return leads || c.awaitLeader(ctx, ""), nil
	case r.Read == api.ReadLinearizable && leads:
		if err := c.store.Verify(ctx); err != nil {
			return false, &api.Error{Kind: api.ErrUnavailable, Text: err.Error()}
		}
		return true, nil
	case r.Read == api.ReadLinearizable && m.Live:
		return false, nil
	case r.Read == api.ReadLinearizable:
		index, err := c.reads.get(ctx, c)
		if err != nil {
			return false, &api.Error{Kind: api.ErrUnavailable, Text: err.Error()}
		}
		return true, c.waitFor(ctx, max(index, r.MinIndex))
	case leads:
		return true, c.waitFor(ctx, r.MinIndex)
	case c.caughtUp() && c.store.Snapshot().Index() >= r.MinIndex:
		return true, nil
	case c.otherLeader():
		return false, nil // faster than waiting, and it knows all jobs
	case !c.caughtUp():
		return false, api.Errorf(api.ErrUnavailable, "controller %s has not caught up with a leader", c.cfg.Name)
	}
	return true, c.waitFor(ctx, r.MinIndex)
}

// leaderAddress is where the leader is, so that agents ask it for changes; "" if
// none is known.
func (c *Controller) leaderAddress() string {
	if m, ok := c.memberNamed(c.store.Leader()); ok {
		return m.Address
	}
	return ""
}

// otherLeader tells whether another controller is known to lead.
func (c *Controller) otherLeader() bool {
	name := c.store.Leader()
	return name != "" && name != c.cfg.Name
}

func (c *Controller) waitFor(ctx context.Context, index uint64) error {
	if c.store.Snapshot().Index() >= index {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, indexWait)
	defer cancel()
	if _, err := c.store.WaitIndex(ctx, index); err != nil {
		return &api.Error{Kind: api.ErrUnavailable, Text: err.Error()}
	}
	return nil
}

// forward passes a call to the leader and its answer back. The leader believes
// what a controller says of the caller, so it gets what authorize has made of it.
func (c *Controller) forward(ctx context.Context, in *pb.CallRequest, who *api.Caller, stream replies) error {
	leader := c.store.Leader()
	client, ok := c.peers.client(leader)
	if !ok {
		return end(stream, &api.End{Err: &api.Error{Kind: api.ErrUnavailable, Text: "no controller leads at the moment",
			Hint: "with more than half of the controllers up one is elected within seconds"}})
	}
	if in.Hops+1 >= maxHops {
		return end(stream, &api.End{Err: api.Errorf(api.ErrUnavailable, "the lead moves between controllers")})
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answer, err := client.Call(ctx, &pb.CallRequest{Call: in.Call, Caller: wire.Encode(nil, who), Hops: in.Hops + 1})
	for err == nil {
		var m *pb.CallReply
		if m, err = answer.Recv(); err == nil {
			if err := stream.Send(m); err != nil {
				return err
			}
			if len(m.End) > 0 {
				return nil
			}
		}
	}
	if errors.Is(err, io.EOF) {
		return nil // an End without any content has no bytes
	}
	if status.Code(err) == codes.Unavailable { // it died, and the others are about to notice
		c.awaitLeader(ctx, leader)
	}
	return end(stream, &api.End{Err: &api.Error{Kind: api.ErrUnavailable, Text: fmt.Sprintf("controller %s, which leads: %v", leader, err)}})
}

// awaitLeader returns when a controller leads that is not gone, or after a moment. It tells whether
// it is this one.
func (c *Controller) awaitLeader(ctx context.Context, gone string) (here bool) {
	for end := c.clock.Now().Add(leaderWait); ; {
		leader := c.store.Leader()
		switch {
		case c.store.Leading() != 0:
			return true
		case leader != "" && leader != gone && leader != c.cfg.Name, !c.clock.Now().Before(end):
			return false
		}
		select {
		case <-ctx.Done():
			return false
		case <-c.clock.After(leaderPoll):
		}
	}
}
