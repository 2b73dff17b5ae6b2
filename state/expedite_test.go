package state

import (
	"testing"

	"muster/job"
)

// TestExpeditedRequeue checks that only a node failure expedites a job, and only until it starts.
func TestExpeditedRequeue(t *testing.T) {
	type event func(h *harness, id job.ID)
	loseNode := func(h *harness, _ job.ID) {
		h.lose(h.m.Snapshot().NodeByName("n2").ID)
	}
	cleanUp := func(h *harness, id job.ID) {
		h.must(&AttemptReport{Job: id, Node: "n1", Released: true, At: h.now})
	}
	update := func(h *harness, id job.ID) {
		h.must(&Update{Target: Target{Job: id}, Limit: new(job.Minutes(600))})
	}
	requeue := func(h *harness, id job.ID) { h.must(&Requeue{Targets: []Target{{Job: id}}}) }
	requeueHold := func(h *harness, id job.ID) { h.must(&Requeue{Targets: []Target{{Job: id}}, Hold: job.HeldByUser}) }
	fail := func(h *harness, id job.ID) { h.exit(id, 1) }
	restart := func(h *harness, id job.ID) { h.start(id, "n1") }
	cancel := func(h *harness, id job.ID) { h.cancel(Target{Job: id}) }

	for _, c := range []struct {
		name      string
		plain     bool // submitted with --requeue alone
		events    []event
		state     job.State
		expedited bool
	}{
		{name: "node failure", events: []event{loseNode, cleanUp}, state: job.Pending, expedited: true},
		{name: "without the option", plain: true, events: []event{loseNode, cleanUp}, state: job.Pending},
		{name: "script fails", events: []event{fail}, state: job.Failed},
		{name: "scontrol requeue", events: []event{requeue, fail}, state: job.Pending},
		{name: "node fails after scontrol requeue", events: []event{requeue, loseNode, cleanUp}, state: job.Pending},
		{name: "held during cleanup", events: []event{loseNode, requeueHold, cleanUp}, state: job.Pending},
		{name: "updated during cleanup", events: []event{loseNode, update, cleanUp}, state: job.Pending},
		{name: "updated while pending", events: []event{loseNode, cleanUp, update}, state: job.Pending},
		{name: "requeued after the restart", events: []event{loseNode, cleanUp, restart, requeue, fail}, state: job.Pending},
		{name: "canceled and requeued", events: []event{loseNode, cleanUp, cancel, requeue}, state: job.Pending},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHarness(t)
			id := h.submit(func(n *NewJob) { n.Request.Expedite = !c.plain })
			h.start(id, "n1", "n2")
			for _, happen := range c.events {
				happen(h, id)
			}
			j := h.job(id)
			if j.State != c.state || j.Expedited != c.expedited {
				t.Errorf("state %v, expedited %v; want %v, %v", j.State, j.Expedited, c.state, c.expedited)
			}
			if c.expedited && j.Times.Eligible != h.now {
				t.Errorf("eligible at %v, want %v", j.Times.Eligible, h.now)
			}
		})
	}
}
