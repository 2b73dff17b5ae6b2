package state

import (
	"math"
	"slices"
	"strings"
	"testing"

	"muster/health"
	"muster/internal/bitset"
	"muster/job"
)

// Each test lists the events of a job whose script runs on n1 and whose step runs on n1 and n2.
func TestNodeFailure_DecidesOutcome(t *testing.T) {
	tests := []struct {
		name   string
		events string
		noKill bool
		want   string // recorded outcome; "" if the job still runs or completes
	}{
		{"program fails on healthy nodes", "step-fails script-fails releases", false, "FAILED"},
		{"script fails before the node is marked", "script-fails silent returns releases", false, "NODE_FAIL"},
		{"script fails after the node is marked", "silent script-fails down", false, "NODE_FAIL"},
		{"script handles a failed step", "silent step-fails script-succeeds returns releases", false, "COMPLETED"},
		{"script handles it before the node is marked", "step-fails script-succeeds silent returns releases", false, "COMPLETED"},
		{"last line hides a step that lost its node", "silent step-fails script-succeeds down", false, "NODE_FAIL"},
		{"step failed long before the silence", "step-fails minute silent script-succeeds down", false, "COMPLETED"},
		{"script fails long after its step", "step-fails minute silent script-fails returns releases", false, "FAILED"},
		{"script fails and the node is lost", "step-succeeds silent script-fails down", false, "NODE_FAIL"},
		{"administrator sets the node down", "step-succeeds silent script-fails set-down", false, "NODE_FAIL"},
		{"tasks on the silent node had succeeded", "silent step-fails-on-n1 script-fails returns releases", false, "FAILED"},
		{"step reports after the node's return", "silent minute returns step-fails script-fails releases", false, "NODE_FAIL"},
		{"step fails long after the node's return", "silent returns minute step-fails script-fails releases", false, "FAILED"},
		{"lease of another job expires", "silent step-fails script-succeeds lease-expires returns releases", false, "COMPLETED"},
		{"success with a node that is lost", "step-succeeds silent script-succeeds minute down", false, "COMPLETED"},
		{"node reboots before it is marked", "script-fails reboots", false, "NODE_FAIL"},
		{"GPU fault is found after the crash", "script-fails broken releases", false, "NODE_FAIL"},
		{"last line hides a known fault", "port-down step-fails script-succeeds releases", false, "NODE_FAIL"},
		{"no requeue before the node is fenced", "silent step-fails script-succeeds", false, ""},
		{"success during a restart of noded", "step-succeeds silent script-succeeds returns releases", false, "COMPLETED"},
		{"node dies in a long epilog", "script-fails minute silent down", false, "FAILED"},
		{"fault appears in a long epilog", "script-fails minute broken releases", false, "FAILED"},
		{"canceled step", "silent step-canceled returns script-succeeds releases", false, "COMPLETED"},
		{"no-kill", "silent step-fails script-fails down", true, "FAILED"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := newHarness(t)
			id := h.submit(func(j *NewJob) {
				j.Request.Requeue = true
				j.Request.NoKill = tt.noKill
			})
			h.start(id, "n1", "n2")
			step := h.createStepOnBoth(id)
			for event := range strings.FieldsSeq(tt.events) {
				h.applyFailureEvent(event, id, step)
			}
			if got := strings.Join(h.ends(id), " "); got != tt.want {
				t.Fatalf("recorded %q, want %q", got, tt.want)
			}
			if tt.want != "NODE_FAIL" {
				return
			}
			h.wantState(id, job.Pending, job.ReasonNone)
			for _, j := range h.m.Snapshot().OutboxJobs(0) {
				if j.Attempt.Result.FailedNode != "n2" {
					t.Errorf("failed node = %q, want n2", j.Attempt.Result.FailedNode)
				}
			}
		})
	}
}

func (h *harness) createStepOnBoth(id job.ID) job.StepID {
	s := stepOn(h, "n1", 0)
	s.Nodes = h.ids("n1", "n2")
	s.Parts = append(s.Parts, s.Parts[0])
	return h.must(&StepCreate{Job: id, Attempt: h.job(id).Attempt.Number, Step: s}).Step
}

// Nothing shows what a script without steps has run on a node that is then lost.
func TestNodeFailure_OutranksSuccessWithoutSteps(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1", "n2")
	for _, event := range []string{"silent", "script-succeeds", "down"} {
		h.applyFailureEvent(event, id, 0)
	}
	if got := h.ends(id); !slices.Equal(got, []string{"NODE_FAIL"}) {
		t.Errorf("recorded %v, want NODE_FAIL", got)
	}
}

func (h *harness) applyFailureEvent(event string, id job.ID, step job.StepID) {
	h.t.Helper()
	attempt := h.job(id).Attempt.Number
	n2 := []job.NodeID{h.node("n2").ID}
	switch event {
	case "step-succeeds":
		h.must(&StepEnd{Job: id, Attempt: attempt, Step: step})
	case "step-fails":
		h.must(&StepEnd{Job: id, Attempt: attempt, Step: step, ExitCode: 1, At: h.now})
	case "step-fails-on-n1":
		h.must(&StepEnd{Job: id, Attempt: attempt, Step: step, ExitCode: 1, At: h.now, SucceededOn: bitset.Of(1)})
	case "lease-expires":
		h.must(&NodeUnresponsive{Nodes: n2, ExpiredLease: 20})
	case "set-down":
		h.must(&UpdateNodes{Names: []string{"n2"}, State: "DOWN"})
		h.must(frozenUpTo(math.MaxUint32, n2...))
	case "step-canceled":
		h.must(&StepCancel{Job: id, Attempt: attempt, Step: step})
		h.must(&StepEnd{Job: id, Attempt: attempt, Step: step, Signal: 9})
	case "script-succeeds":
		h.must(&AttemptReport{Job: id, Attempt: attempt, Node: "n1", Ended: true, Released: true})
	case "script-fails":
		h.must(&AttemptReport{Job: id, Attempt: attempt, Node: "n1", Ended: true, Released: true, Result: job.Result{ExitCode: 1}})
	case "releases":
		h.must(&AttemptReport{Job: id, Attempt: attempt, Node: "n2", Released: true})
	case "silent":
		h.must(&NodeUnresponsive{Nodes: n2})
	case "returns":
		h.must(&NodeUnresponsive{Nodes: n2, Responding: true})
	case "down":
		h.lose(n2...)
	case "reboots":
		h.register("n2", "another boot")
	case "broken":
		h.sendActive("n2", health.Finding{Check: health.CheckSXid, Severity: health.SeverityBroken})
	case "port-down": // drains the node, and ends no job
		h.sendActive("n2", health.Finding{Check: health.CheckIBDown, Severity: health.SeverityBroken})
	case "minute":
		h.now += 60_000
	default:
		h.t.Fatalf("unknown event %s", event)
	}
}

// A job that crashes one node after another must not be requeued without bound.
func TestNodeFailure_RevisedOutcomesAreBounded(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(j *NewJob) { j.Request.Requeue = true })
	for range maxNodeLosses {
		if h.job(id).Hold.IsHeld() {
			t.Fatalf("job is held after only %v", h.ends(id))
		}
		h.start(id, "n1", "n2")
		h.createStepOnBoth(id)
		for _, event := range []string{"script-fails", "silent", "returns", "releases"} {
			h.applyFailureEvent(event, id, 0)
		}
	}
	if want := slices.Repeat([]string{"NODE_FAIL"}, maxNodeLosses); !h.job(id).Hold.IsHeld() || !slices.Equal(h.ends(id), want) {
		t.Errorf("job has ended as %v and has the hold %v, want %v and a hold", h.ends(id), h.job(id).Hold, want)
	}
}
