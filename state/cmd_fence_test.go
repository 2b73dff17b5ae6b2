package state

import (
	"math"
	"testing"
	"time"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
)

// defaultFreezeAfter is that of the default timers.
const defaultFreezeAfter = 272

func newFenceHarness(t *testing.T) *harness {
	h := newHarness(t)
	h.reconfigure(func(c *settings.Cluster) {
		c.Timers = settings.Timers{NodeTimeout: 300, HeartbeatInterval: 1000, Lease: 20}
		c.Partitions = append(c.Partitions, partition.Partition{Name: "unfenced", NodeList: "ALL", Fence: partition.FenceNone})
	})
	return h
}

func (h *harness) wantHeld(id job.ID, want bool) {
	h.t.Helper()
	if j := h.job(id); j.Alloc.HoldsNodes() != want {
		h.t.Fatalf("job %d is %s, and holds its node: %v", id, j.State, !want)
	}
}

func TestFence_SilentNodeKeepsARequeuedJobUntilItIsFrozen(t *testing.T) {
	h := newFenceHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	n1 := h.node("n1").ID
	h.must(frozenUpTo(defaultFreezeAfter, n1))
	h.wantState(id, job.Running, job.ReasonNone)
	h.must(&NodeUnresponsive{Nodes: []job.NodeID{n1}, Down: true})
	h.must(frozenUpTo(defaultFreezeAfter-1, n1))
	h.wantHeld(id, true)
	h.must(frozenUpTo(defaultFreezeAfter, n1))
	h.wantState(id, job.Pending, job.ReasonNone)
}

func TestFence_WhatEachJobWaitsFor(t *testing.T) {
	for _, c := range []struct {
		name      string
		partition string
		requeue   bool
		before    func(h *harness, id job.ID)
		want      FenceWait
	}{
		{"default", "main", true, nil, AwaitsFreeze},
		{"no second attempt", "main", false, nil, AwaitsNothing},
		{"canceled", "main", true, func(h *harness, id job.ID) { h.cancel(Target{Job: id}) }, AwaitsNothing},
		{"fence none", "unfenced", true, nil, AwaitsNothing},
		{"fence proof", "fenced", true, nil, AwaitsProof},
		{"node of version 1", "main", true, func(h *harness, id job.ID) {
			h.must(&NodeRegister{Name: "n1", BootID: "boot1", Journal: "jn1", Running: []AttemptID{{Job: id}}, NewestVersion: 1})
		}, AwaitsProof},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newFenceHarness(t)
			id := h.submit(func(n *NewJob) { n.Request.Requeue = c.requeue })
			start := h.startCmd(id, job.NoTask, 0, "n1")
			start.Alloc.Partition = c.partition
			h.must(start)
			if c.before != nil {
				c.before(h, id)
			}
			n1 := h.node("n1").ID
			h.must(&NodeUnresponsive{Nodes: []job.NodeID{n1}, Down: true})
			h.wantHeld(id, c.want != AwaitsNothing)
			h.must(frozenUpTo(math.MaxUint32, n1))
			h.wantHeld(id, c.want == AwaitsProof)
			h.must(&UpdateNodes{Names: []string{"n1"}, State: "FENCED"})
			h.wantHeld(id, false)
			checkInvariants(t, h.m.Snapshot())
		})
	}
}

func TestFence_SettingASilentNodeDownIsNoProof(t *testing.T) {
	h := newFenceHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	h.mustFail(WrongState, &UpdateNodes{Names: []string{"n1"}, State: "FENCED"})
	h.must(&NodeUnresponsive{Nodes: h.ids("n1")})
	h.must(&UpdateNodes{Names: []string{"n1"}, State: "DOWN", Reason: new("no answer")})
	h.wantHeld(id, true)
	h.register("n1", "boot2")
	h.wantState(id, job.Pending, job.ReasonNone)
}

func TestFence_OtherComponentsStopWhileOneWaits(t *testing.T) {
	h := newFenceHarness(t)
	ids := h.submitHet(2)
	h.must(&StartHet{Components: []Start{*h.startCmd(ids[0], job.NoTask, 0, "n1"), *h.startCmd(ids[1], job.NoTask, 0, "n2")}})
	h.must(&NodeUnresponsive{Nodes: h.ids("n2"), Down: true})
	h.exit(ids[0], 0)
	h.wantState(ids[0], job.Pending, job.ReasonNone)
	h.wantHeld(ids[1], true)
	h.must(frozenUpTo(defaultFreezeAfter, h.node("n2").ID))
	for _, id := range ids {
		if j := h.job(id); j.State != job.Pending || j.Attempt.Number != 1 {
			t.Errorf("component %d is %s at attempt %d, want PENDING at 1", id, j.State, j.Attempt.Number)
		}
	}
	checkInvariants(t, h.m.Snapshot())
}

func TestWitnesses_ChangeOneSerialAtATime(t *testing.T) {
	h := newHarness(t)
	h.must(&SetWitnesses{partition.Witnesses{Serial: 1, Next: []string{"n1", "n2"}}})
	h.mustFail(Stale, &SetWitnesses{partition.Witnesses{Serial: 1, Current: []string{"n3"}}})
	h.must(&SetWitnesses{partition.Witnesses{Serial: 2, Current: []string{"n1", "n2"}}})
	h.must(&NodeUnresponsive{Nodes: h.ids("n2")})
	snap := h.m.Snapshot()
	if responding := snap.RespondingWitnesses(); len(responding) != 1 || snap.Witnesses().IsMajority(1) {
		t.Errorf("witnesses %+v, of which %v respond", snap.Witnesses(), responding)
	}
}

func TestLostTime_FreezeDoesNotCountTowardTheLimit(t *testing.T) {
	h := newFenceHarness(t)
	id := h.submit(nil)
	h.start(id, "n1", "n2")
	started := h.job(id).Times
	h.now = h.now.Add(200 * time.Second)
	// One frozen node stalls the other, and a report may be repeated.
	for _, node := range []string{"n1", "n1", "n2"} {
		h.must(&AttemptReport{Job: id, Node: node, FrozenSince: started.Start.Add(time.Minute), At: started.Start.Add(3 * time.Minute)})
	}
	if got := h.job(id).Times.LimitEnd.Sub(started.LimitEnd); got != 2*time.Minute {
		t.Errorf("the limit has moved by %v, want 2m", got)
	}
	h.must(&Update{Target: Target{Job: id}, Limit: new(job.Minutes(11)), ByOperator: true})
	if got := h.job(id).Times.LimitEnd.Sub(started.Start); got != 13*time.Minute {
		t.Errorf("a new limit of 11 minutes ends after %v, want 13m", got)
	}
}

func TestLostTime_WaitForASilentNodeDoesNotCountTowardTheLimit(t *testing.T) {
	h := newFenceHarness(t)
	earlier := h.submit(func(n *NewJob) { n.Request.Requeue = false })
	h.start(earlier, "n1")
	late := h.submit(nil)
	h.must(h.startCmd(late, job.NoTask, 1, "n1"))
	h.must(&NodeUnresponsive{Nodes: h.ids("n1"), SilentMS: []uint64{1500}})
	earlierEnd := h.job(earlier).Times.LimitEnd
	h.now = h.now.Add(15 * time.Minute)
	if snap := h.m.Snapshot(); !snap.MayRegainTime(h.job(late), h.now) || snap.MayRegainTime(h.job(earlier), h.now) {
		t.Error("only the job that has not reached its node may regain time")
	}
	h.register("n1", "boot1", AttemptID{Job: earlier})
	if left := h.job(late).Times.LimitEnd.Sub(h.now); left != 10*time.Minute {
		t.Errorf("the job starts with %v left, want its whole limit of 10m", left)
	}
	if h.job(earlier).Times.LimitEnd != earlierEnd {
		t.Error("the limit of a job that has been running has moved")
	}
}

func TestFence_EndedJobMayRunUntilItsNodeReturnsOrIsFenced(t *testing.T) {
	lose := func(h *harness) { h.must(&NodeUnresponsive{Nodes: h.ids("n2"), Down: true}) }
	for name, prove := range map[string]func(h *harness){
		"fenced":   func(h *harness) { h.must(&UpdateNodes{Names: []string{"n2"}, State: "FENCED"}) },
		"returned": func(h *harness) { h.register("n2", "boot2") },
		"returned and lost again": func(h *harness) {
			h.register("n2", "boot2")
			lose(h)
		},
	} {
		for _, isCanceled := range []bool{false, true} {
			h := newFenceHarness(t)
			id := h.submit(func(n *NewJob) { n.Request.Requeue = isCanceled })
			h.start(id, "n1", "n2")
			if isCanceled {
				h.cancel(Target{Job: id})
			}
			lose(h)
			if got := h.m.Snapshot().UnfencedNode(h.job(id)); got != "n2" {
				t.Errorf("the %s job may run on %q, want n2", h.job(id).State, got)
			}
			prove(h)
			if got := h.m.Snapshot().UnfencedNode(h.job(id)); got != "" {
				t.Errorf("%s: the %s job may still run on %s", name, h.job(id).State, got)
			}
		}
	}
}
