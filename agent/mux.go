package agent

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/queue"
)

// maxCallsPerMessage bounds the requests batched in one message, and so the buffers that it takes on both sides.
const maxCallsPerMessage = 4

// canMultiplex reports whether a request uses the multiplexed stream.
func canMultiplex(method api.MethodInfo, r *pb.CallRequest) bool {
	return method.Multiplexed && len(r.Call)+len(r.Caller) <= rpc.MaxSharedCallBytes
}

// replyStream yields a controller's replies to one request, followed by io.EOF.
type replyStream interface {
	Recv() (*pb.CallReply, error)
}

// muxDialer opens the multiplexed stream to one controller on demand.
type muxDialer struct {
	client pb.ControllerClient

	mu     sync.Mutex
	stream *muxStream // most recent stream; nil if there is none
}

// get returns the open stream, opening one if needed.
func (d *muxDialer) get() (*muxStream, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stream != nil && d.stream.closedErr() == nil {
		return d.stream, nil
	}
	stream, err := d.client.Calls(context.Background()) // lives as long as the connection
	if err != nil {
		return nil, err
	}
	d.stream = &muxStream{calls: queue.New[*pb.BatchedCall](), waiting: map[uint64]chan []*pb.CallReply{}, done: make(chan struct{})}
	go d.stream.sendLoop(stream)
	go d.stream.receiveLoop(stream)
	return d.stream, nil
}

// muxStream is one gRPC stream that carries many requests. Its goroutines exit when it ends.
type muxStream struct {
	calls *queue.Queue[*pb.BatchedCall]
	done  chan struct{} // closed when the stream ends
	err   error         // why it ended; set before done is closed

	mu      sync.Mutex
	lastID  uint64 // ID of the last request
	waiting map[uint64]chan []*pb.CallReply
}

// closedErr returns the error that ended the stream, or nil while it is open.
func (s *muxStream) closedErr() error {
	select {
	case <-s.done:
		return s.err
	default:
		return nil
	}
}

func (s *muxStream) sendLoop(stream grpc.BidiStreamingClient[pb.CallBatch, pb.CallResultBatch]) {
	for {
		select {
		case <-s.calls.Ready():
		case <-s.done:
			return
		}
		runtime.Gosched() // let other senders queue first, for larger batches
		for list := range slices.Chunk(s.calls.Drain(), maxCallsPerMessage) {
			if stream.Send(&pb.CallBatch{Calls: list}) != nil {
				return // receiveLoop gets the error
			}
		}
	}
}

func (s *muxStream) receiveLoop(stream grpc.BidiStreamingClient[pb.CallBatch, pb.CallResultBatch]) {
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) { // io.EOF would look like a complete response
			err = status.Error(codes.Unavailable, "stream closed by the controller")
		}
		if err != nil {
			s.err = err
			close(s.done)
			return
		}
		for _, a := range m.Results {
			s.mu.Lock()
			result := s.waiting[a.Id]
			isFinal := len(a.Replies) > 0 // otherwise it is a keepalive
			if isFinal {
				delete(s.waiting, a.Id)
			}
			s.mu.Unlock()
			if result != nil && (isFinal || len(result) == 0) { // nil if the caller gave up
				result <- a.Replies
			}
		}
	}
}

// call queues a request. All its replies arrive together, and have room behind one unread keepalive.
func (s *muxStream) call(ctx context.Context, r *pb.CallRequest) *muxCall {
	c := &muxCall{ctx: ctx, stream: s, call: &pb.BatchedCall{Request: r}, result: make(chan []*pb.CallReply, 2)}
	s.mu.Lock()
	s.lastID++
	c.call.Id = s.lastID
	s.waiting[s.lastID] = c.result
	s.mu.Unlock()
	s.calls.Put(c.call)
	return c
}

// muxCall is one request in flight on a muxStream.
type muxCall struct {
	ctx     context.Context
	stream  *muxStream
	call    *pb.BatchedCall
	result  chan []*pb.CallReply
	replies []*pb.CallReply // the unread ones; nil until the replies arrive
}

// Recv implements replyStream.
func (c *muxCall) Recv() (*pb.CallReply, error) {
	if c.replies == nil {
		select {
		case c.replies = <-c.result:
		case <-c.stream.done:
			return nil, c.stream.err
		case <-c.ctx.Done():
			c.stream.mu.Lock()
			defer c.stream.mu.Unlock()
			delete(c.stream.waiting, c.call.Id)
			return nil, c.ctx.Err()
		}
	}
	switch {
	case c.replies == nil:
		return &pb.CallReply{}, nil // a keepalive
	case len(c.replies) == 0:
		return nil, io.EOF
	}
	next := c.replies[0]
	c.replies = c.replies[1:]
	return next, nil
}
