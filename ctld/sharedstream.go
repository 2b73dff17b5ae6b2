package ctld

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/queue"
	"muster/internal/wire"
)

const (
	// maxStreamWorkers is the number of long-lived workers per shared stream. Reusing
	// them avoids growing a new goroutine's stack for every RPC.
	maxStreamWorkers = 64
	// maxResultsPerBatch is the maximum number of results in one message.
	maxResultsPerBatch = 64
	// maxCallsInFlight bounds the RPCs accepted from a stream whose results have not
	// been sent. A host that stops reading is therefore no longer read from.
	maxCallsInFlight = 8192
)

// sharedStream serves many short RPCs that are multiplexed on one Calls stream. Its
// goroutines exit when the stream ends.
type sharedStream struct {
	c        *Controller
	ctx      context.Context
	work     chan *pb.BatchedCall // unbuffered; hands an RPC to an idle worker
	inFlight chan struct{}        // semaphore of size maxCallsInFlight
	results  *queue.Queue[*pb.CallResult]
}

// Calls implements pb.ControllerServer.
func (s *server) Calls(stream grpc.BidiStreamingServer[pb.CallBatch, pb.CallResultBatch]) error {
	release, err := rpc.AcquireSharedStream(stream.Context())
	if err != nil {
		return err
	}
	defer release()
	shared := &sharedStream{
		c:        s.c,
		ctx:      stream.Context(),
		work:     make(chan *pb.BatchedCall),
		inFlight: make(chan struct{}, maxCallsInFlight),
		results:  queue.New[*pb.CallResult](),
	}
	recvErr := make(chan error, 1)
	go func() {
		recvErr <- s.c.guard.Run("shared stream", func() error { return shared.receiveLoop(stream.Recv) })
	}()
	for {
		select {
		case err := <-recvErr:
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		case <-shared.results.Ready():
			runtime.Gosched() // let RPCs that were committed together share a message
			if err := shared.flush(stream.Send); err != nil {
				return err
			}
		case <-s.stop.Done():
			return errors.Join(shared.flush(stream.Send), errShuttingDown)
		}
	}
}

// flush sends all queued results.
func (s *sharedStream) flush(send func(*pb.CallResultBatch) error) error {
	for batch := range slices.Chunk(s.results.Drain(), maxResultsPerBatch) {
		if err := send(&pb.CallResultBatch{Results: batch}); err != nil {
			return err
		}
		for _, result := range batch {
			if len(result.Replies) > 0 { // not a keepalive
				<-s.inFlight
			}
		}
	}
	return nil
}

// receiveLoop dispatches incoming RPCs until the stream ends. When all workers are
// busy, an RPC gets a goroutine of its own.
func (s *sharedStream) receiveLoop(recv func() (*pb.CallBatch, error)) error {
	workers := 0
	for {
		batch, err := recv()
		if err != nil {
			return err
		}
		for _, call := range batch.Calls {
			select {
			case s.inFlight <- struct{}{}:
			case <-s.ctx.Done():
				return s.ctx.Err()
			}
			select {
			case s.work <- call:
				continue
			default:
			}
			if workers == maxStreamWorkers {
				go s.serve(call)
				continue
			}
			workers++
			go s.runWorker(call)
		}
	}
}

// runWorker serves call and then further RPCs until the stream ends.
func (s *sharedStream) runWorker(call *pb.BatchedCall) {
	for {
		s.serve(call)
		select {
		case call = <-s.work:
		case <-s.ctx.Done():
			return
		}
	}
}

// serve handles one RPC and queues its result. An error that would end a dedicated
// stream becomes the RPC's result instead.
func (s *sharedStream) serve(call *pb.BatchedCall) {
	buf := &replyBuffer{ctx: s.ctx, keepalive: func() { s.results.Put(&pb.CallResult{Id: call.GetId()}) }}
	err := s.c.guard.Run("request", func() error { return s.handle(call.GetRequest(), buf) })
	if err != nil || len(buf.replies) == 0 {
		end := &api.End{Err: api.Errorf(api.ErrUnavailable, "%s", status.Convert(err).Message()), MayBeApplied: true}
		buf.replies = []*pb.CallReply{{End: wire.Encode(nil, end)}}
	}
	s.results.Put(&pb.CallResult{Id: call.GetId(), Replies: buf.replies})
}

// handle checks that req may use a shared stream and serves it.
func (s *sharedStream) handle(req *pb.CallRequest, buf *replyBuffer) error {
	size := len(req.GetCall()) + len(req.GetCaller())
	if req == nil || size > rpc.MaxSharedCallBytes {
		return status.Errorf(codes.InvalidArgument, "a request of %d bytes cannot use a shared stream", size)
	}
	// The whole response is buffered, so only RPCs with small responses are allowed.
	var call api.Call
	if wire.Decode(req.Call, &call) == nil && !api.LookUpMethod(call.Method).Multiplexed {
		return status.Error(codes.InvalidArgument, "only job submissions may use a shared stream")
	}
	release, err := rpc.AcquireCall(s.ctx, size)
	if err != nil {
		return err
	}
	defer release()
	return s.c.serveCall(req, buf)
}

// replyBuffer is a replyStream that collects the replies to one RPC.
type replyBuffer struct {
	ctx       context.Context
	replies   []*pb.CallReply
	keepalive func() // passes one on at once
}

// Send implements replyStream.
func (b *replyBuffer) Send(r *pb.CallReply) error {
	if len(r.Chunk)+len(r.End) == 0 {
		b.keepalive()
	} else {
		b.replies = append(b.replies, r)
	}
	return nil
}

// Context implements replyStream.
func (b *replyBuffer) Context() context.Context { return b.ctx }
