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

// poisonedPlanner panics if the queue has a job named "poison".
type poisonedPlanner struct {
	planner
	exclude func(*job.Job) bool
}

func (p poisonedPlanner) plan(snap *state.Snapshot, now job.Time, quick bool) *sched.Plan {
	for j := range snap.PendingJobs() {
		if j.Request.Name == "poison" && !p.exclude(j) {
			panic("poison")
		}
	}
	return p.planner.plan(snap, now, quick)
}

// unchangingCore never announces a change, so cycles run by the clock.
type unchangingCore struct{ *handlertest.Core }

func (unchangingCore) Changed(*state.Snapshot) <-chan struct{} { return nil }

func TestScheduler_QuarantinesJobsThatPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := handlertest.New(t, admit.Methods())
		submit := func(uid uint32, name string) job.ID {
			id, err := c.Submit(t, uid, func(j *api.SubmitJob) { j.Request.Name = name })
			if err != nil {
				t.Fatal(err)
			}
			return id
		}
		before := submit(1000, "good")
		poison := submit(1000, "poison")
		for range 20 {
			submit(1001, "poison")
		}
		after := submit(1000, "good")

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
			Publish:    func(plan *sched.Plan) { published = plan },
			OnCPUTime:  func(time.Duration) {},
			OnCycle:    func(time.Time, time.Duration, *sched.Plan) {},
			newPlanner: func(exclude func(*job.Job) bool) planner { return poisonedPlanner{newPlanner(exclude), exclude} },
		}
		runForMinute := func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			s.Run(ctx)
		}
		runForMinute()
		for _, id := range []job.ID{before, after} {
			if got := c.Snapshot().Job(id).State; got != job.Running {
				t.Fatalf("job %d is %s, want it running", id, got)
			}
		}
		if got, want := s.Guard.Count(), uint64(1+maxCulpritsPerUser); got != want {
			t.Errorf("got %d panics, want %d", got, want)
		}
		hasReason := func(d sched.Diagnosis) bool { return d.Job == poison && d.Reasons[0].Reason == job.ReasonSystemFailure }
		if !slices.ContainsFunc(published.Diagnoses, hasReason) {
			t.Errorf("job %d lacks the reason SystemFailure: %+v", poison, published.Diagnoses)
		}

		rename := &api.UpdateRequest{Pairs: []api.Pair{{Name: "JobId", Value: poison.String()}, {Name: "JobName", Value: "good"}}}
		if err := c.Call(t, 1000, api.MethodUpdateJob, rename, &api.ChangeReply{}); err != nil {
			t.Fatal(err)
		}
		runForMinute()
		if got := c.Snapshot().Job(poison).State; got != job.Running {
			t.Errorf("the updated job is %s, want it running", got)
		}
	})
}
