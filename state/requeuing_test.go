package state

import (
	"testing"

	"muster/conf/settings"
	"muster/job"
)

// newRequeuingJob returns a job on n1 that is being requeued after the given end state.
func newRequeuingJob(h *harness, ended job.State) job.ID {
	id := h.submit(func(j *NewJob) { j.Request.Requeue = true })
	h.start(id, "n1")
	h.must(&Terminate{Targets: []Target{{Job: id}}, FinalState: ended, Then: job.ActionRequeue})
	return id
}

func TestRequeuing_UpdateAppliesOnlyToNextAttempt(t *testing.T) {
	for _, ended := range []job.State{job.Cancelled, job.Preempted, job.NodeFail} {
		h := newHarness(t)
		gate := h.submit(func(*NewJob) {})
		id := newRequeuingJob(h, ended)
		before := *h.job(id)
		req := *before.Request
		req.Name = "renamed"
		account := "other"
		limit := job.Minutes(4)
		deps := &Dependencies{List: []job.Dependency{{Kind: job.DependAfterOK, On: gate, Task: job.NoTask}}}
		h.must(&Update{Target: Target{Job: id}, Request: &req, Account: &account, Limit: &limit, Deps: deps, OnlyPending: true})
		h.exit(id, 0)
		h.wantState(id, job.Pending, job.ReasonDependency)
		if j := h.job(id); j.Request.Name != "renamed" || j.Account != account || j.Request.Timing.Limit != limit || j.Attempt.Settings != nil {
			t.Errorf("%s: the next attempt is %+v, want it updated", ended, j)
		}
		records := 0
		for _, j := range h.m.Snapshot().OutboxJobs(0) {
			records++
			if j.State != ended || j.Request.Name != before.Request.Name || j.Account != before.Account || j.Times.Limit != before.Times.Limit {
				t.Errorf("%s: recorded %+v, want the attempt as it ran", ended, j)
			}
		}
		if records != 1 {
			t.Errorf("%s: got %d records, want 1", ended, records)
		}
	}
}

func TestRequeuing_CancelEndsAsCancelled(t *testing.T) {
	for _, ended := range []job.State{job.Preempted, job.NodeFail} {
		h := newHarness(t)
		id := newRequeuingJob(h, ended)
		h.cancel(Target{Job: id})
		h.exit(id, 0)
		if j := h.job(id); j.State != job.Cancelled || !j.IsTerminal() {
			t.Errorf("%s: the job is %s, want CANCELLED", ended, job.StateName(j.State, j.Flags, false))
		}
	}
}

func TestRequeuing_HasNotStartedForDependencies(t *testing.T) {
	h := newHarness(t)
	id := newRequeuingJob(h, job.Preempted)
	waiter := h.submit(func(*NewJob) {})
	h.must(&Update{Target: Target{Job: waiter}, Deps: &Dependencies{List: []job.Dependency{{Kind: job.DependAfter, On: id, Task: job.NoTask}}}})
	h.wantState(waiter, job.Pending, job.ReasonDependency)
}

func TestRequeueExit_AfterTermination(t *testing.T) {
	for ended, want := range map[job.State]job.State{job.Timeout: job.Pending, job.Cancelled: job.Cancelled} {
		h := newHarness(t)
		cluster := testCluster("n1", "n2", "n3", "n4")
		cluster.Policy.Requeueing.RequeueExit = []uint32{99}
		h.must(&Configure{Cluster: cluster})
		id := h.submit(func(j *NewJob) { j.Request.Requeue = true })
		h.start(id, "n1")
		h.must(&Terminate{Targets: []Target{{Job: id}}, FinalState: ended})
		h.exit(id, 99)
		if got := h.job(id).State; got != want {
			t.Errorf("exit 99 after %s: the job is %s, want %s", ended, got, want)
		}
	}
}

func TestRequeue_OnlyPreemptedJobKeepsItsPlace(t *testing.T) {
	for name, tc := range map[string]struct {
		end       Terminate
		keepsAge  bool
		preemptor job.ID
	}{
		"preempted":          {Terminate{FinalState: job.Preempted, Then: job.ActionRequeue, Preemptor: 9}, true, 9},
		"preempted and held": {Terminate{FinalState: job.Preempted, Then: job.ActionRequeueHold, Preemptor: 9}, false, 9},
		"node failure":       {Terminate{FinalState: job.NodeFail, Then: job.ActionRequeue}, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			id := h.submit(func(j *NewJob) { j.Request.Requeue = true })
			before := h.job(id).Times
			h.start(id, "n1")
			tc.end.Targets = []Target{{Job: id}}
			h.must(&tc.end)
			h.exit(id, 0)

			j := h.job(id)
			if j.Request.Timing.Begin != 0 || j.Times.Eligible == before.Eligible {
				t.Errorf("begin time %d, eligible time %d; want none and a new one", j.Request.Timing.Begin, j.Times.Eligible)
			}
			keepsPlace := j.Times.QueuedSince() == before.Eligible
			keepsAge := j.Times.Accrue == before.Accrue
			if keepsPlace != tc.keepsAge || keepsAge != tc.keepsAge {
				t.Errorf("keeps its place: %t, its age: %t; want %t", keepsPlace, keepsAge, tc.keepsAge)
			}
			preemptor := job.ID(0)
			if j.Preemption != nil {
				preemptor = j.Preemption.By
			}
			if preemptor != tc.preemptor || j.WasPreempted() {
				t.Errorf("attempt %d has preemption %+v, want one of attempt 0 for job %d", j.Attempt.Number, j.Preemption, tc.preemptor)
			}
		})
	}
}

func TestRequeueExitHold_HoldsOnlyForListedCodes(t *testing.T) {
	for code, want := range map[uint32]string{7: "SPECIAL_EXIT", 8: "FAILED"} {
		h := newHarness(t)
		h.reconfigure(func(c *settings.Cluster) { c.Policy.Requeueing.RequeueExitHold = []uint32{7} })
		id := h.submit(nil)
		h.start(id, "n1", "n2")
		h.exit(id, code)
		j := h.job(id)
		wantEqual(t, "state", job.StateName(j.State, j.Flags, false), want)
		wantEqual(t, "held", j.Hold.IsHeld(), code == 7)
	}
}

func TestRelease_DropsTheHoldOfARequeueInProgress(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	h.must(&Requeue{Targets: []Target{{Job: id}}, Hold: job.HeldByUser})
	h.must(&Update{Target: Target{Job: id}, Hold: new(job.NotHeld)})
	h.exit(id, 0)
	if j := h.job(id); j.State != job.Pending || j.Hold.IsHeld() || j.Priority == 0 {
		t.Errorf("the job is %s with hold %v and priority %d, want it released", j.State, j.Hold, j.Priority)
	}
}
