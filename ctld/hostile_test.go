package ctld

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/ctld/flowcontrol"
	"muster/ctld/handler"
	"muster/event"
	"muster/internal/diskspace"
	"muster/internal/wire"
	"muster/job"
	"muster/sched"
	"muster/test/framework/handlertest"
)

func startSingleController(t *testing.T) (*testCluster, *runningController) {
	t.Helper()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	return tc, leader
}

// allocatedMB returns how many MiB the process allocates while f runs.
func allocatedMB(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return (after.TotalAlloc - before.TotalAlloc) >> 20
}

func TestHostile_NonUTF8JobName(t *testing.T) {
	t.Parallel()
	tc, _ := startSingleController(t)
	n1 := tc.connectNode("n1", "c1")
	r, body := newSubmit(1)
	body.Jobs[0].Request.Name = "caf\xe9"
	call(t, tc.client(identity.Login, "login", "c1"), alice, r, body)
	tc.waitFor("the node receives the launch", func() bool { return n1.hasReceived(isLaunchOf(1)) || n1.streamErr() != nil })
	if err := n1.streamErr(); err != nil {
		t.Error(err)
	}
}

func TestHostile_EmptyElementsUseLittleMemory(t *testing.T) {
	tc, _ := startSingleController(t)
	r := api.Call{Method: api.MethodSubmit.Name, Body: bytes.Repeat([]byte{1<<3 | 2, 0}, 1<<18)} // empty job components
	if mb := allocatedMB(func() { call(t, tc.client(identity.Login, "login", "c1"), alice, r, nil) }); mb > 200 {
		t.Errorf("a submit of %d KiB allocated %d MiB", len(r.Body)>>10, mb)
	}
	n1 := tc.connectNode("n1", "c1")
	m := &pb.FromNode{Hello: &pb.Hello{Inventory: &pb.Inventory{Devices: slices.Repeat([]*pb.Device{{}}, 2<<20)}}}
	mb := allocatedMB(func() {
		n1.send(m)
		tc.waitFor("the node's stream ends", func() bool { return n1.streamErr() != nil })
	})
	if mb > 100 {
		t.Errorf("a 4 MiB node message allocated %d MiB", mb)
	}
}

func TestHostile_RejectedCallersGetNoCounter(t *testing.T) {
	t.Parallel()
	tc, leader := startSingleController(t)
	call(t, tc.client(identity.Compute, "n1", "c1"), api.Caller{UID: 77, User: "made up"}, api.Call{Method: api.MethodCancel.Name}, nil)
	tc.waitFor("the RPC is counted", func() bool { return leader.metrics.Counters().Calls[api.MethodCancel.Name].Count > 0 })
	if u, ok := leader.metrics.Counters().Users[77]; ok {
		t.Errorf("got counter %+v for a rejected caller, want none", u)
	}
}

func TestHostile_UnaryRPCRejectedBeforeDecoding(t *testing.T) {
	t.Parallel()
	tc, _ := startSingleController(t)
	malformed := new(pb.HashesRequest)
	malformed.ProtoReflect().SetUnknown([]byte{0xff})
	if _, err := tc.client(identity.Compute, "n1", "c1").Hashes(t.Context(), malformed); status.Code(err) != codes.PermissionDenied {
		t.Errorf("got %v, want PermissionDenied before the message is decoded", err)
	}
}

func TestHostile_SharedStreamLimits(t *testing.T) {
	t.Parallel()
	tc, _ := startSingleController(t)
	client := tc.client(identity.Compute, "n1", "c1")
	up := &pb.CallBatch{Calls: []*pb.BatchedCall{{Request: &pb.CallRequest{Call: wire.Encode(nil, &api.Call{Method: api.MethodJobs.Name})}}}}
	for range 100 {
		stream, err := client.Calls(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		stream.Send(up) // Recv returns any error
		down, err := stream.Recv()
		if status.Code(err) == codes.Unavailable {
			return
		}
		if err != nil || len(down.Results[0].Replies[0].Chunk) > 0 {
			t.Fatalf("job query on a shared stream: got %v, %v; want it rejected", down, err)
		}
	}
	t.Error("a host can open any number of shared streams")
}

func TestHostile_LongPollsNeedCPUSlotOnlyToCompute(t *testing.T) {
	t.Parallel()
	tc, leader := startSingleController(t)
	client := tc.client(identity.Login, "login", "c1")
	r, body := newSubmit(1)
	call(t, client, alice, r, body)
	slots := max(minCPUSlots, runtime.GOMAXPROCS(0)/2)
	start := func(ctx context.Context, method string, body wire.Message) error {
		stream, err := client.Call(ctx, &pb.CallRequest{
			Call:   wire.Encode(nil, &api.Call{Method: method, Body: wire.Encode(nil, body)}),
			Caller: wire.Encode(nil, &alice),
		})
		if err != nil {
			return err
		}
		return rpc.ReceiveReply(stream, nil)
	}

	// Each kind of waiting request would fill the slots by itself.
	for range slots {
		go start(t.Context(), api.MethodEvents.Name, &api.EventQuery{Wait: true, Filter: event.Filter{Types: []string{"health"}}})
		go start(t.Context(), api.MethodReady.Name, &api.ReadyRequest{Job: 1})
		go start(t.Context(), api.MethodWaitJob.Name, &api.WaitRequest{Job: 1})
	}
	tc.waitFor("the requests have arrived", func() bool { return leader.memory.Used() >= int64(3*slots*flowcontrol.RequestCost) })
	var leaves []func()
	for range slots {
		_, leave, err := leader.cpuGate.Enter(t.Context(), &alice, true)
		if err != nil {
			t.Fatalf("waiting requests hold CPU slots: %v", err)
		}
		leaves = append(leaves, leave)
	}

	done := make(chan error, 1)
	go func() { done <- start(t.Context(), api.MethodEvents.Name, &api.EventQuery{}) }()
	select {
	case err := <-done:
		t.Fatalf("events were read without a CPU slot; error %v", err)
	case <-time.After(200 * time.Millisecond):
	}
	for _, leave := range leaves {
		leave()
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestHostile_OversizedRecordsAreRateLimited(t *testing.T) {
	t.Parallel()
	tc, _ := startSingleController(t)
	client := tc.client(identity.Login, "login", "c1")
	submit := func(n byte, caller api.Caller, argumentBytes int) *api.Error {
		r, body := newSubmit(n)
		body.Jobs[0].Array = "0-999"
		body.Jobs[0].Request.Batch.Args = []string{strings.Repeat("a", argumentBytes)}
		_, end := call(t, client, caller, r, body)
		return end.Err
	}
	for n := range byte(2) {
		if err := submit(n, alice, 120_000); err != nil {
			t.Fatal(err)
		}
	}
	if err := submit(2, alice, 120_000); err == nil || !strings.Contains(err.Text, "limit of 256 MiB an hour") {
		t.Errorf("third large array: got %v, want the limit", err)
	}
	if err := submit(3, alice, 1000); err != nil {
		t.Errorf("ordinary array: %v", err)
	}
	if err := submit(4, api.Caller{UID: 1002, GID: 1002, User: "bob"}, 120_000); err != nil {
		t.Errorf("another user: %v", err)
	}
}

func TestHostile_LowDiskRefusesNewJobsOfUsers(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.trustRoot = true
	c, listener, err := open(tc.config("c1"))
	if err != nil {
		t.Fatal(err)
	}
	var free atomic.Int64
	free.Store(1 << 40)
	c.storage = flowcontrol.NewStorage(func() (diskspace.Space, error) { return diskspace.Space{Free: free.Load(), Total: 1 << 40}, nil })
	tc.run(c, listener)
	tc.waitLeader()
	client := tc.client(identity.Login, "login", "c1")
	submit := func(n byte, caller api.Caller) *api.Error {
		r, body := newSubmit(n)
		body.Jobs[0].Array = "0-9"
		_, end := call(t, client, caller, r, body)
		return end.Err
	}
	cancel := func(id string) *api.Error {
		_, end := call(t, client, alice, api.Call{Method: api.MethodCancel.Name}, &api.CancelRequest{Jobs: []string{id}})
		return end.Err
	}
	if err := submit(1, alice); err != nil {
		t.Fatal(err)
	}
	free.Store(500 << 20)
	for name, err := range map[string]*api.Error{"submit": submit(2, alice), "cancel one task": cancel("1_3")} {
		if err == nil || !strings.Contains(err.Text, "low on disk space") {
			t.Errorf("%s: got %v, want a refusal", name, err)
		}
	}
	for name, err := range map[string]*api.Error{"submit as root": submit(3, api.Caller{User: "root"}), "cancel the array": cancel("1")} {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestHostile_WaitingRPCsAreChargedToTheirUser(t *testing.T) {
	t.Parallel()
	tc, leader := startSingleController(t)
	client := tc.client(identity.Login, "login", "c1")
	query := &api.EventQuery{Wait: true, Filter: event.Filter{Nodes: "absent[1-65535]", Types: []string{"health"}}}
	request := &pb.CallRequest{
		Call:   wire.Encode(nil, &api.Call{Method: api.MethodEvents.Name, Body: wire.Encode(nil, query)}),
		Caller: wire.Encode(nil, &alice),
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	// A call stops waiting after api.MaxEventWait, and a slow host admits only a few in that time. So most of
	// the budget is used beforehand. What remains is too little for the calls only if their filters are charged.
	const calls = 4
	earlier := leader.memory.Open(&alice)
	if err := earlier.Charge(116 << 20); err != nil {
		t.Fatal(err)
	}
	results := make(chan error, calls)
	for range calls {
		stream, err := client.Call(ctx, request)
		if err != nil {
			t.Fatal(err)
		}
		go func() { results <- rpc.ReceiveReply(stream, nil) }()
	}
	err := <-results
	refusal, ok := errors.AsType[*api.Error](err)
	if !ok || refusal.Kind != api.ErrBusy || !strings.Contains(refusal.Text, "limit of 128 MiB") {
		t.Fatalf("got %v, want ErrBusy with the limit", err)
	}
	if _, end := call(t, client, bobCaller, api.Call{Method: api.MethodEvents.Name}, &api.EventQuery{Filter: query.Filter}); end.Err != nil {
		t.Errorf("another user: %v", end.Err)
	}
	earlier.Close()
	cancel()
	tc.waitFor("the abandoned RPCs are released", func() bool { return leader.memory.Used() == 0 })
}

// idleCore is a controller whose scheduler and nodes have reported nothing.
type idleCore struct{ *handlertest.Core }

func (idleCore) Diagnosis(job.ID) (sched.Diagnosis, bool) { return sched.Diagnosis{}, false }
func (idleCore) JobsKeepingDevices() []job.ID             { return nil }
func (idleCore) Usage(job.ID) (job.Usage, bool)           { return job.Usage{}, false }

func TestHostile_MaxTaskIndexUsesLittleMemory(t *testing.T) {
	q := &api.JobQuery{AnyState: true, Jobs: []api.JobRef{{ID: 2, HasTask: true, Task: job.NoTask}, {ID: 1}}}
	c := handlertest.New(t, handler.Methods())
	c.RunJob(t, "n1")
	if _, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Array = "1-3" }); err != nil {
		t.Fatal(err)
	}
	mb := allocatedMB(func() {
		if err := c.CallOn(t, idleCore{c}, 1000, api.MethodJobs, q, new(api.JobList)); err != nil {
			t.Error(err)
		}
	})
	if mb > 100 {
		t.Errorf("the job query allocated %d MiB", mb)
	}
}
