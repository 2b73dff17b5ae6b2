package agent

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

// The agent connects only to nodes named by a controller. A grant that differs from the one issued
// on this connection is rejected unless it is signed.
func TestRunStep_RejectsForgedGrant(t *testing.T) {
	node, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	caller := make(chan uint32, 1)
	grant := func(uid, step uint32) []byte {
		return wire.Encode(nil, &api.Grant{Job: 7, UID: uid, Hidden: true, Tasks: 1, Nodes: []api.GrantNode{{Name: "n1", Address: node.Addr().String(), Tasks: []uint32{step}}}})
	}
	s := newTestCluster(t)
	c := s.startController("", func(call *api.Call, from *api.Caller, to grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		caller <- from.UID
		to.Send(&pb.CallReply{Chunk: wire.Encode(nil, &api.StepReply{Grant: grant(from.UID, 0)})})
		return endAt(1)
	})
	s.startAgent(c.addr)
	for _, forged := range []bool{false, true} {
		client := s.client()
		start := &api.StepStart{}
		if err := api.MethodStep.Invoke(client, &api.StepRequest{Job: 7}, &start.StepReply); err != nil {
			t.Fatal(err)
		}
		if uid := <-caller; forged {
			start.Grant = grant(uid, 1)
		}
		stream, err := client.Run(start)
		if err != nil {
			t.Fatal(err)
		}
		if !forged {
			node.SetDeadline(time.Now().Add(time.Minute))
			conn, err := node.Accept()
			if err != nil {
				t.Fatalf("the agent did not connect to the node of a valid grant: %v", err)
			}
			conn.Close()
			continue
		}
		var e api.StepEvent
		_, err = stream.Next(&e)
		if _, refused := errors.AsType[*api.Error](err); !refused {
			t.Errorf("a forged grant got event %+v, error %v", e, err)
		}
	}
}

// A running step keeps its start message encoded, because lists are many times larger when decoded.
func TestNewStepRun_KeepsStartEncoded(t *testing.T) {
	start := &api.StepStart{Programs: []api.Program{{Args: make([]string, 200_000)}}}
	start.Grant = wire.Encode(nil, &api.Grant{Job: 7, Nodes: []api.GrantNode{{Name: "n1"}}})
	payload := wire.Encode(nil, &api.Call{Method: api.MethodRun.Name, Body: wire.Encode(nil, start)})
	c := &conn{user: newUserTable().connect(0), grant: start.Grant}
	liveBytes := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := liveBytes()
	r, err := c.newStepRun(payload)
	if err != nil {
		t.Fatal(err)
	}
	if held := liveBytes() - before; held > 2*int64(len(payload)) {
		t.Errorf("a request of %d bytes holds %d bytes", len(payload), held)
	}
	runtime.KeepAlive([]any{r, start})
}

func TestNewStepRun_RefusesOptionOfNewerRelease(t *testing.T) {
	start := &api.StepStart{}
	start.Grant = wire.Encode(nil, &api.Grant{Job: 7, Nodes: []api.GrantNode{{Name: "n1"}}})
	body := append(binary.AppendUvarint(wire.Encode(nil, start), 999<<3), 1)
	c := &conn{user: newUserTable().connect(0), grant: start.Grant}
	_, err := c.newStepRun(wire.Encode(nil, &api.Call{Method: api.MethodRun.Name, Body: body}))
	if err == nil || !strings.Contains(err.Text, "field 999 of api.StepStart") {
		t.Errorf("newStepRun = %v, want an error about field 999", err)
	}
}

func TestReserveRequest_LimitsBytesPerUser(t *testing.T) {
	users := newUserTable()
	bob := users.connect(1)
	var release func()
	for range maxUserMediumBytes / largeFrameBytes {
		var err error
		if release, err = bob.reserveRequest(t.Context(), largeFrameBytes); err != nil {
			t.Fatal(err)
		}
	}
	admits := func(u *user, size int64) bool {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		_, err := u.reserveRequest(ctx, size)
		return err == nil
	}
	if admits(bob, smallRequestBytes+1) {
		t.Error("admitted a request over the limit")
	}
	if !admits(bob, smallRequestBytes) || !admits(users.connect(2), largeFrameBytes) {
		t.Error("rejected a small request or another user's")
	}
	release()
	if !admits(bob, largeFrameBytes) {
		t.Error("released bytes are not available")
	}
}
