package agent

import (
	"slices"
	"testing"

	"google.golang.org/grpc"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
)

func TestHoldTable_ListsUsersWhoseAllocationsItCannotList(t *testing.T) {
	var table holdTable
	closed := new(conn)
	table.set(closed, hold{uid: 1, allocations: []job.ID{9}})
	table.set(closed, hold{})
	table.set(new(conn), hold{uid: 1, allocations: []job.ID{1, 2}})
	table.set(new(conn), hold{uid: 2, allocations: []job.ID{3, 4}})
	table.set(new(conn), hold{uid: 2, allocations: []job.ID{5}})
	table.set(new(conn), hold{uid: 3, isAllocating: true})
	if got := table.heartbeat(4); !slices.Equal(got.Allocations, []job.ID{1, 2}) || !slices.Equal(got.Users, []uint32{3, 2}) {
		t.Errorf("got %+v, want allocations 1 and 2, and users 3 and 2", got)
	}
}

func TestAgent_AccountsForAllocationFromItsRequestOn(t *testing.T) {
	s := newTestCluster(t)
	requested, answer := make(chan struct{}), make(chan struct{})
	f := s.startController("", func(call *api.Call, _ *api.Caller, stream grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		if call.Method == api.MethodAllocate.Name {
			requested <- struct{}{}
			<-answer
			stream.Send(&pb.CallReply{Chunk: wire.Encode(nil, &api.SubmitReply{Jobs: []job.ID{5, 6}})})
		}
		return endAt(1)
	})
	s.startAgent(f.addr)
	go func() {
		<-requested
		if got := s.agent.holds.heartbeat(10); len(got.Users) != 1 {
			t.Errorf("before the reply: got %+v, want the user", got)
		}
		close(answer)
	}()
	c := s.client()
	if err := api.MethodAllocate.Invoke(c, &api.SubmitRequest{}, &api.SubmitReply{}); err != nil {
		t.Fatal(err)
	}
	if err := api.MethodReady.Invoke(c, &api.ReadyRequest{Job: 5}, &api.ReadyReply{}); err != nil {
		t.Fatal(err)
	}
	if got := s.agent.holds.heartbeat(10); !slices.Equal(got.Allocations, []job.ID{5, 6}) {
		t.Errorf("after the reply: got %+v, want both components", got)
	}
}
