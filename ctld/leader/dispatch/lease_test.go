package dispatch

import (
	"errors"
	"testing"
	"time"

	"muster/api/pb"
	"muster/job"
	"muster/state"
)

// requestRenewal sends a heartbeat that asks for a lease renewal.
func (n *fakeNode) requestRenewal(ns int64) {
	n.session.Receive(&pb.FromNode{Heartbeat: &pb.Heartbeat{Seq: 1, SentNs: ns}})
}

// setVerifyErr sets the result of future Verify calls and resets their count.
func (c *fakeCluster) setVerifyErr(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.verifyErr = err
	c.verifyCalls = 0
}

// waitVerified waits until Verify has been called at least the given number of times.
func (c *fakeCluster) waitVerified(times int) {
	c.t.Helper()
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(time.Millisecond) {
		c.mu.Lock()
		n := c.verifyCalls
		c.mu.Unlock()
		if n >= times {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("Verify was called %d times, want %d", n, times)
		}
	}
}

func (n *fakeNode) waitRenewal(ns int64) {
	n.c.t.Helper()
	n.waitFor(func(m *pb.ToNode) bool { return m.LeaseNs == ns })
}

func hasRenewal(list []*pb.ToNode, ns int64) bool {
	for _, m := range list {
		if m.LeaseNs == ns {
			return true
		}
	}
	return false
}

func TestLease_RenewalRequiresQuorum(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n, _ := c.connect(d, "n1", "boot")
	c.setVerifyErr(errors.New("no majority"))
	n.requestRenewal(5)
	c.waitVerified(1)
	c.setVerifyErr(nil)
	n.requestRenewal(6)
	n.waitRenewal(6)
	if hasRenewal(n.received, 5) {
		t.Error("a lease was renewed without a quorum")
	}
}

func TestLease_RevokedOnlyAfterSilence(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n, _ := c.connect(d, "n1", "boot")
	if d.RevokeLease("n1", 10, time.Nanosecond) {
		t.Error("the lease was revoked although the node was just heard from")
	}
	c.clock.Advance(11 * time.Second)
	if d.RevokeLease("n1", 10, 12*time.Second) {
		t.Error("the lease was revoked too early")
	}
	if !d.RevokeLease("n1", 10, 11*time.Second) || d.RevokedLease("n1") != 10 || d.RevokedLease("n2") != 0 {
		t.Errorf("revoked lease = %d s, want 10", d.RevokedLease("n1"))
	}
	n.requestRenewal(7) // n1 is back, but the revocation is not committed yet
	n2, _ := c.connect(d, "n2", "boot")
	n2.requestRenewal(8)
	n2.waitRenewal(8) // so n1's earlier heartbeat has been processed too
	id := c.startJob("n1")
	n.waitLaunch(id) // arrives after any renewal would have
	if hasRenewal(n.received, 7) {
		t.Error("a revoked lease was renewed")
	}
	d.RestoreLease("n1", c.Snapshot().Index())
	n.requestRenewal(9)
	n.waitRenewal(9)
}

// After a lease expires, the node receives the resulting terminations before any renewal.
func TestLease_TerminationPrecedesRenewal(t *testing.T) {
	c := newFakeCluster(t)
	d := c.startDispatcher(1)
	n, _ := c.connect(d, "n1", "boot")
	id := c.startJob("n1")
	n.waitLaunch(id)
	c.clock.Advance(time.Minute)
	if !d.RevokeLease("n1", 10, time.Minute) {
		t.Fatal("the lease was not revoked")
	}
	d.RestoreLease("n1", c.Snapshot().Index()+1) // as if the termination were committed but not yet reconciled
	n.requestRenewal(3)
	c.waitVerified(1)
	if hasRenewal(n.received, 3) {
		t.Fatal("the lease was renewed before the terminating snapshot was reconciled")
	}
	c.mustApply(&state.Terminate{Targets: []state.Target{{Job: id}}, FinalState: job.Cancelled})
	n.waitTermination(id)
	n.requestRenewal(4)
	n.waitRenewal(4)
	for _, m := range n.received {
		if m.LeaseNs != 0 {
			t.Fatal("the renewal arrived before the termination")
		}
		if len(terminated(m.Desired)) > 0 {
			return
		}
	}
}
