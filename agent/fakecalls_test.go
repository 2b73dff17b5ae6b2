package agent

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	"muster/api/pb"
)

// Calls serves the shared stream by passing each call to Call. If a call fails,
// the whole stream ends with its error.
func (f *fakeController) Calls(stream grpc.BidiStreamingServer[pb.CallBatch, pb.CallResultBatch]) error {
	ctx, fail := context.WithCancelCause(stream.Context())
	defer fail(nil)
	var sendMu sync.Mutex
	serve := func(call *pb.BatchedCall) {
		rec := &replyRecorder{ctx: ctx}
		if err := f.Call(call.Request, rec); err != nil {
			fail(err)
			return
		}
		sendMu.Lock()
		defer sendMu.Unlock()
		result := &pb.CallResult{Id: call.Id, Replies: rec.replies}
		if err := stream.Send(&pb.CallResultBatch{Results: []*pb.CallResult{result}}); err != nil {
			fail(err)
		}
	}
	go func() {
		for {
			batch, err := stream.Recv()
			if err != nil {
				fail(err)
				return
			}
			for _, call := range batch.Calls {
				go serve(call)
			}
		}
	}()
	<-ctx.Done()
	return context.Cause(ctx)
}

// replyRecorder is a server stream that records the replies sent on it.
type replyRecorder struct {
	grpc.ServerStream
	ctx     context.Context
	replies []*pb.CallReply
}

func (r *replyRecorder) Context() context.Context { return r.ctx }

func (r *replyRecorder) Send(m *pb.CallReply) error {
	r.replies = append(r.replies, m)
	return nil
}
