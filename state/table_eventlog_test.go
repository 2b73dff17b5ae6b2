package state

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"muster/accounting"
	"muster/event"
	"muster/health"
	"muster/internal/taskset"
	"muster/internal/wire"
	"muster/job"
)

// eventsAfter describes the events after a cursor, one string each.
func eventsAfter(s *Snapshot, cursor uint64) []string {
	var out []string
	for e := range s.Events(cursor) {
		text := string(e.Type)
		switch j := e.Job; {
		case j != nil && e.Type == event.JobEnded:
			text = fmt.Sprintf("%s %d %s exit=%d requeuing=%t", text, j.ID, j.State, j.ExitCode, j.Requeuing)
		case j != nil && j.Tasks != nil:
			text = fmt.Sprintf("%s %d tasks=%d", text, j.ID, j.Tasks.Len())
		case j != nil:
			text = fmt.Sprintf("%s %d %s", text, j.ID, j.Nodes)
		case e.Node != nil:
			text = fmt.Sprintf("%s %s %s", text, e.Node.Name, e.Node.Reason)
		case e.Type == event.Dropped:
			text += " " + string(e.Dropped)
		}
		out = append(out, strings.TrimSpace(text))
	}
	return out
}

func (h *harness) setNodeState(name, state string) {
	h.t.Helper()
	h.must(&UpdateNodes{Names: []string{name}, State: state, Reason: new("fan")})
}

func (h *harness) nodeIDs(name string) []job.NodeID {
	return []job.NodeID{h.m.Snapshot().NodeByName(name).ID}
}

// restoredCopy returns the machine that a snapshot file of s restores.
func restoredCopy(t *testing.T, s *Snapshot) *Machine {
	t.Helper()
	var file bytes.Buffer
	if err := s.WriteSnapshot(&file); err != nil {
		t.Fatal(err)
	}
	m := New()
	if err := m.Restore(&file); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestEvents(t *testing.T) {
	for _, c := range []struct {
		name string
		run  func(h *harness)
		want []string
	}{
		{
			"life of a job",
			func(h *harness) {
				id := h.submit(nil)
				h.must(&Update{Target: Target{Job: id}, Hold: new(job.HeldByUser)})
				h.must(&Update{Target: Target{Job: id}, Hold: new(job.NotHeld)})
				h.must(&Update{Target: Target{Job: id}, Request: h.commented(id, "not an event")})
				h.start(id, "n1", "n2")
				h.must(&Suspend{Targets: []Target{{Job: id}}})
				h.must(&Suspend{Targets: []Target{{Job: id}}, Resume: true})
				h.exit(id, 3)
			},
			[]string{"job.submitted 1", "job.held 1", "job.released 1", "job.started 1 n[1-2]", "job.suspended 1 n[1-2]",
				"job.resumed 1 n[1-2]", "job.ended 1 FAILED exit=3 requeuing=false"},
		},
		{
			"pending tasks are one event",
			func(h *harness) {
				id := h.submit(func(n *NewJob) { n.Tasks = taskset.Range(0, 100_000) })
				h.must(h.startCmd(id, 0, 0, "n1"))
				h.must(&Update{Target: Target{Job: id, Tasks: taskset.Of(1, 2)}, Hold: new(job.HeldByUser)})
				h.must(&Update{Target: Target{Job: id, Tasks: taskset.Of(1)}, Request: h.commented(id, "still held")})
				h.cancel(Target{Job: id, Tasks: taskset.Range(3, 100_000)})
			},
			[]string{"job.submitted 1 tasks=100000", "job.started 2 n1", "job.held 3 tasks=2", "job.ended 1 CANCELLED exit=0 requeuing=false"},
		},
		{
			"node failure",
			func(h *harness) {
				h.start(h.submit(nil), "n1")
				h.must(&NodeUnresponsive{Nodes: h.nodeIDs("n1")})
				h.lose(h.nodeIDs("n1")...)
				h.register("n1", "boot2")
			},
			[]string{"job.submitted 1", "job.started 1 n1", "node.not-responding n1", "node.down n1 Not responding", "job.interrupted 1 n1",
				"job.ended 1 NODE_FAIL exit=0 requeuing=true", "job.requeued 1", "node.rebooted n1", "node.responding n1", "node.up n1"},
		},
		{
			"health",
			func(h *harness) {
				h.reportLink("n1", health.SeverityDegraded)
				h.reportLink("n1", health.SeverityBroken)
				h.reportLink("n1", 0)
			},
			[]string{"health.raised", "health.updated", "health.cleared"},
		},
		{
			"administration of nodes",
			func(h *harness) {
				h.setNodeState("n1", "DRAIN")
				h.setNodeState("n1", "RESUME")
				h.must(&NodeRegister{Name: "n2", BootID: "boot1", Journal: "jn2", Problem: "Low RealMemory"})
				h.register("n2", "boot1")
				h.register("n3", "boot1")
				h.must(&Configure{Cluster: testCluster("n1", "n2", "n3"), Force: true})
			},
			[]string{"node.drained n1 fan", "node.resumed n1", "node.invalid n2 Low RealMemory", "node.up n2", "node.removed n4"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHarness(t)
			start := h.m.Snapshot().LastCursor()
			c.run(h)
			if got := eventsAfter(h.m.Snapshot(), start); !slices.Equal(got, c.want) {
				t.Errorf("events:\n%q\nwant:\n%q", got, c.want)
			}
		})
	}
}

// A burst of job events displaces only job events. Readers learn of the loss only if it concerns
// them, and a controller that restarts from a snapshot serves the same stream.
func TestEvents_Overflow(t *testing.T) {
	h := newHarness(t)
	h.setNodeState("n1", "DRAIN")
	const jobs = 1200
	name := strings.Repeat("x", 16<<10)
	for range jobs {
		h.submit(func(n *NewJob) { n.Request.Name = name })
	}
	snap := h.m.Snapshot()
	ring := &snap.events[eventRingIndex(event.Jobs)]
	if ring.items.Len() >= jobs || ring.bytes > 16<<20 {
		t.Fatalf("%d of %d events in %d bytes are retained, want at most 16 MiB", ring.items.Len(), jobs, ring.bytes)
	}
	all := slices.Collect(snap.Events(4))
	got := eventsAfter(snap, 4)
	if got[0] != "node.drained n1 fan" || got[1] != "dropped job" {
		t.Fatalf("the stream starts with %q, want the drain and then the loss", got[:2])
	}
	for i, e := range all[2:] {
		if e.Type != event.JobSubmitted || e.Cursor != all[1].Cursor+uint64(i)+1 {
			t.Fatalf("event %d after the loss is %s with cursor %d", i, e.Type, e.Cursor)
		}
	}
	expected := got[2:]
	if actual := eventsAfter(snap, all[1].Cursor); !slices.Equal(actual, expected) {
		t.Errorf("events after the loss:\n%q\nwant:\n%q", actual, expected)
	}

	original := h.m
	restored := restoredCopy(t, snap)
	var streams [2][]byte
	for i, m := range []*Machine{original, restored} {
		replica := *h
		replica.m = m
		replica.submit(func(n *NewJob) { n.Request.Name = name })
		for e := range m.Snapshot().Events(0) {
			streams[i] = wire.Encode(streams[i], e)
		}
	}
	if !bytes.Equal(streams[0], streams[1]) {
		t.Error("a restored machine has a different event stream")
	}
}

func TestEvents_CursorsAreNotReusedAfterRecovery(t *testing.T) {
	h := newHarness(t)
	seenBeforeLoss := h.m.Snapshot().LastCursor() + 1000
	h.must(&Recover{NextJob: 5000})
	h.submit(nil)
	if got := eventsAfter(h.m.Snapshot(), seenBeforeLoss); !slices.Equal(got, []string{"job.submitted 5000"}) {
		t.Errorf("events = %q, want the submission after the recovery", got)
	}
}

// outages returns the outages in the outbox, with times relative to start.
func outages(s *Snapshot, start job.Time) []accounting.Event {
	var out []accounting.Event
	for _, r := range s.Outbox(0) {
		if e := r.Event; e != nil && e.Kind.IsOutage() {
			out = append(out, accounting.Event{Kind: e.Kind, Name: e.Name, From: e.From - start, To: e.To - start})
		}
	}
	return out
}

func TestLeaderlessPeriods(t *testing.T) {
	for _, c := range []struct {
		name        string
		leader      string
		lastContact job.Time // relative to the previous entry; 0 if there was none
		afterOutage bool
		wantFrom    job.Time
		wantEvent   string
	}{
		{"failover", "c2", 8000, false, 8000, "controller.elected"},
		{"restart", "c2", 0, false, 0, "controller.elected"},
		{"lost quorum", "c2", 8000, true, 0, "controller.elected"},
		{"pause", "", 0, true, 0, "controller.outage"},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHarness(t)
			cursor := h.m.Snapshot().LastCursor()
			e := &Entry{Now: h.now + 9000, AfterOutage: c.afterOutage}
			if c.leader != "" {
				e.Election = &Election{Leader: c.leader}
			}
			if c.lastContact != 0 {
				e.Election.LastContact = h.now + c.lastContact
			}
			if _, err := h.m.Apply(h.index+1, e); err != nil {
				t.Fatal(err)
			}
			want := []accounting.Event{{Kind: accounting.ControllersDown, Name: c.leader, From: c.wantFrom, To: 9000}}
			if got := outages(h.m.Snapshot(), h.now); !reflect.DeepEqual(got, want) {
				t.Errorf("outages:\n%+v\nwant:\n%+v", got, want)
			}
			if got := eventsAfter(h.m.Snapshot(), cursor); !slices.Equal(got, []string{c.wantEvent}) {
				t.Errorf("events = %q, want %s", got, c.wantEvent)
			}
		})
	}
}

// A silent node is one outage from the first mark to its return, unless it was taken out of service
// first.
func TestUnresponsivePeriods(t *testing.T) {
	h := newHarness(t)
	h.setNodeState("n2", "DRAIN")
	start := h.now
	both := slices.Concat(h.nodeIDs("n1"), h.nodeIDs("n2"))
	h.must(&NodeUnresponsive{Nodes: both})
	h.lose(both...)
	h.must(&NodeUnresponsive{Nodes: both, Responding: true})
	want := []accounting.Event{{Kind: accounting.NodeUnresponsive, Name: "n1", From: 1000, To: 3000}}
	if got := outages(h.m.Snapshot(), start); !reflect.DeepEqual(got, want) {
		t.Errorf("outages:\n%+v\nwant:\n%+v", got, want)
	}
}
