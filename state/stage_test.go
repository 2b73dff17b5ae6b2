package state

import (
	"strings"
	"testing"

	"muster/accounting"
	"muster/conf/settings"
	"muster/job"
)

// A job with stage-in leaves CONFIGURING when its last node has staged the data. Its time limit
// counts meanwhile.
func TestStageIn_CountsAsRunTime(t *testing.T) {
	h := newHarness(t)
	wants := func(n *NewJob) { n.Request.Staging.In = []string{"/data"} }
	id := h.submit(wants)
	h.start(id, "n1", "n2")
	j := h.job(id)
	start := j.Times.Start
	h.wait(20_000)
	if word := job.StateName(j.State, j.Flags, true); word != "CF" || j.Times.LimitEnd != j.Times.Start+600_000 {
		t.Errorf("before the data is there: %s, limit ends %d after the start", word, j.Times.LimitEnd-j.Times.Start)
	}
	h.must(&AttemptReport{Job: id, Node: "n2", Staged: true})
	if h.job(id).Flags&job.Configuring == 0 {
		t.Error("job left CONFIGURING while n1 is still staging")
	}
	h.must(&AttemptReport{Job: id, Node: "n1", Staged: true})
	j = h.job(id)
	if word := job.StateName(j.State, j.Flags, true); word != "R" || j.Times.Start != start || j.Times.LimitEnd != start+600_000 {
		t.Errorf("with all data: %s, started %d ago, limit ends in %d", word, h.now-j.Times.Start, j.Times.LimitEnd-h.now)
	}
	h.exit(id, 0)
	if !h.job(id).IsTerminal() {
		t.Errorf("after its end: %+v", h.job(id))
	}

	id = h.submit(wants)
	h.start(id, "n1", "n2")
	h.cancel(Target{Job: id})
	h.must(&AttemptReport{Job: id, Node: "n1", Released: true})
	h.must(&AttemptReport{Job: id, Node: "n2", Released: true})
	if j := h.job(id); job.StateName(j.State, j.Flags, true) != "CA" {
		t.Errorf("cancelled while data was copied: %s", job.StateName(j.State, j.Flags, false))
	}
}

// A --no-kill job does not wait for stage-in on a node that it has lost.
func TestStageIn_IgnoresLostNode(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(n *NewJob) {
		n.Request.Staging.In = []string{"/data"}
		n.Request.NoKill = true
	})
	h.start(id, "n1", "n2")
	h.must(&AttemptReport{Job: id, Node: "n1", Staged: true})
	h.register("n2", "boot2")
	if j := h.job(id); job.StateName(j.State, j.Flags, true) != "R" {
		t.Errorf("state after the remaining node has staged = %s, want R", job.StateName(j.State, j.Flags, true))
	}
}

// startWithResults starts a job of ten minutes with --stage-out on n1 and n2.
func (h *harness) startWithResults() job.ID {
	c := *h.m.Snapshot().Cluster()
	c.Scratch = settings.Scratch{CopyTimeout: 3600, StageOutOverrun: 120}
	c.Timers.KillWait = 30
	h.must(&Configure{Cluster: c})
	id := h.submit(func(n *NewJob) {
		n.Request.Staging.Out = []job.FileCopy{{From: "r", To: "/r"}}
		n.Request.Requeue = true
	})
	h.start(id, "n1", "n2")
	return id
}

func TestStageOut_Deadline(t *testing.T) {
	exit := func(h *harness, id job.ID) { h.must(&AttemptReport{Job: id, Node: "n1", Ended: true}) }
	cancel := func(h *harness, id job.ID) { h.cancel(Target{Job: id}) }
	preempt := func(h *harness, id job.ID) {
		h.must(&Terminate{Targets: []Target{{Job: id}}, FinalState: job.Preempted, Then: job.ActionRequeue, Grace: 60})
	}
	for name, c := range map[string]struct {
		events []func(*harness, job.ID)
		want   job.Time // from the last event; each takes a second
	}{
		"completed":                   {[]func(*harness, job.ID){exit}, 719_000},
		"canceled while running":      {[]func(*harness, job.ID){cancel}, 120_000},
		"canceled while staging out":  {[]func(*harness, job.ID){exit, cancel}, 0},
		"canceled twice":              {[]func(*harness, job.ID){cancel, cancel}, 0},
		"preempted while running":     {[]func(*harness, job.ID){preempt, exit}, 89_000},
		"preempted while staging out": {[]func(*harness, job.ID){exit, preempt}, 90_000},
		"node set down":               {[]func(*harness, job.ID){exit, func(h *harness, _ job.ID) { h.setNodeState("n2", "DOWN") }}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			id := h.startWithResults()
			for _, event := range c.events {
				event(h, id)
			}
			j := h.job(id)
			if left := j.Alloc.StageOut.Deadline - h.now; job.StateName(j.State, j.Flags, true) != "SO" || left != c.want {
				t.Errorf("the job is %s with %d ms left, want SO with %d", job.StateName(j.State, j.Flags, true), left, c.want)
			}
		})
	}
}

func TestStageOut_DecidesOutcome(t *testing.T) {
	unsaved := &job.UnsavedResults{Cause: "disk full", Dir: "/local/n2", KeptUntil: 86_400_000}
	const told = "results were not saved on node n2; they are kept there in /local/n2 until 1970-01-02T00:00:00Z: disk full"
	release := func(u *job.UnsavedResults) func(*harness, job.ID) {
		return func(h *harness, id job.ID) { h.must(&AttemptReport{Job: id, Node: "n2", Released: true, Unsaved: u}) }
	}
	cancel := &Terminate{FinalState: job.Cancelled}
	preempt := &Terminate{FinalState: job.Preempted, Then: job.ActionRequeue, Preemptor: 99}
	for name, c := range map[string]struct {
		terminate *Terminate
		last      func(*harness, job.ID)
		want      job.State
		comment   string
	}{
		"saved":               {nil, release(nil), job.Completed, ""},
		"not saved":           {nil, release(unsaved), job.Failed, told},
		"canceled":            {cancel, release(unsaved), job.Cancelled, told},
		"canceled, but saved": {cancel, release(nil), job.Completed, ""},
		"preempted":           {preempt, release(unsaved), job.Pending, told},
		"preempted in time":   {preempt, release(nil), job.Completed, ""},
		"node rebooted":       {nil, func(h *harness, _ job.ID) { h.register("n2", "boot2") }, job.Pending, "results were not saved on node n2; if its disk"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			id := h.startWithResults()
			next := h.submit(func(n *NewJob) { n.Deps = []job.Dependency{{Kind: job.DependAfterOK, On: id, Task: job.NoTask}} })
			h.must(&AttemptReport{Job: id, Node: "n1", Ended: true})
			h.must(&AttemptReport{Job: id, Node: "n1", Released: true})
			if c.terminate != nil {
				cmd := *c.terminate
				cmd.Targets = []Target{{Job: id}}
				h.must(&cmd)
			}
			h.wantState(next, job.Pending, job.ReasonDependency)
			c.last(h, id)
			j := h.job(id)
			if j.State != c.want || j.Flags != 0 || !strings.HasPrefix(j.Attempt.Result.SystemComment, c.comment) {
				t.Errorf("the job is %s with flags %b and comment %q, want %s and %q", j.State, j.Flags, j.Attempt.Result.SystemComment, c.want, c.comment)
			}
			if isReleased := h.job(next).Reason == job.ReasonNone; isReleased != (c.want == job.Completed) {
				t.Errorf("the afterok job has reason %s", h.job(next).Reason)
			}
		})
	}
}

func TestStageOut_ExtendsRecordButNotByOutage(t *testing.T) {
	h := newHarness(t)
	id := h.startWithResults()
	h.must(&AttemptReport{Job: id, Node: "n1", Ended: true})
	end := h.job(id).Times.End
	h.wait(9000)
	h.must(&AttemptReport{Job: id, Node: "n1", Released: true, At: end + 2000})
	h.must(&AttemptReport{Job: id, Node: "n2", Released: true, At: end + 5000})
	if j := h.job(id); j.Times.End != end+5000 || j.RunEnd() != end {
		t.Errorf("the record ends %d ms after the script, want 5000", j.Times.End-end)
	}
}

func TestStaging_IsCharged(t *testing.T) {
	h := newUsageHarness(t, 0, accounting.QOS{})
	c := *h.m.Snapshot().Cluster()
	c.Scratch = settings.Scratch{CopyTimeout: 3600, StageOutOverrun: 120}
	h.must(&Configure{Cluster: c})
	id := h.submit(func(n *NewJob) {
		withQOS(n)
		n.Request.Staging = job.Staging{In: []string{"/data"}, Out: []job.FileCopy{{From: "r", To: "/r"}}}
	})
	start := h.startCmd(id, job.NoTask, 0, "n1")
	start.Alloc.Billing = 2
	h.must(start)
	for _, report := range []AttemptReport{{Staged: true}, {Ended: true}, {Released: true}} {
		h.wait(10_000)
		h.must(&DecayUsage{})
		h.wait(10_000)
		report.Job, report.Node, report.At = id, "n1", h.now
		h.must(&report)
	}
	if seconds := elapsed(h.job(id)); seconds < 60 || h.assocUsage() != 2*seconds {
		t.Errorf("the job has held its node for %d s, and is charged %d; want a minute at a rate of 2", seconds, h.assocUsage())
	}
}
