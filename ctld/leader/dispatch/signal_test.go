package dispatch

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"muster/api/pb"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

func isSignal(m *pb.ToNode) bool { return m.Signal != nil }

// hasSignal reports whether the node has been sent a signal that the test has not waited for.
func (n *fakeNode) hasSignal() bool {
	rest, _ := n.mailbox.Take()
	n.received = append(n.received, rest...)
	return slices.ContainsFunc(n.received, isSignal)
}

func (n *fakeNode) confirmSignal() {
	n.session.Receive(&pb.FromNode{SignalResult: &pb.SignalResult{Id: n.waitFor(isSignal).Signal.Id}})
}

func TestSignal_WaitsForNodeThatIsReconnecting(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	signal := func() error { return d.Signal(t.Context(), service.Signal{Job: id, Number: 10})[0] }

	n1.session.Close()
	result := untilCommandPending(t, d, signal)
	n1, _ = c.connect(d, "n1", "b1")
	n1.answerCommand()
	n1.confirmSignal()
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
	result := untilCommandPending(t, d, func() error { return d.Signal(t.Context(), service.Signal{Job: id, Number: 9})[0] })

	c.mustApply(&state.Requeue{Targets: []state.Target{{Job: id}}})
	c.mustApply(&state.AttemptReport{Job: id, Node: "n1", BootID: "b1", Ended: true, Released: true})
	c.allocate(id, "n2")
	n2.waitLaunch(id)
	c.clock.Advance(reconnectGrace)
	if err := <-result; err == nil {
		t.Error("a signal succeeded although its attempt had ended")
	}
	if n2.hasSignal() {
		t.Error("the second attempt got the signal of the first")
	}
}

func TestSignal_SilentNodeFailsOnlyItsOwnJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t)
		d := c.startDispatcher(1)
		silent, _ := c.connect(d, "n1", "b1")
		n2, _ := c.connect(d, "n2", "b2")
		first, second := c.startJob("n1"), c.startJob("n2")
		silent.waitLaunch(first)
		n2.waitLaunch(second)
		start := time.Now()
		result := make(chan []error)
		go func() {
			result <- d.Signal(t.Context(), service.Signal{Job: first, Number: 10}, service.Signal{Job: second, Number: 10})
		}()
		n2.confirmSignal()
		if errs := <-result; errs[0] == nil || errs[1] != nil || time.Since(start) != signalTimeout {
			t.Errorf("got %v after %s, want only the first to fail after %s", errs, time.Since(start), signalTimeout)
		}
	})
}

func TestSignal_NotSentForCanceledRequest(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n1, _ := c.connect(d, "n1", "b1")
	id := c.startJob("n1")
	n1.waitLaunch(id)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := d.Signal(ctx, service.Signal{Job: id, Number: 10})[0]; err == nil || n1.hasSignal() {
		t.Errorf("got error %v; sent: %t", err, n1.hasSignal())
	}
}

func TestSignal_WithOneNodeDisconnected(t *testing.T) {
	onN1, onBoth, batch := job.StepID(0), job.StepID(1), job.BatchStep
	for name, test := range map[string]struct {
		signal        service.Signal
		isSent, fails bool
	}{
		"job":                {service.Signal{Number: 10}, false, true},
		"batch step":         {service.Signal{Number: 10, Step: &batch}, true, false},
		"step on the other":  {service.Signal{Number: 10, Step: &onN1}, true, false},
		"step on both":       {service.Signal{Number: 10, Step: &onBoth}, false, true},
		"SIGKILL on both":    {service.Signal{Number: 9, Step: &onBoth}, true, true},
		"time limit on both": {service.Signal{Number: 15, Step: &onBoth, TimedOut: true}, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t)
			d := c.startDispatcher(1)
			n1, _ := c.connect(d, "n1", "b1")
			n2, _ := c.connect(d, "n2", "b2")
			id := c.startJob("n1", "n2")
			n1.waitLaunch(id)
			nodes := []job.NodeID{c.Snapshot().NodeByName("n1").ID, c.Snapshot().NodeByName("n2").ID}
			for count := 1; count <= 2; count++ {
				parts := slices.Repeat([]job.StepPart{{Tasks: 1}}, count)
				c.mustApply(&state.StepCreate{Job: id, Step: job.Step{Overlap: true, Nodes: nodes[:count], Parts: parts}})
			}
			n2.session.Close()
			c.clock.Advance(reconnectGrace)
			test.signal.Job = id
			result := make(chan error, 1)
			go func() { result <- d.Signal(t.Context(), test.signal)[0] }()
			if test.isSent {
				n1.confirmSignal()
			}
			if err := <-result; (err != nil) != test.fails {
				t.Errorf("got error %v, want one: %t", err, test.fails)
			}
			if !test.isSent && n1.hasSignal() {
				t.Error("only one of the nodes got the signal")
			}
		})
	}
}
