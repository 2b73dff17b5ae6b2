package schedule

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/sched"
	"muster/state"
	"muster/test/framework/handlertest"
)

func TestScheduler_PausesArraysWhileJobTableIsOverfull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := handlertest.New(t, admit.Methods())
		submit := func(array string, hold bool) job.ID {
			id, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
				j.Array = array
				j.Hold = hold
			})
			if err != nil {
				t.Fatal(err)
			}
			return id
		}
		setLimits := func(maxJobs uint32) {
			cluster := *c.Snapshot().Cluster()
			cluster.Limits.MaxJobs = maxJobs
			cluster.Limits.MaxArraySize = 2
			c.Configure(t, cluster)
		}
		array := submit("0-1", false)
		plain := submit("", false)
		submit("", true)
		setLimits(1)

		var published *sched.Plan
		log := slog.New(slog.DiscardHandler)
		s := &Scheduler{
			Core: unchangingCore{c}, Clock: clock.System{}, Log: log, Guard: panics.NewGuard(log),
			Propose: func(_ context.Context, _ string, cmds ...state.Command) bool {
				for _, cmd := range cmds {
					c.MustApply(t, cmd)
				}
				return true
			},
			Publish:   func(plan *sched.Plan) { published = plan },
			OnCPUTime: func(time.Duration) {},
			OnCycle:   func(time.Time, time.Duration, *sched.Plan) {},
		}
		runForMinute := func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			s.Run(ctx)
		}

		runForMinute()
		if got := c.Snapshot().Job(plain).State; got != job.Running {
			t.Errorf("the plain job is %s, want it running", got)
		}
		if got := c.Snapshot().ArrayCounts(array).Active; got != 0 {
			t.Errorf("%d tasks started in an overfull table", got)
		}
		hasReason := func(d sched.Diagnosis) bool { return d.Job == array && d.Reasons[0].Detail == arraysPausedDetail }
		if !slices.ContainsFunc(published.Diagnoses, hasReason) {
			t.Errorf("array %d has no pending reason: %+v", array, published.Diagnoses)
		}

		setLimits(10)
		runForMinute()
		if got := c.Snapshot().ArrayCounts(array).Active; got != 2 {
			t.Errorf("%d tasks started after the limit was raised, want 2", got)
		}
	})
}
