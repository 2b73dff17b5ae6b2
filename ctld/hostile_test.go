package ctld

import (
	"bytes"
	"runtime"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
)

func oneController(t *testing.T) (*controllers, *running) {
	t.Helper()
	cs := newControllers(t, 1)
	cs.start("c1")
	leader, _ := cs.leader()
	return cs, leader
}

// allocatedMB is how much memory the process has asked for while f ran.
func allocatedMB(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return (after.TotalAlloc - before.TotalAlloc) >> 20
}

func TestAJobNameNeedNotBeUTF8(t *testing.T) {
	cs, _ := oneController(t)
	n1 := cs.join("n1", "c1")
	r, body := submission(1)
	body.Jobs[0].Request.Name = "caf\xe9"
	call(t, cs.client(identity.Login, "login", "c1"), alice, r, body)
	cs.wait("the node hears of it", func() bool { return n1.find(launched(1)) || n1.broken() != nil })
	if err := n1.broken(); err != nil {
		t.Error(err)
	}
}

func TestEmptyElementsTakeLittleMemory(t *testing.T) {
	cs, _ := oneController(t)
	r := api.Call{Method: api.MethodSubmit, Body: bytes.Repeat([]byte{1<<3 | 2, 0}, 1<<18)} // components
	if mb := allocatedMB(func() { call(t, cs.client(identity.Login, "login", "c1"), alice, r, nil) }); mb > 200 {
		t.Errorf("a submit of %d KiB took %d MiB", len(r.Body)>>10, mb)
	}
	n1 := cs.join("n1", "c1")
	m := &pb.FromNode{Hello: &pb.Hello{Found: &pb.Inventory{Devices: slices.Repeat([]*pb.Device{{}}, 2<<20)}}}
	mb := allocatedMB(func() {
		n1.send(m)
		cs.wait("its stream ends", func() bool { return n1.broken() != nil })
	})
	if mb > 100 {
		t.Errorf("a node's message of 4 MiB took %d MiB", mb)
	}
}

func TestRefusedCallersAreNotRemembered(t *testing.T) {
	cs, leader := oneController(t)
	call(t, cs.client(identity.Compute, "n1", "c1"), api.Caller{UID: 77, User: "made up"}, api.Call{Method: api.MethodCancel}, nil)
	cs.wait("it is counted", func() bool { return leader.metrics.Counters().Calls[api.MethodCancel].Count > 0 })
	if u, ok := leader.metrics.Counters().Users[77]; ok {
		t.Errorf("the controller keeps %+v", u)
	}
}

func TestUnaryCallsOfHostsAreNotRead(t *testing.T) {
	cs, _ := oneController(t)
	malformed := new(pb.HashesRequest)
	malformed.ProtoReflect().SetUnknown([]byte{0xff})
	if _, err := cs.client(identity.Compute, "n1", "c1").Hashes(t.Context(), malformed); status.Code(err) != codes.PermissionDenied {
		t.Errorf("got %v, want it refused before it is decoded", err)
	}
}

func TestSharedStreamsAreFewAndForSubmits(t *testing.T) {
	cs, _ := oneController(t)
	client := cs.client(identity.Compute, "n1", "c1")
	up := &pb.CallsUp{Calls: []*pb.NumberedCall{{Call: &pb.CallRequest{Call: wire.Encode(nil, &api.Call{Method: api.MethodJobs})}}}}
	for range 100 {
		stream, err := client.Calls(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		stream.Send(up) // Recv has its error
		down, err := stream.Recv()
		if status.Code(err) == codes.Unavailable {
			return
		}
		if err != nil || len(down.Answers[0].Replies[0].Chunk) > 0 {
			t.Fatalf("a listing on a shared stream: %v, %v", down, err)
		}
	}
	t.Error("a host has any number of shared streams")
}

func TestTheHighestTaskIndexTakesLittleMemory(t *testing.T) {
	q := &api.JobQuery{AnyState: true, Jobs: []api.JobRef{{ID: 2, HasTask: true, Task: job.NoTask}, {ID: 1}}}
	if mb := allocatedMB(func() { tryCall(t, api.MethodJobs, wire.Encode(nil, q)) }); mb > 100 {
		t.Errorf("the listing took %d MiB", mb)
	}
}
