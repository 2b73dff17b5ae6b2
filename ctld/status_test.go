package ctld

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/ctld/store"
	"muster/internal/wire"
)

func TestCondition_State(t *testing.T) {
	for want, c := range map[api.ControllerState]condition{
		api.ControllerLeading:          {isLeader: true, hasClockJump: true},
		api.ControllerFollowing:        {isCaughtUp: true}, // also during an election
		api.ControllerDiskStalled:      {isLeader: true, stall: store.StallDisk, missingRecords: 1},
		api.ControllerLargePacketsLost: {isCaughtUp: true, hasRemoteLeader: true, stall: store.StallNetwork},
		api.ControllerStalled:          {stall: store.StallApply},
		api.ControllerCannotCommit:     {isLeader: true, stall: store.StallCommit},
		api.ControllerClockJump:        {hasClockJump: true},
		api.ControllerNoLeader:         {missingRecords: 1},
		api.ControllerBehind:           {hasRemoteLeader: true},
		api.ControllerLedgerIncomplete: {isLeader: true, missingRecords: 1, isHeld: true},
		api.ControllerHeld:             {isCaughtUp: true, isHeld: true},
	} {
		if got := c.state(); got != want {
			t.Errorf("%+v: got %s, want %s", c, got, want)
		}
	}
}

// hangingDisk is a store.Disk that the test can stall.
type hangingDisk struct{ hangs atomic.Bool }

func (d *hangingDisk) Wait() {
	for d.hangs.Load() {
		time.Sleep(10 * time.Millisecond)
	}
}

func TestStalledFollower_SendsEveryoneAway(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	disks := map[string]*hangingDisk{}
	for _, name := range tc.names {
		cfg := tc.config(name)
		disks[name] = new(hangingDisk)
		defer disks[name].hangs.Store(false)
		cfg.Disk = disks[name]
		c, listener, err := open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		tc.run(c, listener)
	}
	leader, followers := tc.waitLeader()
	stalled := followers[0]
	name := stalled.cfg.Name
	client := tc.client(identity.Login, "login", name)
	submit, request := newSubmit(1)
	if _, end := call(t, client, alice, submit, request); end.Err != nil {
		t.Fatal(end.Err)
	}
	node := tc.connectNode("n1", name)
	node.await(func(*pb.ToNode) bool { return true })
	revocations, err := client.Revocations(t.Context(), &pb.RevocationsRequest{})
	if err != nil {
		t.Fatal(err)
	}

	disks[name].hangs.Store(true)
	_, end := call(t, client, alice, *api.MethodWaitJob.NewCall(&api.WaitRequest{Job: 1}), nil)
	if end.Err == nil || end.Err.Kind != api.ErrUnavailable {
		t.Errorf("the wait ended with %v, want ErrUnavailable", end.Err)
	}
	tc.waitFor("the node's stream is closed", func() bool { return node.streamErr() != nil })
	for start := time.Now(); err == nil; _, err = revocations.Recv() {
		if time.Since(start) > testTimeout {
			t.Fatal("the stream of revocations stays open")
		}
	}
	tc.waitFor("the leader knows the follower's state", func() bool {
		chunks, _ := call(t, tc.client(identity.Login, "login", leader.cfg.Name), alice, *api.MethodPing.NewCall(nil), nil)
		var status api.PingReply
		for _, chunk := range chunks {
			if err := wire.Decode(chunk, &status); err != nil {
				t.Fatal(err)
			}
		}
		return strings.Contains(status.Summary(), api.ControllerDiskStalled.Describe(name))
	})
	if code, body := httpGet(t, stalled.webHandler(), "/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(body, "disk") {
		t.Errorf("/readyz: got %d %q, want 503 because of the disk", code, body)
	}
	if _, body := httpGet(t, stalled.webHandler(), "/metrics"); !strings.Contains(body, `muster_controller_state{state="disk-stalled"} 1`) {
		t.Error("the metrics lack the state")
	}

	disks[name].hangs.Store(false)
	tc.waitFor("the follower returns", func() bool { return stalled.state() == api.ControllerFollowing && stalled.refusal.Load() == nil })
}

func TestWait_EndsOnALeaderWithoutQuorum(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	client := tc.client(identity.Login, "login", leader.cfg.Name)
	submit, request := newSubmit(1)
	if _, end := call(t, client, alice, submit, request); end.Err != nil {
		t.Fatal(end.Err)
	}
	wait := api.MethodWaitJob.NewCall(&api.WaitRequest{Job: 1})
	stream, err := client.Call(t.Context(), &pb.CallRequest{Call: wire.Encode(nil, wait), Caller: wire.Encode(nil, &alice)})
	if err != nil {
		t.Fatal(err)
	}
	if reply, err := stream.Recv(); err != nil || len(reply.End) > 0 {
		t.Fatalf("got %v, %v; want a keepalive", reply, err)
	}
	for _, f := range followers {
		tc.stop(f.cfg.Name)
	}
	var end api.End
	for start := time.Now(); end.Err == nil && time.Since(start) < maxStaleness; {
		reply, err := stream.Recv()
		if err == nil {
			err = wire.Decode(reply.End, &end)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if end.Err == nil || end.Err.Kind != api.ErrUnavailable {
		t.Errorf("the wait ended with %v, want ErrUnavailable", end.Err)
	}
}
