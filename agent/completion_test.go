package agent

import (
	"testing"
	"time"

	"google.golang.org/grpc"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
)

// If a client fails to complete its allocation and exits, the agent reports the client's exit code
// and the time of its try.
func TestAgent_RepeatsFailedCompletion(t *testing.T) {
	const delay = 50 * time.Millisecond
	s := newTestCluster(t)
	calls := make(chan *api.Call, 2)
	f := s.startController("127.0.0.1:0", func(call *api.Call, _ *api.Caller, stream grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		if call.Method == api.MethodAllocate.Name {
			stream.Send(&pb.CallReply{Chunk: wire.Encode(nil, &api.SubmitReply{Jobs: []job.ID{5}})})
			return endAt(1)
		}
		calls <- call
		time.Sleep(delay)
		return &api.End{Err: api.Errorf(api.ErrInternal, "failed")}
	})
	s.startAgent(f.addr)
	c := s.client()
	if err := api.MethodAllocate.Invoke(c, &api.SubmitRequest{}, &api.SubmitReply{}); err != nil {
		t.Fatal(err)
	}
	want := api.CompleteRequest{Job: 5, ExitCode: 3}
	if err := api.MethodComplete.Invoke(c, &want, &api.ChangeReply{}); err == nil {
		t.Fatal("the first try succeeded")
	}
	<-calls
	c.Close()
	select {
	case call := <-calls:
		var got api.CompleteRequest
		if err := wire.Decode(call.Body, &got); err != nil || got != want || call.AgeMS < uint64(delay.Milliseconds()) {
			t.Errorf("got %+v with age %d ms (%v), want %+v at least %s old", got, call.AgeMS, err, want, delay)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("the agent did not end the allocation")
	}
}

func TestAgent_EndsAllocationFromBeforeItsRestart(t *testing.T) {
	s := newTestCluster(t)
	completed := make(chan job.ID, 1)
	f := s.startController("", func(call *api.Call, _ *api.Caller, _ grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		var request api.CompleteRequest
		if call.Method == api.MethodComplete.Name && wire.Decode(call.Body, &request) == nil {
			completed <- request.Job
		}
		return endAt(1)
	})
	s.startAgent(f.addr)
	c := s.client()
	c.Hold([]job.ID{5})
	if err := api.MethodReady.Invoke(c, &api.ReadyRequest{Job: 5}, &api.ReadyReply{}); err != nil {
		t.Fatal(err)
	}
	c.Close()
	if id := <-completed; id != 5 {
		t.Errorf("the agent ended job %d, want 5", id)
	}
}
