package schedule

import (
	"log/slog"
	"reflect"
	"testing"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/internal/panics"
	"muster/job"
	"muster/test/framework/handlertest"
)

func TestStandby_WarmsAPlannerForALongQueueWithoutChangingItsPlan(t *testing.T) {
	c := &longQueueCluster{t: t, core: handlertest.NewFromConfig(t, surveyConfig, admit.Methods()), changed: make(chan struct{})}
	guard := panics.NewGuard(slog.New(slog.DiscardHandler))
	submit := func(n int) (last job.ID) {
		for range n {
			var err error
			if last, err = c.core.Submit(t, 0, func(j *api.SubmitJob) { j.Request.Timing.Limit = 10 }); err != nil {
				t.Fatal(err)
			}
		}
		return last
	}
	var w Standby
	first := submit(1)
	w.update(c, guard)
	if w.take() != nil {
		t.Error("a follower keeps a planner for a queue of one job")
	}

	submit(standbyQueue)
	w.update(c, guard)
	c.cancel(first) // the follower's last cycle would have started it
	warm := w.take()
	if warm == nil || w.take() != nil {
		t.Fatal("the planner was not handed over exactly once")
	}
	got, want := warm.plan(c.Snapshot(), c.Now(), true), newPlanner(nil).plan(c.Snapshot(), c.Now(), true)
	if len(want.Starts) != 2 || !reflect.DeepEqual(got.Starts, want.Starts) {
		t.Errorf("the warm planner starts %+v, and a cold one %+v", got.Starts, want.Starts)
	}
}
