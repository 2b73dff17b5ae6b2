package agent

import (
	"bufio"
	"bytes"
	"context"
	"testing"

	"muster/api"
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

func TestForwardFrame_ReadsLargeInputOnlyWithinTheUsersBudget(t *testing.T) {
	r := newIdleStep(t, 1)
	if !r.c.user.largeInput.TryAcquire(maxUserInputBytes) {
		t.Fatal("an idle step holds some of the budget")
	}
	for size, want := range map[int]bool{100: true, api.InputWindow / 2: false} {
		frame, err := api.AppendMessage(nil, api.FrameInput, &api.AddressedInput{Input: make([]byte, size)})
		if err != nil {
			t.Fatal(err)
		}
		r.c.in = bufio.NewReader(bytes.NewReader(frame))
		if got := r.forwardFrame(); got != want {
			t.Errorf("with the budget used up, forwardFrame of %d bytes = %t, want %t", size, got, want)
		}
	}
}
