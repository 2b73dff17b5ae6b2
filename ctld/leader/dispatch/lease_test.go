package dispatch

import (
	"errors"
	"testing"
	"time"

	"muster/api/pb"
	"muster/job"
	"muster/state"
)

// beatAt sends a heartbeat that wants an answer.
func (n *fakeNode) beatAt(ns int64) {
	n.s.Receive(&pb.FromNode{Heartbeat: &pb.Heartbeat{Seq: 1, SentNs: ns}})
}

// verify has the lead confirmed or not from now on.
func (c *cluster) verify(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unsure = err
	c.verified = 0
}

// asked waits until the lead was asked for so often.
func (c *cluster) asked(times int) {
	c.t.Helper()
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(time.Millisecond) {
		c.mu.Lock()
		n := c.verified
		c.mu.Unlock()
		if n >= times {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("the lead was confirmed %d times, want %d", n, times)
		}
	}
}

func (n *fakeNode) answered(ns int64) {
	n.c.t.Helper()
	n.until(func(m *pb.ToNode) bool { return m.LeaseNs == ns })
}

func answeredAny(list []*pb.ToNode, ns int64) bool {
	for _, m := range list {
		if m.LeaseNs == ns {
			return true
		}
	}
	return false
}

func TestAHeartbeatIsAnsweredOnceTheLeadIsConfirmed(t *testing.T) {
	c := newCluster(t)
	d := c.lead(1)
	n, _ := c.connect(d, "n1", "boot")
	c.verify(errors.New("no majority"))
	n.beatAt(5)
	c.asked(1)
	c.verify(nil)
	n.beatAt(6)
	n.answered(6)
	if answeredAny(n.seen, 5) {
		t.Error("a heartbeat was answered without a majority")
	}
}

func TestALeaseIsRevokedOnlyAfterSilence(t *testing.T) {
	c := newCluster(t)
	d := c.lead(1)
	n, _ := c.connect(d, "n1", "boot")
	if d.Revoke("n1", 10, time.Nanosecond) {
		t.Error("revoked although the node was just heard")
	}
	c.clock.Advance(11 * time.Second)
	if d.Revoke("n1", 10, 12*time.Second) {
		t.Error("revoked before its time")
	}
	if !d.Revoke("n1", 10, 11*time.Second) || d.Revoked("n1") != 10 || d.Revoked("n2") != 0 {
		t.Errorf("not revoked: %d s", d.Revoked("n1"))
	}
	n.beatAt(7) // it is back, but what was decided is not in the state yet
	n2, _ := c.connect(d, "n2", "boot")
	n2.beatAt(8)
	n2.answered(8) // so that of n1 was looked at
	id := c.start("n1")
	n.launch(id) // a later message than any answer
	if answeredAny(n.seen, 7) {
		t.Error("a node whose lease is revoked was answered")
	}
	d.Restore("n1", c.Snapshot().Index())
	n.beatAt(9)
	n.answered(9)
}

// What a node must end because its lease was over comes before it is answered.
func TestAnEndComesBeforeTheAnswer(t *testing.T) {
	c := newCluster(t)
	d := c.lead(1)
	n, _ := c.connect(d, "n1", "boot")
	id := c.start("n1")
	n.launch(id)
	c.clock.Advance(time.Minute)
	if !d.Revoke("n1", 10, time.Minute) {
		t.Fatal("not revoked")
	}
	d.Restore("n1", c.Snapshot().Index()+1) // as if the end was committed and not looked at yet
	n.beatAt(3)
	c.asked(1)
	if answeredAny(n.seen, 3) {
		t.Fatal("answered before the root that ends the job was gone through")
	}
	c.must(&state.End{Targets: []state.Target{{Job: id}}, To: job.Cancelled})
	n.ending(id)
	n.beatAt(4)
	n.answered(4)
	for _, m := range n.seen {
		if m.LeaseNs != 0 {
			t.Fatal("the answer came first")
		}
		if len(m.GetDesired().GetEnding()) > 0 {
			return
		}
	}
}
