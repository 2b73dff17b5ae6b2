package state

import (
	"strings"
	"testing"

	"muster/job"
)

// startWatchedJob starts a job with a hang timeout on n1 and n2.
func (h *harness) startWatchedJob(action job.NodeFailAction, requeue bool) job.ID {
	id := h.submit(func(j *NewJob) {
		j.Request.Recovery.OnNodeFail = action
		j.Request.Recovery.HangTimeout = 30
		j.Request.Requeue = requeue
		j.Request.Expedite = requeue
	})
	h.start(id, "n1", "n2")
	return id
}

func TestReportHang(t *testing.T) {
	const restart = "hang stops:n1,n2 minute replace: "
	const requeue = "hang stops:n1,n2 quarter-hour start "
	tests := []struct {
		name    string
		action  job.NodeFailAction
		requeue bool
		events  string
		want    string
		comment string
	}{
		{"restart-job", job.NodeFailRestartJob, false, restart, "RUNNING 1 [n1 n2] [CANCELLED]", ""},
		{"restart-step", job.NodeFailRestartStep, false, restart, "RUNNING 1 [n1 n2] [CANCELLED]", ""},
		{"continue", job.NodeFailContinue, false, restart, "RUNNING 1 [n1 n2] [CANCELLED]", ""},
		{"requeue is not expedited", job.NodeFailDefault, true, "hang stops:n1,n2", "PENDING 1 [] [CANCELLED]", ""},
		{"not requeueable", job.NodeFailDefault, false, "hang script-fails:n1 stops:n2", "FAILED 0 [] [FAILED]",
			"hung: no output; not restarted: it may not be requeued"},
		{"fail", job.NodeFailFail, true, "hang stops:n1,n2", "FAILED 0 [] [FAILED]",
			"hung: no output; not restarted: it has --on-node-fail=fail"},
		{"limit of restarts", job.NodeFailRestartJob, true, strings.Repeat(restart, 3) + "hang stops:n1,n2",
			"FAILED 3 [] [CANCELLED CANCELLED CANCELLED FAILED]", "hung: no output; not restarted: the limit of 3 restarts is reached"},
		{"limit of requeues", job.NodeFailRequeue, true, strings.Repeat(requeue, 3) + "hang stops:n1,n2",
			"FAILED 3 [] [CANCELLED CANCELLED CANCELLED FAILED]", "hung: no output; not restarted: the limit of 3 restarts is reached"},
		{"silent node", job.NodeFailRestartJob, false, "silent:n2 hang", "RUNNING 0 [n1 !n2] []", ""},
		{"faulty node", job.NodeFailDefault, true, "port-down:n2 hang stops:n1,n2", "PENDING/expedited 1 [] [NODE_FAIL/n2]", ""},
		{"during a recovery", job.NodeFailContinue, false, "broken:n2 stale-hang", "RUNNING 0 [n1 !n2] []", ""},
		{"after a recovery", job.NodeFailContinue, false, "broken:n2 stops:n2 replace:n2>n4 stale-hang", "RUNNING 0 [n1 n4] []", ""},
		{"during a grace time", job.NodeFailDefault, true, "preempt stale-hang", "RUNNING 0 [n1 n2] []", ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := newRecoveryHarness(t)
			id := h.startWatchedJob(tt.action, tt.requeue)
			firstRun := RunOf(h.job(id))
			for event := range strings.FieldsSeq(tt.events) {
				switch event {
				case "hang":
					h.must(&ReportHang{Run: RunOf(h.job(id)), Evidence: "no output"})
				case "stale-hang":
					h.mustFail(Stale, &ReportHang{Run: firstRun})
				case "start":
					h.must(&Tick{})
					h.start(id, "n1", "n2")
				default:
					h.applyRecoveryEvent(id, event)
				}
				checkInvariants(t, h.m.Snapshot())
			}
			if got := h.describeRecovery(id); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
			if got := h.job(id).Attempt.Result.SystemComment; tt.comment != "" && got != tt.comment {
				t.Errorf("got comment %q, want %q", got, tt.comment)
			}
			if !h.node("n1").Available() {
				t.Error("the hang took a healthy node out of service")
			}
		})
	}
}

func TestFirstProgress_OncePerRun(t *testing.T) {
	h := newRecoveryHarness(t)
	id := h.startWatchedJob(job.NodeFailContinue, false)
	first := &FirstProgress{Run: RunOf(h.job(id)), At: h.now}
	h.must(first)
	h.mustFail(Stale, first)
	for _, event := range []string{"broken:n2", "stops:n2", "replace:n2>n4"} {
		h.applyRecoveryEvent(id, event)
	}
	h.mustFail(Stale, first)
	h.must(&FirstProgress{Run: RunOf(h.job(id)), At: h.now})
}
