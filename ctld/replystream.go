package ctld

import (
	"context"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/ctld/flowcontrol"
	"muster/internal/wire"
)

// keepaliveInterval is how often a caller is notified that a slow response, such as
// sacct over years of jobs, is still being computed. Agents consider a controller
// dead after five seconds without a reply.
const keepaliveInterval = 2 * time.Second

// firstKeepaliveDelay is when the first keepalive is sent. It is short because agents move a read
// to the leader if a follower stays silent for half a second.
const firstKeepaliveDelay = 100 * time.Millisecond

// keepaliveStream is a replyStream that sends empty replies until the first real one or, in a long poll, until the last.
type keepaliveStream struct {
	replyStream
	interval   time.Duration
	isLongPoll bool

	turn    chan struct{} // holds a value while the underlying stream or the fields below are in use
	timer   *time.Timer
	stopped bool
}

func startKeepalive(stream replyStream, interval time.Duration) *keepaliveStream {
	return (&keepaliveStream{replyStream: stream, interval: interval}).start(min(interval, firstKeepaliveDelay))
}

func startLongPollKeepalive(stream replyStream) *keepaliveStream {
	return (&keepaliveStream{replyStream: stream, interval: api.LongPollKeepalive, isLongPoll: true}).start(api.LongPollKeepalive)
}

func (s *keepaliveStream) start(delay time.Duration) *keepaliveStream {
	s.turn = make(chan struct{}, 1)
	defer s.takeTurn()()
	s.timer = time.AfterFunc(delay, s.sendKeepalive)
	return s
}

func (s *keepaliveStream) takeTurn() (release func()) {
	s.turn <- struct{}{}
	return func() { <-s.turn }
}

func (s *keepaliveStream) sendKeepalive() {
	defer s.takeTurn()()
	if !s.stopped && s.replyStream.Send(&pb.CallReply{}) == nil {
		s.timer.Reset(s.interval)
	}
}

// Send implements replyStream.
func (s *keepaliveStream) Send(r *pb.CallReply) error {
	if !s.isLongPoll || len(r.End) > 0 {
		s.stop()
	}
	defer s.takeTurn()()
	return s.replyStream.Send(r)
}

// stop ends the keepalives. It must be called before the gRPC handler returns.
func (s *keepaliveStream) stop() {
	defer s.takeTurn()()
	s.stopped = true
	s.timer.Stop()
}

// streamKey is the context key of a handler's replyStream.
type streamKey struct{}

// yieldToScript is flowcontrol.Yield for the job submit script, which may take longer than an agent waits in silence.
func yieldToScript(ctx context.Context) (resume func()) {
	reenter := flowcontrol.Yield(ctx)
	stream, ok := ctx.Value(streamKey{}).(replyStream)
	if !ok { // the leader submits a replica
		return reenter
	}
	keepalive := startKeepalive(stream, keepaliveInterval)
	return func() {
		keepalive.stop()
		reenter()
	}
}

// throttledStream is the replyStream of a read that must hold a read slot while it
// computes. It releases the slot during each send, so a slow client delays no other
// reads.
type throttledStream struct {
	replyStream
	slot *rpc.ReadPermit
}

// newThrottledStream waits for the read slot, sending keepalives in the meantime.
func newThrottledStream(stream replyStream, slot *rpc.ReadPermit) (replyStream, error) {
	keepalive := startKeepalive(stream, keepaliveInterval)
	defer keepalive.stop()
	return throttledStream{stream, slot}, slot.Acquire(stream.Context())
}

// Send implements replyStream.
func (s throttledStream) Send(r *pb.CallReply) error {
	if len(r.Chunk) == 0 && len(r.End) == 0 { // a keepalive, sent from another goroutine
		return s.replyStream.Send(r)
	}
	s.slot.Release()
	if err := s.replyStream.Send(r); err != nil || len(r.End) > 0 {
		return err
	}
	return s.slot.Acquire(s.Context())
}

// sendChunk sends one chunk of a response. A chunk that does not fit in a frame is cut between its
// fields, which clients concatenate again.
func sendChunk(stream replyStream, chunk []byte) error {
	for len(chunk) >= api.MaxFrame {
		head, tail := wire.Cut(chunk, api.MaxFrame-1)
		if len(head) >= api.MaxFrame {
			return api.Errorf(api.ErrInvalid, "an item of the response exceeds the limit of %d MiB; narrow the request", api.MaxFrame>>20)
		}
		if err := stream.Send(&pb.CallReply{Chunk: head}); err != nil {
			return err
		}
		chunk = tail
	}
	return stream.Send(&pb.CallReply{Chunk: chunk})
}
