package agent

import (
	"context"
	"testing"

	"google.golang.org/protobuf/proto"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

// newIdleStep returns a step whose nodes read nothing. Its enqueue fails where it would block.
func newIdleStep(t *testing.T, nodes int) *stepRun {
	start := &api.StepStart{}
	start.Grant = wire.Encode(nil, &api.Grant{Job: 7, Nodes: make([]api.GrantNode, nodes)})
	c := &conn{user: newUserTable().connect(0), grant: start.Grant}
	r, err := c.newStepRun(wire.Encode(nil, &api.Call{Method: api.MethodRun.Name, Body: wire.Encode(nil, start)}))
	if err != nil {
		t.Fatal(err)
	}
	r.ctx, r.cancel = context.WithCancel(t.Context())
	r.cancel()
	return r
}

func TestEnqueue_RejectsUnknownDestinations(t *testing.T) {
	r := newIdleStep(t, 2)
	for _, to := range [][]api.Destination{{{Node: 2}}, make([]api.Destination, 3)} {
		if r.enqueue(wire.Encode(nil, &api.AddressedInput{To: to})) == nil {
			t.Errorf("accepted input for %v", to)
		}
	}
}

func TestEnqueue_BoundsWhatNodesLeaveUnread(t *testing.T) {
	r := newIdleStep(t, 100)
	large := wire.Encode(nil, &api.AddressedInput{Input: make([]byte, 1<<20)})
	queued := 0
	for queued <= maxUserQueuedBytes && r.enqueue(large) == nil {
		queued += len(large)
	}
	if queued < api.WideInputWindow || queued > maxUserQueuedBytes {
		t.Errorf("queued %d bytes for every node", queued)
	}
	for i := range r.queues {
		r.queues[i].Load().close()
	}
	if !r.c.user.queuedInput.TryAcquire(maxUserQueuedBytes) {
		t.Fatal("discarded input is still charged")
	}
	if err := r.enqueue(wire.Encode(nil, &api.AddressedInput{Input: wire.Encode(nil, &api.StepInput{Signal: 9})})); err != nil {
		t.Errorf("a signal waits for the user's other steps: %v", err)
	}
}

func TestSharingCodec_DoesNotCopy(t *testing.T) {
	shared := []byte("shared")
	for _, m := range []*pb.StepStreamRequest{{Start: shared, Node: 3, Resume: &pb.StepPosition{}}, {Input: shared, FenceSeq: 4}} {
		parts, err := sharingCodec{}.Marshal(m)
		got := new(pb.StepStreamRequest)
		if err != nil || proto.Unmarshal(parts.Materialize(), got) != nil || !proto.Equal(got, m) {
			t.Fatalf("%v was decoded as %v; error %v", m, got, err)
		}
		if &parts[1].ReadOnlyData()[0] != &shared[0] {
			t.Errorf("%v was copied", m)
		}
	}
	if fields := new(pb.StepStreamRequest).ProtoReflect().Descriptor().Fields().Len(); fields != 5 {
		t.Errorf("the request has %d fields; add the new ones to sharingCodec", fields)
	}
}
