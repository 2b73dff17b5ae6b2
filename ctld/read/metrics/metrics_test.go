package metrics

import (
	"log/slog"
	"testing"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/panics"
	"muster/job"
	"muster/sched"
)

func TestRecorder_Counters(t *testing.T) {
	r := New(panics.NewGuard(slog.New(slog.DiscardHandler)), 0)
	r.ObserveSubmit(2)
	r.ObserveSubmit(1)
	for _, final := range []job.State{job.Completed, job.Completed, job.Cancelled, job.Failed, job.Timeout} {
		r.ObserveRecord(&accounting.Record{Job: &job.Job{State: final}})
	}
	r.ObserveCall("job.list", &api.Caller{UID: 1001, User: "alice"}, 3*time.Millisecond)
	r.ObserveCall("ping", &api.Caller{UID: 1001, User: "alice"}, time.Millisecond)
	c := r.Counters()
	if c.Submitted != 3 || c.Completed != 2 || c.Cancelled != 1 || c.Failed != 2 {
		t.Errorf("submitted %d, completed %d, cancelled %d, failed %d; want 3, 2, 1, 2", c.Submitted, c.Completed, c.Cancelled, c.Failed)
	}
	want := service.UserCount{User: "alice", CallCount: service.CallCount{Count: 2, SumUS: 4000}}
	if got := c.Users[1001]; got != want {
		t.Errorf("UID 1001: got %+v, want %+v", got, want)
	}
	if got := c.Calls["job.list"]; got.Count != 1 || got.SumUS != 3000 {
		t.Errorf("job.list: got %+v, want 1 call of 3000 us", got)
	}
	r.ObserveCycle(job.Time(40).Std(), time.Millisecond, &sched.Plan{Starts: make([]sched.Start, 3), Backfilled: 2})
	c = r.Counters()
	if c.JobsStarted != 3 || c.Backfilled != 2 || c.LastCycle != 40 {
		t.Errorf("started %d, backfilled %d, last cycle %d; want 3, 2, 40", c.JobsStarted, c.Backfilled, c.LastCycle)
	}
	r.ResetCounters(50)
	c = r.Counters()
	if c.Since != 50 || c.Submitted != 0 || len(c.Calls) != 0 || len(c.Users) != 0 {
		t.Errorf("after reset: got %+v, want zero counters since 50", c)
	}
}
