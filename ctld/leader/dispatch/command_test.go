package dispatch

import (
	"slices"
	"testing"

	"muster/api/pb"
	"muster/ctld/nodes/nodecmd"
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
