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

// callWorkers are the goroutines of a shared stream that serve one call after the other. One of
// its own for each call would have to grow its stack first.
const callWorkers = 64

// answersAtOnce is how many answers go into one message.
const answersAtOnce = 64

// maxUnanswered is how many calls of a stream are taken whose answers are not sent yet. A host that
// does not read is not read from.
const maxUnanswered = 8192

// shared is a stream of calls that are answered shortly. Its goroutines end with it.
type shared struct {
	server     *server
	ctx        context.Context
	work       chan *pb.NumberedCall // to workers that have none
	unanswered chan struct{}         // has an element for each
	answers    *queue.Funnel[*pb.NumberedAnswer]
}

// Calls implements pb.ControllerServer.
func (s *server) Calls(stream grpc.BidiStreamingServer[pb.CallsUp, pb.CallsDown]) error {
	release, err := rpc.Share(stream.Context())
	if err != nil {
		return err
	}
	defer release()
	c := &shared{server: s, ctx: stream.Context(), work: make(chan *pb.NumberedCall),
		unanswered: make(chan struct{}, maxUnanswered), answers: queue.New[*pb.NumberedAnswer]()}
	ended := make(chan error, 1)
	go func() { ended <- c.hear(stream.Recv) }()
	for {
		select {
		case err := <-ended:
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		case <-c.answers.Ready():
			runtime.Gosched() // calls that were committed together are answered together
			if err := c.answer(stream.Send); err != nil {
				return err
			}
		case <-s.stop:
			return errors.Join(c.answer(stream.Send), status.Error(codes.Unavailable, "the controller stops"))
		}
	}
}

// answer sends the answers that there are.
func (c *shared) answer(send func(*pb.CallsDown) error) error {
	for list := range slices.Chunk(c.answers.Take(), answersAtOnce) {
		if err := send(&pb.CallsDown{Answers: list}); err != nil {
			return err
		}
		for range list {
			<-c.unanswered
		}
	}
	return nil
}

// hear takes calls until the stream ends.
func (c *shared) hear(recv func() (*pb.CallsUp, error)) error {
	workers := 0
	for {
		m, err := recv()
		if err != nil {
			return err
		}
		for _, call := range m.Calls {
			select {
			case c.unanswered <- struct{}{}:
			case <-c.ctx.Done():
				return c.ctx.Err()
			}
			select {
			case c.work <- call:
				continue
			default:
			}
			if workers == callWorkers {
				go c.serve(call)
				continue
			}
			workers++
			go c.serveAll(call)
		}
	}
}

// serveAll answers one call after the other until the stream ends.
func (c *shared) serveAll(call *pb.NumberedCall) {
	for {
		c.serve(call)
		select {
		case call = <-c.work:
		case <-c.ctx.Done():
			return
		}
	}
}

// serve answers one call. What would end a stream of its own is an answer here.
func (c *shared) serve(call *pb.NumberedCall) {
	a := &answer{ctx: c.ctx}
	if err := c.take(call.GetCall(), a); err != nil {
		e := api.Errorf(api.ErrUnavailable, "%s", status.Convert(err).Message())
		a.replies = []*pb.CallReply{{End: wire.Encode(nil, &api.End{Err: e})}}
	}
	c.answers.Put(&pb.NumberedAnswer{Number: call.GetNumber(), Replies: a.replies})
}

func (c *shared) take(call *pb.CallRequest, a *answer) error {
	size := len(call.GetCall()) + len(call.GetCaller())
	if call == nil || size > rpc.SharedBytes {
		return status.Errorf(codes.InvalidArgument, "a call of %d bytes does not share a stream", size)
	}
	var head api.Call
	if wire.Decode(call.Call, &head) == nil && head.Method != api.MethodSubmit { // the whole answer is kept in memory
		return status.Error(codes.InvalidArgument, "only submits share a stream")
	}
	release, err := rpc.Hold(c.ctx, size)
	if err != nil {
		return err
	}
	defer release()
	return c.server.call(call, a)
}

// answer gathers the replies to one call of a shared stream.
type answer struct {
	ctx     context.Context
	replies []*pb.CallReply
}

// Send implements replies.
func (a *answer) Send(r *pb.CallReply) error {
	a.replies = append(a.replies, r)
	return nil
}

// Context implements replies.
func (a *answer) Context() context.Context { return a.ctx }
