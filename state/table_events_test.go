package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/health"
	"muster/job"
	"muster/partition"
)

// events returns the accounting events in the outbox for the named node or reservation.
func (h *harness) events(name string) []string {
	var out []string
	for _, r := range h.m.Snapshot().Outbox(0) {
		if e := r.Event; e != nil && e.Name == name {
			cpus, _ := e.TRES.Get("cpu")
			out = append(out, fmt.Sprintf("%s %d cpus %d ms %s %s", e.Kind, cpus, e.To-e.From, e.Reason, e.User))
		}
	}
	return out
}

// mustAfter advances the clock by d and applies a command that must succeed.
func (h *harness) mustAfter(d job.Time, c Command) {
	h.t.Helper()
	h.now += d
	h.must(c)
}

func stringPtr(s string) *string { return &s }

// Each interval that a node spends in one condition is recorded once, when it ends, without gaps.
// An update that leaves the condition unchanged does not end the interval.
func TestNodeEvents(t *testing.T) {
	h := newHarness(t)
	since := h.node("n1").Since
	if since == 0 || len(h.events("n1")) != 0 {
		t.Fatalf("since %d, events %q", since, h.events("n1"))
	}
	h.mustAfter(5000, &UpdateNodes{Names: []string{"n1"}, Comment: stringPtr("a comment")})
	h.mustAfter(5000, &UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: stringPtr("fan")})
	h.mustAfter(5000, &UpdateNodes{Names: []string{"n1"}, Reason: stringPtr("fan and disk")})
	h.mustAfter(5000, &UpdateNodes{Names: []string{"n1"}, State: "DOWN"})
	h.mustAfter(5000, &UpdateNodes{Names: []string{"n1"}, State: "RESUME"})
	var kinds []string
	for _, r := range h.m.Snapshot().Outbox(0) {
		e := r.Event
		if e == nil || e.Name != "n1" {
			continue
		}
		if e.From != since || e.To <= e.From {
			t.Errorf("%+v, want it to begin at %d", e, since)
		}
		since = e.To
		kinds = append(kinds, e.Kind.String()+" "+e.Reason)
	}
	if want := []string{"UP ", "DRAIN fan", "DRAIN fan and disk", "DOWN fan and disk"}; !slices.Equal(kinds, want) {
		t.Errorf("got %q, want %q", kinds, want)
	}
	if now := h.node("n1").Since; now != since {
		t.Errorf("current interval begins at %d, want %d", now, since)
	}
	if e := NodeEvent(h.node("n1"), since+1); e == nil || e.Kind.String() != "UP" {
		t.Errorf("event of the current interval = %+v, want UP", e)
	}
}

// Removing a node from the configuration records its last interval.
func TestNodeEvents_RemovedNode(t *testing.T) {
	h := newHarness(t)
	h.mustAfter(7000, &Configure{Cluster: testCluster("n2"), Force: true})
	if got := h.events("n1"); len(got) != 1 {
		t.Errorf("got %q", got)
	}
}

// A reservation is recorded from its start to its end, with one event per version of its
// resources. The events survive a restore.
func TestReservationEvents(t *testing.T) {
	h := newHarness(t)
	n1 := h.node("n1").ID
	n2 := h.node("n2").ID
	v := partition.Reservation{Name: "r", Start: h.now + 10_000, End: h.now + 100_000, Nodes: []job.NodeID{n1}, CreatedBy: "root"}
	h.mustAfter(1000, &SetReservation{Create: true, Value: v})
	v.Nodes = []job.NodeID{n1, n2}
	h.mustAfter(1000, &SetReservation{Value: v}) // not started yet
	if got := h.events("r"); len(got) != 0 {
		t.Errorf("before its start: %q", got)
	}
	h.now = v.Start + 5000
	v.Nodes = []job.NodeID{n2}
	h.must(&SetReservation{Value: v})
	// This update keeps the same resources, so the interval continues.
	v.End = v.End - 1000
	v.Users = []string{"bob"}
	h.must(&SetReservation{Value: v})
	h.now = v.End + 50_000
	h.must(&SetReservation{Delete: true, Value: v})
	var got []string
	for _, r := range h.m.Snapshot().Outbox(0) {
		if e := r.Event; e != nil && e.Name == "r" {
			got = append(got, fmt.Sprintf("%t %v %s", e.From >= v.Start && e.To <= v.End, e.Nodes, e.User))
			v.Start = e.To
		}
	}
	if want := []string{"true [n1 n2] root", "true [n2] root"}; !slices.Equal(got, want) || v.Start != v.End {
		t.Errorf("got %q up to %d, want %q up to %d", got, v.Start, want, v.End)
	}
	var b bytes.Buffer
	if err := h.m.Snapshot().WriteSnapshot(&b); err != nil {
		t.Fatal(err)
	}
	m := New()
	if err := m.Restore(&b); err != nil {
		t.Fatal(err)
	}
	before := h.events("r")
	h.m = m
	if after := h.events("r"); !slices.Equal(before, after) {
		t.Errorf("after a restore %q, before %q", after, before)
	}
}

// Reserved cores count as one CPU per thread. A floating reservation is never recorded.
func TestReservationEvents_CoresAndFloating(t *testing.T) {
	h := newHarness(t)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Nodes[0].Declared.ThreadsPerCore, c.Nodes[0].Declared.CPUs = 2, 8
	h.must(&Configure{Cluster: c})
	v := partition.Reservation{Name: "cores", Start: h.now, End: h.now + 60_000, Nodes: []job.NodeID{1, 2}, Cores: []uint32{3, 1}, CoreCount: 4}
	h.must(&SetReservation{Create: true, Value: v})
	v.Name = "ahead"
	v.FloatOffset = 1000
	h.must(&SetReservation{Create: true, Value: v})
	h.now += 3600_000
	r := h.m.Snapshot()
	e := r.ReservationEvent(r.Reservation("cores"), h.now)
	if n, _ := e.TRES.Get("cpu"); n != 7 || len(e.TRES) != 1 {
		t.Errorf("got TRES %v, want 7 CPUs for three 2-thread cores and one 1-thread core", e.TRES)
	}
	if e := r.ReservationEvent(r.Reservation("ahead"), h.now); e != nil {
		t.Errorf("floating reservation has an event: %+v", e)
	}
}

// When nodes leave the cluster, their time in a reservation is recorded and they are removed from
// its node list.
func TestReservationEvents_RemovedNodes(t *testing.T) {
	h := newHarness(t)
	for name, nodes := range map[string][]job.NodeID{"gone": {4}, "less": {1, 4}} {
		h.must(&SetReservation{Create: true, Value: partition.Reservation{Name: name, Start: 1, Nodes: nodes, NodeList: "n[1,4]"}})
	}
	h.mustAfter(5000, &Configure{Cluster: testCluster("n1", "n2", "n3"), Force: true})
	less := h.m.Snapshot().Reservation("less")
	if gone, had := h.events("gone"), h.events("less"); len(gone) != 1 || len(had) != 1 || !strings.Contains(had[0], "8 cpus") || less.Since != h.now {
		t.Errorf("got events %q and %q, and a new interval since %d", gone, had, less.Since)
	}
	if less.NodeList != "n1" {
		t.Errorf("node list = %s, want n1", less.NodeList)
	}
}

func TestNodeEvents_RecordBlockedGPUs(t *testing.T) {
	h := newHarness(t)
	h.sendXid("n1", 0, 79, health.SeverityBroken)
	lostAt := h.m.Snapshot().Now()
	e := NodeEvent(h.node("n1"), lostAt+1000)
	if gpus, _ := e.Blocked.Get("gres/gpu"); gpus != 1 || e.From != lostAt {
		t.Errorf("got %+v, want one GPU blocked from %d", e, lostAt)
	}
}
