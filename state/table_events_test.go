package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/job"
	"muster/partition"
)

// events returns the accounting events in the outbox for the named node or reservation.
func (w *world) events(name string) []string {
	var out []string
	for _, r := range w.m.Snapshot().Outbox(0) {
		if e := r.Event; e != nil && e.Name == name {
			cpus, _ := e.Has.Get("cpu")
			out = append(out, fmt.Sprintf("%s %d cpus %d ms %s %s", e.Kind, cpus, e.To-e.From, e.Reason, e.By))
		}
	}
	return out
}

// mustAfter advances the clock by d and applies a command that must succeed.
func (w *world) after(d job.Time, c Command) {
	w.t.Helper()
	w.now += d
	w.must(c)
}

func text(s string) *string { return &s }

// Each interval that a node spends in one condition is recorded once, when it ends, without gaps.
// An update that leaves the condition unchanged does not end the interval.
func TestStretchesOfANode(t *testing.T) {
	w := newWorld(t)
	since := w.node("n1").Since
	if since == 0 || len(w.events("n1")) != 0 {
		t.Fatalf("since %d, events %q", since, w.events("n1"))
	}
	w.after(5000, &NodeAdmin{Names: []string{"n1"}, Comment: text("a comment")})
	w.after(5000, &NodeAdmin{Names: []string{"n1"}, State: "DRAIN", Reason: text("fan")})
	w.after(5000, &NodeAdmin{Names: []string{"n1"}, Reason: text("fan and disk")})
	w.after(5000, &NodeAdmin{Names: []string{"n1"}, State: "DOWN"})
	w.after(5000, &NodeAdmin{Names: []string{"n1"}, State: "RESUME"})
	var kinds []string
	for _, r := range w.m.Snapshot().Outbox(0) {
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
	if now := w.node("n1").Since; now != since {
		t.Errorf("current interval begins at %d, want %d", now, since)
	}
	if e := NodeStretch(w.node("n1"), since+1); e == nil || e.Kind.String() != "UP" {
		t.Errorf("event of the current interval = %+v, want UP", e)
	}
}

// Removing a node from the configuration records its last interval.
func TestStretchOfANodeThatGoes(t *testing.T) {
	w := newWorld(t)
	w.after(7000, &Configure{Cluster: testCluster("n2")})
	if got := w.events("n1"); len(got) != 1 {
		t.Errorf("got %q", got)
	}
}

// A reservation is recorded from its start to its end, with one event per version of its
// resources. The events survive a restore.
func TestStretchesOfAReservation(t *testing.T) {
	w := newWorld(t)
	n1 := w.node("n1").ID
	n2 := w.node("n2").ID
	v := partition.Reservation{Name: "r", Start: w.now + 10_000, End: w.now + 100_000, Nodes: []job.NodeID{n1}, CreatedBy: "root"}
	w.after(1000, &Reservation{Create: true, Value: v})
	v.Nodes = []job.NodeID{n1, n2}
	w.after(1000, &Reservation{Value: v}) // not started yet
	if got := w.events("r"); len(got) != 0 {
		t.Errorf("before its start: %q", got)
	}
	w.now = v.Start + 5000
	v.Nodes = []job.NodeID{n2}
	w.must(&Reservation{Value: v})
	// This update keeps the same resources, so the interval continues.
	v.End = v.End - 1000
	v.Users = []string{"bob"}
	w.must(&Reservation{Value: v})
	w.now = v.End + 50_000
	w.must(&Reservation{Delete: true, Value: v})
	var got []string
	for _, r := range w.m.Snapshot().Outbox(0) {
		if e := r.Event; e != nil && e.Name == "r" {
			got = append(got, fmt.Sprintf("%t %v %s", e.From >= v.Start && e.To <= v.End, e.Nodes, e.By))
			v.Start = e.To
		}
	}
	if want := []string{"true [n1 n2] root", "true [n2] root"}; !slices.Equal(got, want) || v.Start != v.End {
		t.Errorf("got %q up to %d, want %q up to %d", got, v.Start, want, v.End)
	}
	var b bytes.Buffer
	if err := w.m.Snapshot().WriteSnapshot(&b); err != nil {
		t.Fatal(err)
	}
	m := New()
	if err := m.Restore(&b); err != nil {
		t.Fatal(err)
	}
	before := w.events("r")
	w.m = m
	if after := w.events("r"); !slices.Equal(before, after) {
		t.Errorf("after a restore %q, before %q", after, before)
	}
}

// Reserved cores count as one CPU per thread. A floating reservation is never recorded.
func TestWhatAReservationHad(t *testing.T) {
	w := newWorld(t)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Nodes[0].Declared.ThreadsPerCore, c.Nodes[0].Declared.CPUs = 2, 8
	w.must(&Configure{Cluster: c})
	v := partition.Reservation{Name: "cores", Start: w.now, End: w.now + 60_000, Nodes: []job.NodeID{1, 2}, Cores: []uint32{3, 1}, CoreCount: 4}
	w.must(&Reservation{Create: true, Value: v})
	v.Name = "ahead"
	v.Float = 1000
	w.must(&Reservation{Create: true, Value: v})
	w.now += 3600_000
	r := w.m.Snapshot()
	e := r.ReservationStretch(r.Reservation("cores"), w.now)
	if n, _ := e.Has.Get("cpu"); n != 7 || len(e.Has) != 1 {
		t.Errorf("got TRES %v, want 7 CPUs for three 2-thread cores and one 1-thread core", e.Has)
	}
	if e := r.ReservationStretch(r.Reservation("ahead"), w.now); e != nil {
		t.Errorf("floating reservation has an event: %+v", e)
	}
}

// When nodes leave the cluster, their time in a reservation is recorded and they are removed from
// its node list.
func TestStretchOfAReservationThatLosesNodes(t *testing.T) {
	w := newWorld(t)
	for name, nodes := range map[string][]job.NodeID{"gone": {4}, "less": {1, 4}} {
		w.must(&Reservation{Create: true, Value: partition.Reservation{Name: name, Start: 1, Nodes: nodes, NodeList: "n[1,4]"}})
	}
	w.after(5000, &Configure{Cluster: testCluster("n1", "n2", "n3"), Force: true})
	less := w.m.Snapshot().Reservation("less")
	if gone, had := w.events("gone"), w.events("less"); len(gone) != 1 || len(had) != 1 || !strings.Contains(had[0], "8 cpus") || less.Since != w.now {
		t.Errorf("got events %q and %q, and a new interval since %d", gone, had, less.Since)
	}
	if less.NodeList != "n1" {
		t.Errorf("node list = %s, want n1", less.NodeList)
	}
}
