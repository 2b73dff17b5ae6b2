package schedule

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/sched"
	"muster/sched/preempt"
	"muster/sched/view"
	"muster/state"
	"muster/test/framework/handlertest"
	"muster/test/framework/statetest"
)

func TestScheduler_StartsJobOnceItsNodeHasConnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := handlertest.New(t, admit.Methods())
		id, err := c.Submit(t, 1000, func(*api.SubmitJob) {})
		if err != nil {
			t.Fatal(err)
		}
		connectAt := time.Now().Add(2 * time.Second)
		var startedAt time.Time
		var reason job.Reason
		log := slog.New(slog.DiscardHandler)
		s := &Scheduler{
			Core: unchangingCore{c}, Clock: clock.System{}, Log: log, Guard: panics.NewGuard(log),
			IsConnected: func(string) bool { return !time.Now().Before(connectAt) },
			Propose: func(_ context.Context, _ string, cmds ...state.Command) bool {
				startedAt = time.Now()
				for _, cmd := range cmds {
					c.MustApply(t, cmd)
				}
				return true
			},
			Publish: func(plan *sched.Plan) {
				for _, d := range plan.Diagnoses {
					reason = d.Reasons[0].Reason
				}
			},
			OnCPUTime: func(time.Duration) {},
			OnCycle:   func(time.Time, time.Duration, *sched.Plan) {},
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		s.Run(ctx)

		if delay := startedAt.Sub(connectAt); c.Snapshot().Job(id).State != job.Running || delay < 0 || delay > 2*connectPollInterval {
			t.Errorf("the job is %s, and was started %s after its node connected", c.Snapshot().Job(id).State, delay)
		}
		if reason != job.ReasonReqNodeNotAvail {
			t.Errorf("it waited with the reason %s", reason)
		}
	})
}

func TestHeldJobs_AffectOnlyWorkForUnconnectedNodes(t *testing.T) {
	c := statetest.NewCluster(t, 2, nil)
	const unconnected, connected = 1, 2
	on := func(node job.NodeID) job.Allocation { return job.Allocation{Nodes: []job.Share{{Node: node}}} }
	plan := &sched.Plan{
		Starts:  []sched.Start{{Job: 1, Alloc: on(unconnected)}, {Job: 2, Alloc: on(connected)}},
		Preempt: []preempt.Preemption{{Victim: 10, For: 3}, {Victim: 11, For: 4}},
		Promises: []view.Promise{
			{Job: 3, HasPreempted: true, Nodes: []view.PromisedNode{{Node: connected}, {Node: unconnected}}},
			{Job: 4, HasPreempted: true, Nodes: []view.PromisedNode{{Node: connected}}},
			{Job: 5, Nodes: []view.PromisedNode{{Node: unconnected}}},
		},
		Reshapes: []job.Reshape{{Job: 6, Op: job.Replace, Join: on(unconnected).Nodes}, {Job: 7, Op: job.Grow, Join: on(connected).Nodes}},
	}
	s := &Scheduler{IsConnected: func(node string) bool { return node == "n2" }}
	held := s.findHeld(plan, c.Snapshot())
	got := held.filterPlan(plan)
	if len(got.Starts) != 1 || got.Starts[0].Job != 2 {
		t.Errorf("starts: %+v, want job 2", got.Starts)
	}
	if len(got.Preempt) != 1 || got.Preempt[0].For != 4 {
		t.Errorf("preemptions: %+v, want that for job 4", got.Preempt)
	}
	if len(got.Reshapes) != 1 || got.Reshapes[0].Job != 7 {
		t.Errorf("reshapes: %+v, want that of job 7", got.Reshapes)
	}
	update := &state.UpdatePromises{Set: []state.PromisedStart{{Job: 3}, {Job: 5}}, Drop: []job.ID{1}}
	held.keepPromises([]state.Command{update})
	if len(update.Set) != 1 || update.Set[0].Job != 5 || len(update.Drop) != 0 {
		t.Errorf("changes of promises: %+v, want only the new one of job 5", update)
	}
}
