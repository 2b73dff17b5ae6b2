package state

import (
	"testing"

	"muster/accounting"
	"muster/job"
	"muster/partition"
)

const eightHours = job.Time(8 * 3_600_000)

// outage applies the first entry after an outage of the given length.
func (h *harness) outage(length job.Time) {
	h.t.Helper()
	h.now += length
	h.applyEntry(&Entry{Now: h.now, AfterOutage: true})
}

// Each job has run for 100 s when an outage of eight hours begins.
func TestOutage_ChargesRealRunTime(t *testing.T) {
	const second, hours = job.Time(1000), uint64(eightHours / 1000)
	end := func(h *harness, id job.ID, at job.Time) {
		h.must(&AttemptReport{Job: id, Node: "n1", Ended: true, Released: true, At: at})
	}
	confirm := func(h *harness, id job.ID, at job.Time) {
		h.must(&AttemptReport{Job: id, Node: "n1", Confirms: h.now, At: at})
		h.wait(60_000)
		h.must(&DecayUsage{})
	}
	for _, tt := range []struct {
		name  string
		after func(h *harness, id job.ID, cut job.Time)
		want  uint64 // seconds
	}{
		{"ended during the outage", func(h *harness, id job.ID, cut job.Time) { end(h, id, cut+20*second) }, 120},
		{"kept running", func(h *harness, id job.ID, _ job.Time) {
			at := h.now
			confirm(h, id, at)
			end(h, id, at+50*second)
		}, 100 + hours + 1 + 50},
		{"machine was suspended", func(h *harness, id job.ID, cut job.Time) {
			confirm(h, id, cut+second)
			if left := h.job(id).Times.LimitEnd - h.now; left != 600*second-163*second {
				h.t.Fatalf("%d ms of the time limit are left", left)
			}
			end(h, id, cut+50*second)
		}, 150},
		{"node rebooted", func(h *harness, _ job.ID, _ job.Time) { h.register("n1", "boot2") }, 100},
		{"node stayed down", func(h *harness, _ job.ID, _ job.Time) {
			h.lose(1)
		}, 100},
		{"canceled before the node is back", func(h *harness, id job.ID, _ job.Time) { h.cancel(Target{Job: id}) }, 100},
		{"confirmed before a second outage only", func(h *harness, id job.ID, _ job.Time) {
			asked := h.now
			h.outage(eightHours)
			h.must(&AttemptReport{Job: id, Node: "n1", Confirms: asked, At: asked})
			h.register("n1", "boot2")
		}, 100},
		{"end time in the future", func(h *harness, id job.ID, _ job.Time) { end(h, id, h.now+eightHours) }, 100 + hours + 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newUsageHarness(t, 0, accounting.QOS{})
			id := h.submit(func(n *NewJob) {
				withQOS(n)
				n.Request.Requeue = false
			})
			start := h.startCmd(id, job.NoTask, 0, "n1")
			start.Alloc.Billing = 1
			h.must(start)
			h.must(&DecayUsage{})
			h.wait(98_000)
			h.must(&Tick{})
			cut := h.now
			h.outage(eightHours)
			h.must(&DecayUsage{})
			if got := h.assocUsage(); got != 100 {
				t.Errorf("usage before the node reports = %d, want 100", got)
			}
			tt.after(h, id, cut)
			h.must(&DecayUsage{})
			if got := elapsed(h.job(id)); got != tt.want || h.assocUsage() != tt.want {
				t.Errorf("elapsed = %d and usage = %d, want %d", got, h.assocUsage(), tt.want)
			}
		})
	}
}

// A client's claim that its allocation ended earlier counts only for the outage just past.
func TestOutage_BackdatesInteractiveEnd(t *testing.T) {
	for _, tt := range []struct {
		name       string
		sent, wait job.Time // after the start and after the end of the outage
		accepted   bool
	}{
		{"during the outage", 5000, 0, true},
		{"before the outage", -5000, 0, false},
		{"claimed long afterwards", 5000, lateEndWindow, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newHarness(t)
			id := h.submit(func(n *NewJob) { n.Request.Interactive = true })
			h.start(id, "n1")
			h.must(&StepCreate{Job: id, Step: job.Step{Nodes: []job.NodeID{1}, Parts: []job.StepPart{{CPUs: 1}}}})
			h.wait(60_000)
			h.must(&Tick{})
			sent := h.now + tt.sent
			h.outage(eightHours)
			h.wait(int64(tt.wait))
			h.must(&StepEnd{Job: id, At: h.now, FirstSent: sent})
			h.must(&CompleteAllocation{Job: id, FirstSent: sent})
			j := h.job(id)
			if (j.Times.End == sent) != tt.accepted || (j.Attempt.Steps[0].End == sent) != tt.accepted {
				t.Errorf("job ended at %d and its step at %d; claimed %d, want accepted = %v", j.Times.End, j.Attempt.Steps[0].End, sent, tt.accepted)
			}
		})
	}
}

func TestOutage_KeepsResultsForRetries(t *testing.T) {
	h := newHarness(t)
	e := NewEnvelope(&Submit{Jobs: []NewJob{newJob()}}, h.actor, RequestID{1})
	h.apply(e)
	h.outage(eightHours)
	e.FirstSent = h.now - 1000 // the client's clock did not step
	if res := h.apply(e)[0]; !res.Duplicate {
		t.Errorf("a retry across a step was applied again: %+v", res)
	}
}

func TestRecover_KeepsNodeOutUntilItHasDiscardedAttempts(t *testing.T) {
	h := newHarness(t)
	h.submit(nil)
	h.must(&UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: new("bad fan")})
	h.mustFail(Invalid, &Recover{NextJob: 1})
	h.lose(1)
	h.must(&Recover{NextJob: 5000, RestoreID: 7})
	if id := h.submit(nil); id != 5000 {
		t.Errorf("the next job has ID %d, want 5000", id)
	}
	for _, restore := range []uint64{0, 6, 7} {
		h.must(&NodeRegister{Name: "n1", BootID: "boot1", Journal: "jn1", Restore: restore})
		n := h.m.Snapshot().Node(1)
		if isUp := n.State == partition.NodeUp; isUp != (restore == 7) || n.Reason != "bad fan" {
			t.Errorf("after registering with restore %d: state %v, reason %q", restore, n.State, n.Reason)
		}
	}
}

func TestElection_RecordsTheTimeSinceTheLastContact(t *testing.T) {
	for contact, from := range map[job.Time]job.Time{-1000: 0, 2000: 2000} {
		h := newHarness(t)
		h.applyEntry(&Entry{Now: h.now + 5000, Election: &Election{Leader: "c2", LastContact: h.now + contact}})
		wantEqual(t, "outages", outages(h.m.Snapshot(), h.now), []accounting.Event{{Kind: accounting.ControllersDown, Name: "c2", From: from, To: 5000}})
	}
}

func TestOutage_StoppedClockPostponesEarlierTimes(t *testing.T) {
	for _, suspendsFirst := range []bool{false, true} {
		h := newHarness(t)
		id := h.submit(nil)
		h.start(id, "n1", "n2")
		h.must(&Update{Target: Target{Job: id}, KeepNodes: h.ids("n1")})
		h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 1)})
		suspend := &Suspend{Targets: []Target{{Job: id}}}
		if suspendsFirst {
			h.must(suspend)
		}
		h.outage(eightHours)
		h.must(suspend)
		before := h.job(id)
		h.must(&AttemptReport{Job: id, Node: "n1", Confirms: h.now, At: h.now - eightHours})
		want := before.Times
		want.Start += eightHours
		want.Resized += eightHours
		want.LimitEnd += eightHours
		if suspendsFirst {
			want.Suspend += eightHours
		} else {
			want.PreSuspend -= eightHours
		}
		wantEqual(t, "times", h.job(id).Times, want)
		wantEqual(t, "start of the step", h.job(id).Attempt.Steps[0].Start, before.Attempt.Steps[0].Start+eightHours)
		h.checkRoundTrip()
	}
}
