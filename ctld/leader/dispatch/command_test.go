package dispatch

import (
	"context"
	"slices"
	"testing"

	"muster/api/pb"
	"muster/ctld/nodecmd"
	"muster/ctld/service"
	"muster/state"
	"muster/test/framework/poll"
)

// sendAsync sends cmd to n1, and returns once the dispatcher is waiting for its result.
func sendAsync(t *testing.T, d *Dispatcher, cmd *pb.NodeCommand) <-chan error {
	t.Helper()
	return untilCommandPending(t, d, func() error {
		_, err := d.SendCommand(t.Context(), "n1", cmd)
		return err
	})
}

// untilCommandPending runs call in the background, and returns once that waits for the result of a command.
func untilCommandPending(t *testing.T, d *Dispatcher, call func() error) <-chan error {
	t.Helper()
	pending := func() int {
		d.mu.Lock()
		defer d.mu.Unlock()
		return len(d.commands)
	}
	before := pending()
	result := make(chan error, 1)
	go func() { result <- call() }()
	poll.Until(t, "the command is pending", func() bool { return pending() > before })
	return result
}

func (n *fakeNode) answerCommand() {
	id := n.waitFor(func(m *pb.ToNode) bool { return m.Command != nil }).Command.Id
	n.session.Receive(&pb.FromNode{CommandResult: &pb.NodeCommandResult{Id: id}})
}

func TestSendCommand_WaitsForNodeThatIsReconnecting(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	n1.session.Close()
	result := sendAsync(t, d, nodecmd.RunHealthCheck().Message)
	n1, _ = c.connect(d, "n1", "b1")
	n1.answerCommand()
	if err := <-result; err != nil {
		t.Error(err)
	}
}

func TestSendCommand_WaitsForNodeToFindNewLeader(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	result := sendAsync(t, d, nodecmd.ListSteps().Message)
	n1, _ := c.connect(d, "n1", "b1")
	n1.answerCommand()
	if err := <-result; err != nil {
		t.Error(err)
	}
}

func TestSignal_WaitsForNodeThatIsReconnecting(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	signal := func() error { return d.Signal(t.Context(), service.Signal{Job: id, Number: 10}) }

	n1.session.Close()
	result := untilCommandPending(t, d, signal)
	n1, _ = c.connect(d, "n1", "b1")
	n1.answerCommand()
	m := n1.waitFor(func(m *pb.ToNode) bool { return m.Signal != nil })
	n1.session.Receive(&pb.FromNode{SignalResult: &pb.SignalResult{Id: m.Signal.Id}})
	if err := <-result; err != nil {
		t.Error(err)
	}

	n1.session.Close()
	result = untilCommandPending(t, d, signal)
	c.clock.Advance(reconnectGrace)
	if err := <-result; err == nil {
		t.Error("a signal succeeded although its node did not reconnect")
	}
}

func TestSignal_DoesNotReachLaterAttempt(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	n2, _ := c.connect(d, "n2", "b2")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	n1.session.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := untilCommandPending(t, d, func() error { return d.Signal(ctx, service.Signal{Job: id, Number: 9}) })

	c.mustApply(&state.Requeue{Targets: []state.Target{{Job: id}}})
	c.mustApply(&state.AttemptReport{Job: id, Node: "n1", BootID: "b1", Ended: true, Released: true})
	c.allocate(id, "n2")
	n2.waitLaunch(id)
	cancel() // ends the wait for n1, and the wait for n2 if that is sent the signal
	if err := <-result; err == nil {
		t.Error("a signal succeeded although its attempt had ended")
	}
	rest, _ := n2.mailbox.Take()
	if slices.ContainsFunc(append(n2.received, rest...), func(m *pb.ToNode) bool { return m.Signal != nil }) {
		t.Error("the second attempt got the signal of the first")
	}
}

func TestSendCommand_FailsIfNodeStaysAway(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	n1.session.Close()
	result := sendAsync(t, d, nodecmd.Ping().Message)
	c.clock.Advance(reconnectGrace)
	if err := <-result; err == nil {
		t.Error("a command succeeded although its node did not reconnect")
	}
	for _, node := range []string{"n1", "n2"} { // the clock stands still, so these must not wait
		if _, err := d.SendCommand(t.Context(), node, nodecmd.Ping().Message); err == nil {
			t.Errorf("a command for %s succeeded", node)
		}
	}
}

func TestSendCommand_RepeatsOnlyQueriesOnNewStream(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	sendAsync(t, d, nodecmd.ResetGPU("gpu0", nil, 0).Message)
	result := sendAsync(t, d, nodecmd.ListSteps().Message)
	n1.session.Close()
	n1, _ = c.connect(d, "n1", "b1")
	n1.answerCommand()
	if err := <-result; err != nil {
		t.Error(err)
	}
	rest, _ := n1.mailbox.Take()
	if slices.ContainsFunc(append(n1.received, rest...), func(m *pb.ToNode) bool { return m.Command.GetResetGpu() != nil }) {
		t.Error("the GPU is reset twice")
	}
}
