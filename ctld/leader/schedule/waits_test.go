package schedule

import (
	"testing"

	"muster/job"
	"muster/sched"
	"muster/state"
)

// A job's wait is split among its pending reasons. Time held by the user counts toward none of
// them.
func TestWaitTracker_SplitsByReason(t *testing.T) {
	w := &waitTracker{}
	diagnose := func(at job.Time, r job.Reason) {
		w.update(&sched.Plan{Diagnoses: []sched.Diagnosis{{Job: 1, Reasons: []job.PendingReason{{Reason: r}}}}}, state.New().Snapshot(), at*1000)
	}
	w.jobs = map[job.ID]*jobWait{1: {reason: job.ReasonPriority, since: 100_000}, 2: {}}
	w.previous = []sched.Diagnosis{{Job: 1}, {Job: 2}}
	diagnose(110, job.ReasonPriority)
	diagnose(130, job.ReasonResources)
	diagnose(150, job.ReasonJobHeldUser)
	diagnose(1000, job.ReasonQOSGrpCpuLimit)
	diagnose(1007, job.ReasonReqNodeNotAvail)
	if len(w.jobs) != 1 {
		t.Errorf("tracking %d jobs, want 1", len(w.jobs))
	}
	start := &state.Start{Job: 1}
	het := &state.StartHet{Components: []state.Start{{Job: 2}, {Job: 1}}}
	w.annotateStarts([]state.Command{start, het}, 1_010_000)
	want := job.WaitTimes{Priority: 30, Resources: 20, Unavailable: 3, Limits: 7, LastReason: job.ReasonReqNodeNotAvail}
	if start.WaitTimes == nil || *start.WaitTimes != want || het.Components[1].WaitTimes == nil || het.Components[0].WaitTimes != nil {
		t.Errorf("got %+v and %+v, want %+v", start.WaitTimes, het.Components, want)
	}
	w.update(&sched.Plan{}, state.New().Snapshot(), 1_011_000)
	if len(w.jobs) != 0 {
		t.Errorf("still tracking %d jobs that are no longer pending", len(w.jobs))
	}
}
