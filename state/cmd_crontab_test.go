package state

import (
	"testing"

	"muster/job"
)

// cronEntry returns the job for a crontab entry on lines first to last.
func cronEntry(first, last uint32) NewJob {
	n := newJob()
	n.Request.Cron = job.Cron{Spec: "@daily", FirstLine: first, LastLine: last}
	n.Request.Timing.Begin = testStart + 1_000_000_000
	return n
}

func (h *harness) setCrontab(text string, jobs ...NewJob) []job.ID {
	h.t.Helper()
	return h.must(&SetCrontab{Table: Crontab{UID: 1000, Text: text}, Jobs: jobs}).Jobs
}

func (h *harness) wantCrontab(want string) {
	h.t.Helper()
	got := ""
	if t := h.m.Snapshot().Crontab(1000); t != nil {
		got = t.Text
	}
	if got != want {
		h.t.Errorf("crontab %q, want %q", got, want)
	}
}

// A new crontab cancels the pending jobs of the old one. A running job continues but does not
// recur.
func TestSetCrontab(t *testing.T) {
	h := newHarness(t)
	plain := h.submit(nil)
	ids := h.setCrontab("a\nb\n", cronEntry(0, 0), cronEntry(1, 1))
	for _, id := range ids {
		h.wantState(id, job.Pending, job.ReasonBeginTime)
	}
	h.now += 1_000_000_000
	h.must(&Tick{})
	h.start(ids[0], "n1")
	next := h.setCrontab("c\n", cronEntry(0, 0))
	h.wantCrontab("c\n")
	h.wantState(ids[0], job.Running, job.ReasonNone)
	h.wantState(ids[1], job.Cancelled, job.ReasonNone)
	h.wantState(plain, job.Pending, job.ReasonNone)
	if h.job(ids[0]).Request.Cron.Spec != "" || h.job(next[0]).Request.Cron.Spec != "@daily" {
		t.Error("the running job of the old crontab recurs, or that of the new one does not")
	}
	h.setCrontab("")
	h.wantCrontab("")
	h.wantState(next[0], job.Cancelled, job.ReasonNone)
	if h.m.Snapshot().Crontab(1001) != nil {
		t.Error("another user has a crontab")
	}
}

// Cancelling a cron job in any state comments out its lines.
func TestCrontab_CancelDisablesEntry(t *testing.T) {
	const text = "x\n#SCRON -t 1\n@daily a\n@daily b\n@daily c\n"
	h := newHarness(t)
	ids := h.setCrontab(text, cronEntry(1, 2), cronEntry(3, 3), cronEntry(4, 4))
	h.cancel(Target{Job: ids[0]})
	h.wantCrontab("x\n#DISABLED: #SCRON -t 1\n#DISABLED: @daily a\n@daily b\n@daily c\n")
	h.now += 1_000_000_000
	h.must(&Tick{})
	h.start(ids[1], "n1")
	h.cancel(Target{Job: ids[1]})
	h.wantCrontab("x\n#DISABLED: #SCRON -t 1\n#DISABLED: @daily a\n#DISABLED: @daily b\n@daily c\n")
	h.start(ids[2], "n2")
	h.exit(ids[2], 0) // ended, but not yet requeued by the controller
	h.cancel(Target{Job: ids[2]})
	h.wantCrontab("x\n#DISABLED: #SCRON -t 1\n#DISABLED: @daily a\n#DISABLED: @daily b\n#DISABLED: @daily c\n")
	for _, id := range ids {
		if h.job(id).Request.Cron.Spec != "" {
			t.Errorf("job %d still recurs", id)
		}
	}
}

// A cron job still recurs after the controller ended a run, for example at its time limit.
func TestCrontab_RecursAfterTimeout(t *testing.T) {
	h := newHarness(t)
	ids := h.setCrontab("@daily a\n", cronEntry(0, 0))
	h.now += 1_000_000_000
	h.must(&Tick{})
	h.start(ids[0], "n1")
	h.must(&Terminate{Targets: []Target{{Job: ids[0]}}, FinalState: job.Timeout})
	h.exit(ids[0], 0)
	h.must(&Requeue{Targets: []Target{{Job: ids[0]}}, Begin: h.now + 5_000_000})
	h.wantState(ids[0], job.Pending, job.ReasonBeginTime)
	if j := h.job(ids[0]); j.Request.Cron.Spec == "" || j.Attempt.Number != 1 {
		t.Errorf("after its first run: %+v, attempt %d", j.Request.Cron, j.Attempt.Number)
	}
	h.wantCrontab("@daily a\n")
}

func TestSetCrontab_RejectsInvalidJobs(t *testing.T) {
	h := newHarness(t)
	other := cronEntry(0, 0)
	plain := newJob()
	other.Owner.UID = 7
	for _, n := range []NewJob{other, plain} {
		h.mustFail(Invalid, &SetCrontab{Table: Crontab{UID: 1000, Text: "x\n"}, Jobs: []NewJob{n}})
	}
	h.wantCrontab("")
}

func TestCrontab_SurvivesRestore(t *testing.T) {
	h := newHarness(t)
	h.setCrontab("@daily a\n", cronEntry(0, 0))
	h.must(&SetCrontab{Table: Crontab{UID: 5, Text: "# nothing\n"}})
	again := mustRestore(t, encodeSnapshot(t, h.m.Snapshot()))
	checkSameSnapshots(t, h.m.Snapshot(), again.Snapshot())
	if got := again.Snapshot().Crontab(5); got == nil || got.Text != "# nothing\n" {
		t.Errorf("after a restore: %+v", got)
	}
}
