package schedule

import (
	"testing"

	"muster/job"
	"muster/sched"
	"muster/state"
	"muster/test/statetest"
)

// The time of a job that waits is divided among what held it; time in which it was held by
// its user is in none of them.
func TestWaitsByCause(t *testing.T) {
	m := state.New()
	statetest.Waiting(t, m, 1)
	w := &waits{}
	says := func(at job.Time, r job.Reason) {
		w.note(&sched.Plan{Diagnoses: []sched.Diagnosis{{Job: 1, Reasons: []sched.PendingReason{{Reason: r}}}}}, state.New().Snapshot(), at*1000)
	}
	w.jobs = map[job.ID]*waitNote{1: {reason: job.ReasonPriority, since: 100_000}, 2: {}}
	w.said = []sched.Diagnosis{{Job: 1}, {Job: 2}}
	says(110, job.ReasonPriority)
	says(130, job.ReasonResources)
	says(150, job.ReasonJobHeldUser)
	says(1000, job.ReasonQOSGrpCpuLimit)
	says(1007, job.ReasonReqNodeNotAvail)
	w.note(&sched.Plan{Truncated: true}, m.Snapshot(), 1_008_000)
	if len(w.jobs) != 1 {
		t.Errorf("%d jobs are noted after a plan that was cut, and one waits", len(w.jobs))
	}
	start := &state.Start{Job: 1}
	het := &state.StartHet{Components: []state.Start{{Job: 2}, {Job: 1}}}
	w.tell([]state.Command{start, het}, 1_010_000)
	want := job.Waits{Priority: 30, Resources: 20, Unavailable: 3, Limits: 7, Last: job.ReasonReqNodeNotAvail}
	if start.Waits == nil || *start.Waits != want || het.Components[1].Waits == nil || het.Components[0].Waits != nil {
		t.Errorf("got %+v and %+v, want %+v", start.Waits, het.Components, want)
	}
	w.note(&sched.Plan{}, state.New().Snapshot(), 1_011_000)
	if len(w.jobs) != 0 {
		t.Errorf("%d jobs that no longer wait are still noted", len(w.jobs))
	}
}
