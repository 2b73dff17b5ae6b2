package agent

import (
	"sync"
	"testing"

	"google.golang.org/grpc"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

// muxController answers the requests on a multiplexed stream together, once batchSize have
// arrived. If batchSize is 0, it closes each stream after the first request.
type muxController struct {
	idleController
	batchSize int
	streams   int
}

func (s *muxController) Calls(stream grpc.BidiStreamingServer[pb.CallBatch, pb.CallResultBatch]) error {
	s.streams++
	var calls []*pb.BatchedCall
	for len(calls) < max(1, s.batchSize) {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		calls = append(calls, m.Calls...)
	}
	if s.batchSize == 0 {
		return nil
	}
	down := &pb.CallResultBatch{}
	for _, c := range calls {
		var call api.Call
		if err := wire.Decode(c.Request.Call, &call); err != nil {
			return err
		}
		end := endAt(uint64(call.Body[0]))
		down.Results = append(down.Results, &pb.CallResult{Id: c.Id,
			Replies: []*pb.CallReply{{Chunk: call.Body}, {End: wire.Encode(nil, end)}}})
	}
	if err := stream.Send(down); err != nil {
		return err
	}
	<-stream.Context().Done()
	return nil
}

func TestMux_SubmitsShareStream(t *testing.T) {
	const clients = 20
	s := newTestCluster(t)
	c := &muxController{batchSize: clients}
	s.startAgent(s.startServer("", c, nil).addr)
	var all sync.WaitGroup
	for n := range byte(clients) {
		client := s.client()
		all.Go(func() {
			chunks, end, err := client.ReadAll(&api.Call{Method: api.MethodSubmit.Name, Body: []byte{n}})
			if err != nil || end.Index != uint64(n) || len(chunks) != 1 || chunks[0][0] != n {
				t.Errorf("client %d: %v, %+v, %v", n, chunks, end, err)
			}
		})
	}
	all.Wait()
	if c.streams != 1 {
		t.Errorf("%d streams", c.streams)
	}
}

// A submit whose stream ends without a response is retried on another controller.
func TestMux_RetriesWhenStreamEnds(t *testing.T) {
	s := newTestCluster(t)
	c := s.startServer("", &muxController{}, nil)
	other := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End { return endAt(7) })
	s.startAgent(c.addr, other.addr)
	s.agent.upstream.setLeader(c.addr)
	end, err := s.client().Do(&api.Call{Method: api.MethodSubmit.Name}, nil)
	if err != nil || end.Index != 7 {
		t.Errorf("%+v, %v; want the other controller's answer", end, err)
	}
}
