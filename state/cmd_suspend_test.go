package state

import (
	"testing"

	"muster/job"
)

// The scheduler resumes a job that it suspended for preemption, unless the job was also suspended
// explicitly. It never resumes a job that was only suspended explicitly.
func TestSuspend_PreemptionAndExplicit(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	other := h.submit(nil)
	h.start(id, "n1")
	targets := []Target{{Job: id}}
	preempt := &Suspend{Targets: targets, Preempt: true}
	endPreemption := &Suspend{Targets: targets, Resume: true, Preempt: true}
	suspend := &Suspend{Targets: targets}
	resume := &Suspend{Targets: targets, Resume: true}
	refused := func(what string, c Command) {
		t.Helper()
		if res := h.do(c); len(res.Skipped) != 1 || h.job(id).State != job.Suspended {
			t.Errorf("%s: %+v", what, res)
		}
	}
	h.must(preempt)
	h.must(endPreemption)
	h.wantState(id, job.Running, job.ReasonNone)

	h.must(preempt)
	h.must(suspend)
	refused("scheduler resumes a preempted job that was also suspended explicitly", endPreemption)
	h.must(resume)
	h.must(suspend)
	refused("scheduler resumes a job that was only suspended explicitly", endPreemption)
	h.must(resume)

	h.must(preempt)
	h.start(other, "n1")
	h.must(suspend)
	refused("another job has its cores", resume) // fails, but still lifts the explicit suspension
	h.exit(other, 0)
	h.must(endPreemption)
	h.wantState(id, job.Running, job.ReasonNone)
}

func TestSuspend_OwnerLeavesAPreemptedJobToTheScheduler(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	targets := []Target{{Job: id}}
	endPreemption := &Suspend{Targets: targets, Preempt: true, Resume: true}
	h.must(&Suspend{Targets: targets, ByUser: true})
	h.must(&Suspend{Targets: targets, Preempt: true})
	h.mustSkip(WrongState, endPreemption)
	h.must(&Suspend{Targets: targets, ByUser: true, Resume: true})
	wantEqual(t, "state", h.job(id).State, job.Suspended)
	h.must(endPreemption)
	h.wantState(id, job.Running, job.ReasonNone)
	h.applyRecoveryEvent(id, "preempt")
	h.mustSkip(AlreadyDone, &Suspend{Targets: targets, Preempt: true})
}

func TestSuspend_ZeroLimitExpiresOnResume(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	h.must(&Suspend{Targets: []Target{{Job: id}}})
	h.must(&Update{Target: Target{Job: id}, Limit: new(job.Minutes(0))})
	h.must(&Suspend{Targets: []Target{{Job: id}}, Resume: true})
	wantEqual(t, "end of the limit", h.job(id).Times.LimitEnd, h.now)
	h.must(&Terminate{Targets: []Target{{Job: id}}, FinalState: job.Timeout})
	wantEqual(t, "cause", h.job(id).Attempt.Cancel.Cause, job.CauseTimeLimit)
}
