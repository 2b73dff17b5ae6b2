package ctld

import (
	"context"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/ctld/flowcontrol"
	"muster/internal/version"
	"muster/internal/wire"
)

// keepaliveInterval is how often a caller is notified that a slow response, such as
// sacct over years of jobs, is still being computed. Agents consider a controller
// dead after five seconds without a reply.
const keepaliveInterval = 2 * time.Second

// firstKeepaliveDelay is when the first keepalive is sent. It is short because agents move a read
// to the leader if a follower stays silent for half a second.
const firstKeepaliveDelay = 100 * time.Millisecond

// writeKeepaliveInterval is the keepaliveInterval of a write. It leaves a commit that begins just before the next keepalive
// most of the five seconds.
const writeKeepaliveInterval = time.Second

// keepaliveStream is a replyStream that sends empty replies while the response is pending.
type keepaliveStream struct {
	replyStream
	interval time.Duration
	// outlastsChunks continues the keepalives until the last reply. Otherwise the first one ends them.
	outlastsChunks bool
	// isWorking, if set, reports whether the controller can still complete the request.
	isWorking func() bool

	turn    chan struct{} // holds a value while the underlying stream or the fields below are in use
	timer   *time.Timer
	stopped bool
	pauses  int  // see pause
	isDue   bool // a pause has held back a keepalive
}

func startKeepalive(stream replyStream, interval time.Duration) *keepaliveStream {
	return (&keepaliveStream{replyStream: stream, interval: interval}).start(min(interval, firstKeepaliveDelay))
}

func startLongPollKeepalive(stream replyStream) *keepaliveStream {
	return (&keepaliveStream{replyStream: stream, interval: api.LongPollKeepalive, outlastsChunks: true}).start(api.LongPollKeepalive)
}

// startHandlerKeepalive starts the keepalives for the handler of an RPC that is not a long poll, and returns the context for
// that handler. Those of a write pause while it waits for the store, because a write that is stuck there is better retried
// elsewhere.
func startHandlerKeepalive(ctx context.Context, stream replyStream, m api.MethodInfo, client version.Cluster, isLeader func() bool) (context.Context, *keepaliveStream) {
	// An agent of version 1 gives up if a keepalive after a chunk has to wait for a slow client.
	s := &keepaliveStream{replyStream: stream, interval: keepaliveInterval, outlastsChunks: client >= 2}
	if m.LeaderOnly {
		s.isWorking = isLeader
	}
	if m.ReadOnly {
		return ctx, s.start(firstKeepaliveDelay)
	}
	s.interval = writeKeepaliveInterval
	return context.WithValue(ctx, keepaliveKey{}, s), s.start(s.interval)
}

func (s *keepaliveStream) start(delay time.Duration) *keepaliveStream {
	s.turn = make(chan struct{}, 1)
	defer s.takeTurn()()
	s.timer = time.AfterFunc(delay, func() {
		defer s.takeTurn()()
		s.sendKeepalive()
	})
	return s
}

func (s *keepaliveStream) takeTurn() (release func()) {
	s.turn <- struct{}{}
	return func() { <-s.turn }
}

// sendKeepalive sends a keepalive and schedules the next. The caller must have the turn.
func (s *keepaliveStream) sendKeepalive() {
	s.isDue = s.pauses > 0
	if s.stopped || s.isDue {
		return
	}
	isStuck := s.isWorking != nil && !s.isWorking()
	if isStuck || s.replyStream.Send(&pb.CallReply{}) == nil {
		s.timer.Reset(s.interval)
	}
}

// pause holds back the keepalives until resume is called.
func (s *keepaliveStream) pause() (resume func()) {
	defer s.takeTurn()()
	s.pauses++
	return func() {
		defer s.takeTurn()()
		s.pauses--
		if s.isDue {
			s.sendKeepalive()
		}
	}
}

// Send implements replyStream.
func (s *keepaliveStream) Send(r *pb.CallReply) error {
	if !s.outlastsChunks || len(r.End) > 0 {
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

// keepaliveKey is the context key of a write's *keepaliveStream.
type keepaliveKey struct{}

// pauseKeepalives pauses the keepalives of the write in ctx, if it is one.
func pauseKeepalives(ctx context.Context) (resume func()) {
	if s, ok := ctx.Value(keepaliveKey{}).(*keepaliveStream); ok {
		return s.pause()
	}
	return func() {}
}

// awaitStore frees the CPU slot of the request in ctx and pauses its keepalives, while it waits for Raft or the disk.
func awaitStore(ctx context.Context) (done func()) {
	reenter := flowcontrol.Yield(ctx)
	resume := pauseKeepalives(ctx)
	return func() {
		resume()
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
