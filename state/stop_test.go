package state

import (
	"testing"
	"time"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
)

// beginStop registers the daemon of a node again, to stop after the given time.
func (h *harness) beginStop(name string, grace time.Duration, running ...AttemptID) job.Time {
	n := h.node(name)
	deadline := h.now.Add(grace)
	h.must(&NodeRegister{Name: name, BootID: n.BootID, Journal: n.Journal, Started: n.Started, Found: n.Reported, Running: running, StopAt: deadline})
	return deadline
}

func (h *harness) completeStop(name string) {
	h.must(&AnnounceAbsence{Node: name, BootID: h.node(name).BootID, HasStopped: true})
}

func TestStop_NeverHoldsTheJobOrBlamesTheNode(t *testing.T) {
	h := newHarness(t)
	id := h.startForIncidents(func(*job.Request) {}, "n1")
	for i := range 30 {
		h.completeStop("n1")
		if j := h.job(id); j.State != job.Pending || j.Hold.IsHeld() || j.Restarts() != 0 {
			t.Fatalf("after stop %d, the job is %v with hold %v and %d restarts", i, j.State, j.Hold, j.Restarts())
		}
		n := h.node("n1")
		if n.Available() || n.Reason != partition.ReasonStopped || n.Health != nil || n.UnresponsiveSince != 0 || lostSince(n) != 0 {
			t.Fatalf("the stopped node is %+v", n)
		}
		h.mustFail(Stale, &NodeRegister{Name: "n1", BootID: n.BootID, Journal: n.Journal, Started: n.Started})
		h.register("n1", n.BootID+"+")
		if n := h.node("n1"); !n.Available() || n.Reason != "" {
			t.Fatalf("the next node is %+v", n)
		}
		h.start(id, "n1")
	}
}

func TestStop_AddsADeadlineToAnEarlierDrain(t *testing.T) {
	h, id := newCheckpointHarness(t, job.NodeFailRestartJob)
	h.setNodeState("n2", "DRAIN")
	h.must(&WarnOfDrains{Jobs: []job.ID{id}})
	deadline := h.beginStop("n2", time.Minute, AttemptID{Job: id})
	for range 2 {
		h.must(&WarnOfDrains{Jobs: []job.ID{id}})
	}
	if w := h.job(id).Attempt.Drains; len(w.Nodes) != 2 || w.Deadline != deadline {
		t.Errorf("got %+v, want a second warning with the deadline %d", w, deadline)
	}
	h.completeStop("n2")
	if j := h.job(id); !j.IsRecovering() || j.Attempt.Ending.Cause != job.CauseNodeStop {
		t.Errorf("the job does not recover in place: %+v", j.Attempt.Ending)
	}
	h.register("n2", "next")
	if n := h.node("n2"); !n.IsDrained() || n.State != partition.NodeUp {
		t.Errorf("the next node is %+v, want it drained", n)
	}
}

func TestStop_OnlyItsEndLiftsTheFence(t *testing.T) {
	h := newHarness(t)
	id := h.startForIncidents(func(*job.Request) {}, "n1")
	trust := &Trust{Hosts: []JoinedHost{{Certificate: job.Credential{Role: computeRole, Name: "n1", Issued: h.now}, Address: "10.0.0.1"}}}
	join := func() Code {
		return h.m.Snapshot().checkSecretUse(trust, computeRole, &TokenUse{Name: "n1", Address: "10.0.0.2"}).Code
	}
	h.beginStop("n1", time.Second, AttemptID{Job: id})
	h.must(&NodeUnresponsive{Nodes: []job.NodeID{h.node("n1").ID}})
	if h.job(id).State != job.Running || join() != InUse {
		t.Error("the node was given up although it may still run the job")
	}
	h.completeStop("n1")
	if h.job(id).State != job.Pending || join() != OK {
		t.Error("the job or the next host still waits")
	}
	trust.Hosts[0].Certificate.Issued = h.now + 1
	if join() != InUse {
		t.Error("a third host displaces the second while that starts")
	}
}

func TestReplacement_OfFencedNodeNeedsAnAdministrator(t *testing.T) {
	h := newHarness(t)
	h.reconfigure(func(c *settings.Cluster) { c.Partitions[0].Fence = partition.FenceProof })
	id := h.startForIncidents(func(*job.Request) {}, "n1")
	join := func() Code { return h.m.Snapshot().checkJobsStopped(h.node("n1"), "10.0.0.2").Code }
	h.lose(h.node("n1").ID)
	if join() != InUse {
		t.Error("a timeout counts as proof")
	}
	h.setNodeState("n1", "DOWN")
	if join() != OK || h.job(id).Alloc == nil {
		t.Error("the next host cannot join, or the job was released without it")
	}
}
