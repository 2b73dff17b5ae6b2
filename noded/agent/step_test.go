package agent

import (
	"errors"
	"testing"

	"google.golang.org/grpc"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

// The agent connects only to nodes named by a controller. A grant that differs from the one issued
// on this connection is rejected unless it is signed.
func TestRunStep_RejectsForgedGrant(t *testing.T) {
	caller := make(chan uint32, 1)
	grant := func(uid, step uint32) []byte {
		return wire.Encode(nil, &api.Grant{Job: 7, UID: uid, Hidden: true, Tasks: 1, Nodes: []api.GrantNode{{Name: "n1", Address: "127.0.0.1:1", Tasks: []uint32{step}}}})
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
		if _, err := client.Invoke(api.MethodStep, &api.StepRequest{Job: 7}, &start.StepReply); err != nil {
			t.Fatal(err)
		}
		if uid := <-caller; forged {
			start.Grant = grant(uid, 1)
		}
		stream, err := client.Run(start)
		if err != nil {
			t.Fatal(err)
		}
		var e api.StepEvent
		_, err = stream.Next(&e)
		var refused *api.Error
		if errors.As(err, &refused) != forged || !forged && e.Lost == "" {
			t.Errorf("forged = %v: got event %+v, error %v", forged, e, err)
		}
	}
}
