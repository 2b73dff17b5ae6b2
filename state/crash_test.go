package state

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/job"
)

// Each test starts a job on n1 and n2, and lists the events that follow.
func TestCrash_DecidesOutcome(t *testing.T) {
	const (
		crash   = "script-fails:n1 stops:n2 "
		restart = crash + "minute replace "
		change  = "broken:n2 stops:n2 replace:n2>n3 "
	)
	restarting := func(action job.NodeFailAction, limit uint32) job.RecoveryOptions {
		return job.RecoveryOptions{OnNodeFail: action, RestartOnFailure: true, MaxRestarts: &limit}
	}
	optedIn := restarting(job.NodeFailRestartJob, 20)
	inPlace := job.RecoveryOptions{OnNodeFail: job.NodeFailRestartJob}
	signaled := job.RecoveryOptions{OnNodeFail: job.NodeFailContinue, NodeChangeSignal: job.Signal{Number: 10}}
	for _, tt := range []struct {
		name    string
		options job.RecoveryOptions
		events  string
		state   job.State
		causes  string
		comment string
	}{
		{"restart-job", optedIn, restart, job.Running, "crash", ""},
		{"restart-step", restarting(job.NodeFailRestartStep, 1), restart, job.Running, "crash", ""},
		{"continue", restarting(job.NodeFailContinue, 1), restart, job.Running, "crash", ""},
		{"the script handles a failed step", optedIn, "step:n2 step-fails script-succeeds:n1 stops:n2", job.Completed, "", ""},
		{"a fault takes precedence", optedIn, "script-fails:n1 broken:n2 stops:n2 replace:n2>n3", job.Running, "health_check", ""},
		{"canceled", optedIn, "cancel " + crash, job.Cancelled, "", ""},
		{"restart limit", restarting(job.NodeFailRestartJob, 1), restart + crash, job.Failed, "crash crash", "limit of 1 restarts"},
		{"crash loop", optedIn, restart + restart + restart + crash, job.Failed, "crash crash crash crash", "crash loop"},
		{"a long run breaks the loop", optedIn, restart + restart + restart + "quarter-hour " + restart + restart, job.Running, "crash crash crash crash crash", ""},

		{"after a thaw", inPlace, "minute thaws:n2 " + restart, job.Running, "freeze freeze", ""},
		{"a thaw excuses one attempt", inPlace, "minute thaws:n2 " + crash + "replace " + crash, job.Failed, "freeze freeze", ""},
		{"long after a thaw", inPlace, "minute thaws:n2 minute " + crash, job.Failed, "freeze", ""},
		{"requeued after a thaw", job.RecoveryOptions{}, "minute thaws:n2 " + crash, job.Pending, "freeze freeze", "frozen"},
		{"after a thaw at the limit", restarting(job.NodeFailRestartJob, 0), "minute thaws:n2 " + crash, job.NodeFail, "freeze freeze", "limit of 0 restarts"},
		{"after the node change signal", signaled, change + "script-fails:n1 stops:n3 minute replace", job.Running, "health_check node_change", ""},
		{"long after the node change signal", signaled, change + "minute script-fails:n1 stops:n3", job.Failed, "health_check", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newRecoveryHarness(t)
			id := h.submit(func(j *NewJob) { j.Request.Recovery = tt.options })
			h.start(id, "n1", "n2")
			for event := range strings.FieldsSeq(tt.events) {
				h.applyRecoveryEvent(id, event)
			}
			j := h.job(id)
			if got := h.causes(id); j.State != tt.state || got != tt.causes || !strings.Contains(j.Attempt.Result.SystemComment, tt.comment) {
				t.Errorf("got %s (%s) after %q, want %s (%s) after %q", j.State, j.Attempt.Result.SystemComment, got, tt.state, tt.comment, tt.causes)
			}
		})
	}
}

// causes lists the causes of a job's incidents.
func (h *harness) causes(id job.ID) string {
	var causes []string
	for _, i := range h.incidents(id) {
		causes = append(causes, i.Cause.String())
	}
	return strings.Join(causes, " ")
}

func TestFreeze_MergesOverlappingReports(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.submit(func(j *NewJob) { j.Request.Recovery.OnNodeFail = job.NodeFailRestartJob })
	h.start(id, "n1", "n2")
	start := h.now
	h.now += 100_000
	type span [2]job.Time // seconds
	for _, s := range []span{{20, 30}, {15, 35}, {60, 70}, {20, 30}, {60, 70}} {
		h.must(&AttemptReport{Job: id, Node: "n2", FrozenSince: start + s[0]*1000, At: start + s[1]*1000})
	}
	var got []span
	for _, i := range h.incidents(id) {
		got = append(got, span{(i.FaultAt - start) / 1000, (i.LostUntil(h.now) - start) / 1000})
	}
	if diff := cmp.Diff([]span{{15, 35}, {60, 70}}, got); diff != "" {
		t.Errorf("lost time (-want +got):\n%s", diff)
	}
}

func TestCrash_ScriptThatWasTerminatedIsNotRestarted(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.submit(func(j *NewJob) {
		j.Request.Recovery = job.RecoveryOptions{OnNodeFail: job.NodeFailRestartJob, RestartOnFailure: true}
	})
	h.start(id, "n1")
	h.must(&AttemptReport{Job: id, Node: "n1", Ended: true, Released: true, Result: job.Result{Signal: signalTerm}})
	h.wantState(id, job.Failed, job.ReasonRaisedSignal)
}
