package dispatch

import (
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api/pb"
	"muster/ctld/nodes/nodeconn"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// attach opens a session for n1 with an edited hello, and waits for nothing.
func (c *fakeCluster) attach(d *Dispatcher, boot string, edit func(*pb.Hello)) *fakeNode {
	n := &fakeNode{c: c, name: "n1", boot: boot, mailbox: nodeconn.NewMailbox()}
	hello := c.hello("n1", boot)
	edit(hello)
	n.session = d.Attach(hello, n.mailbox)
	return n
}

func from(address string) func(*pb.Hello) { return func(h *pb.Hello) { h.Source = address } }

func (n *fakeNode) answerPing() {
	n.c.t.Helper()
	ping := n.waitFor(func(m *pb.ToNode) bool { return m.Command.GetPing() != nil })
	n.session.Receive(&pb.FromNode{CommandResult: &pb.NodeCommandResult{Id: ping.Command.Id}})
	n.session.d.reviewClaims()
}

// waitClosed returns the remaining messages of a stream that the leader ends.
func (n *fakeNode) waitClosed() (list []*pb.ToNode) {
	n.c.t.Helper()
	for {
		select {
		case <-n.mailbox.Ready():
		case <-time.After(20 * time.Second):
			n.c.t.Fatalf("the stream is still open after %v", list)
		}
		messages, err := n.mailbox.Take()
		list = append(list, messages...)
		if err != nil {
			return list
		}
	}
}

func (n *fakeNode) wantRefused() {
	n.c.t.Helper()
	list := n.waitClosed()
	if len(list) != 2 || !list[0].Desired.GetFull() || len(list[0].Desired.Attempts) > 0 || !strings.Contains(list[1].Refusal, "muster join --renew") {
		n.c.t.Fatalf("got %v, want an empty desired state and a refusal", list)
	}
}

func TestClone_IsRefusedWhileOriginalAnswers(t *testing.T) {
	for name, edit := range map[string]func(*pb.Hello){
		"another boot": func(h *pb.Hello) { h.BootId = "other" },
		"a container":  func(h *pb.Hello) { h.JournalId = "other" },
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t)
			d := c.startDispatcher(1)
			original := c.attach(d, "b1", from("10.0.0.1"))
			id := c.startJob("n1")
			attempt := original.waitLaunch(id).Attempt

			clone := c.attach(d, "b1", func(h *pb.Hello) { edit(h); h.Source = "10.0.0.2" })
			clone.session.Receive(&pb.FromNode{Report: &pb.Report{Number: 1, Attempt: attempt, Ended: true, Released: true}})
			original.answerPing()
			clone.wantRefused()
			if j := c.job(id); j.State != job.Running || !d.IsConnected("n1") {
				t.Errorf("the job is %s, or the original has lost its session", j.State)
			}
			clones := c.Snapshot().NodeByName("n1").Clones
			if len(clones) != 1 || !strings.Contains(clones[0].Address, "10.0.0.2") || !strings.Contains(clones[0].OriginalAddress, "10.0.0.1") {
				t.Errorf("recorded %+v, want both addresses", clones)
			}

			// The next leader keeps it away from the job, even if the original is slow to connect.
			next := c.startDispatcher(2)
			c.clock.Advance(time.Minute)
			c.attach(next, "b1", edit).wantRefused()
		})
	}
}

func TestClone_ThatReachesNewLeaderFirstWaitsForOriginal(t *testing.T) {
	c := newFakeCluster(t)
	c.connect(c.startDispatcher(1), "n1", "b1")
	d := c.startDispatcher(2)
	clone := c.attach(d, "b2", from("10.0.0.2"))
	c.clock.Advance(takeoverSilence - time.Millisecond)
	d.reviewClaims()
	c.attach(d, "b1", from("10.0.0.1")).answerPing()
	clone.wantRefused()
}

func TestReboot_DisplacesSilentMachine(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	old, _ := c.connect(d, "n1", "b1")
	c.clock.Advance(time.Minute)
	c.mustApply(&state.NodeUnresponsive{Nodes: []job.NodeID{1}})
	rebooted := c.attach(d, "b2", from("10.0.0.1"))
	rebooted.waitFor(func(m *pb.ToNode) bool { return m.Config != nil }) // the clock stands still
	old.waitClosed()

	returned := c.attach(d, "b1", from("10.0.0.2"))
	rebooted.answerPing()
	returned.wantRefused()
}

func TestRestartedDaemon_DoesNotWait(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	c.connect(d, "n1", "b1")
	c.attach(d, "b1", func(h *pb.Hello) { h.StartedMs++ }).waitFor(func(m *pb.ToNode) bool { return m.Config != nil })
}

func TestReplayedHello_IsNoSignOfLife(t *testing.T) {
	c := newFakeCluster(t)
	c.connect(c.startDispatcher(1), "n1", "b1")
	replayed := func(h *pb.Hello) { h.Replayed, h.SilentMs = true, 10_000 }
	d := c.startDispatcher(2)
	n := c.attach(d, "b1", replayed)
	n.waitFor(func(m *pb.ToNode) bool { return m.Config != nil })
	if d.IsConnected("n1") {
		t.Error("the node counts as connected before its first heartbeat")
	}
	n.session.Receive(&pb.FromNode{Heartbeat: &pb.Heartbeat{}})
	if !d.IsConnected("n1") {
		t.Error("the node does not count as connected after a heartbeat")
	}

	c.mustApply(&state.NodeUnresponsive{Nodes: []job.NodeID{1}})
	list := c.attach(c.startDispatcher(3), "b1", replayed).waitClosed()
	if c.Snapshot().NodeByName("n1").IsResponsive() || slices.ContainsFunc(list, func(m *pb.ToNode) bool { return m.Config != nil }) {
		t.Error("a replayed hello has brought a silent node back")
	}
}

func TestMachineAtAnotherAddress_WaitsForLeases(t *testing.T) {
	c := newFakeCluster(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Timers.Lease = 20
	cluster.Partitions = slices.Clone(cluster.Partitions)
	cluster.Partitions[0].Fence = partition.FenceLease
	c.mustApply(&state.Configure{Cluster: cluster})
	d := c.startDispatcher(1)
	c.attach(d, "b1", from("10.0.0.1"))
	id := c.startJob("n1")
	newcomer := c.attach(d, "b2", from("10.0.0.2"))
	c.clock.Advance(21 * time.Second)
	d.reviewClaims()
	if got := c.job(id).State; got != job.Running {
		t.Errorf("the job is %s while its lease may hold", got)
	}
	c.clock.Advance(2 * time.Second)
	d.reviewClaims()
	newcomer.waitFor(func(m *pb.ToNode) bool { return m.Config != nil })
}
