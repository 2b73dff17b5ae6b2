package forecast

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/conf/settings"
	"muster/ctld/read/diagnoses"
	"muster/ctld/service"
	"muster/internal/panics"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/explain"
	"muster/state"
	"muster/test/framework/statetest"
)

const (
	jobThatPanics       = 9001
	jobWithEndedBlocker = 9002
)

// startExplainer runs an explainer on a queue of the given length. Each analysis takes cost, and analyzed lists
// those that have begun.
func startExplainer(t *testing.T, pending int, cost time.Duration) (e *Explainer, analyzed func() []job.ID) {
	m := state.New()
	statetest.Apply(t, m, &state.Configure{Cluster: settings.Cluster{Name: "test", Partitions: []partition.Partition{{Name: "main"}}}})
	statetest.SubmitPending(t, m, pending)
	var mu sync.Mutex
	var ids []job.ID
	e = NewExplainer(m.Snapshot, new(diagnoses.Cache), panics.NewGuard(slog.New(slog.DiscardHandler)), func(ctx context.Context, id job.ID) (*explain.Explanation, bool, error) {
		mu.Lock()
		ids = append(ids, id)
		mu.Unlock()
		select {
		case <-time.After(cost):
		case <-ctx.Done():
		}
		x := &explain.Explanation{Ahead: int(id)}
		switch id {
		case jobThatPanics:
			panic("a bug")
		case jobWithEndedBlocker:
			x.Blockers = []explain.Blocker{{Job: 99_999}}
		}
		return x, true, nil
	})
	go e.Run(t.Context())
	return e, func() []job.ID {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(ids)
	}
}

func wantAnswer(t *testing.T, e *Explainer, asker uint32, id job.ID) {
	t.Helper()
	if x, ok, err := e.Explain(t.Context(), asker, id); err != nil || !ok || x.Ahead != int(id) {
		t.Errorf("job %d: got %+v, %t, %v; want its explanation", id, x, ok, err)
	}
}

func wantUnfinished(t *testing.T, e *Explainer, asker uint32, id job.ID) {
	t.Helper()
	start := time.Now()
	if _, _, err := e.Explain(t.Context(), asker, id); !errors.Is(err, service.ErrUnfinished) || time.Since(start) > answerBudget {
		t.Errorf("job %d: got %v after %v, want ErrUnfinished within the budget", id, err, time.Since(start))
	}
}

func TestExplainer_KeepsLateResultsForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, _ := startExplainer(t, 2*smallCluster, 2*time.Second)
		wantUnfinished(t, e, 1, 7)
		time.Sleep(5 * time.Second)
		wantAnswer(t, e, 1, 7)
		time.Sleep(analysisLifetime)
		wantUnfinished(t, e, 1, 7)
	})
}

func TestExplainer_SharesOnlyConcurrentAnalysesThatAreInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, analyzed := startExplainer(t, 10, time.Second)
		var callers sync.WaitGroup
		for asker := range uint32(100) {
			callers.Go(func() { wantAnswer(t, e, asker, 1) })
		}
		callers.Wait()
		callers.Go(func() { wantAnswer(t, e, 0, 1) })
		callers.Go(func() { wantAnswer(t, e, 0, 2) })
		callers.Wait()
		if got := analyzed(); len(got) != 3 {
			t.Errorf("analyzed %v, want job 1 twice and job 2 once", got)
		}
	})
}

func TestExplainer_UsersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, analyzed := startExplainer(t, 2*smallCluster, time.Second)
		for id := range job.ID(100) {
			go wantUnfinished(t, e, 1, id+1)
		}
		synctest.Wait()
		wantUnfinished(t, e, 2, 500)
		time.Sleep(time.Minute)
		if got := analyzed(); len(got) != 2 || got[1] != 500 {
			t.Errorf("analyzed %v, want one job for each user", got)
		}
	})
}

func TestExplainer_LimitsDutyCycleAndDropsAbandonedQuestions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, analyzed := startExplainer(t, 2*smallCluster, time.Second)
		for asker := range uint32(2 * maxQueued) {
			go wantUnfinished(t, e, asker, job.ID(asker+1))
		}
		time.Sleep(time.Hour)
		if n := len(analyzed()); n < 6 || n > 9 {
			t.Errorf("analyses ran for %d seconds, want a fifth of %v plus the burst", n, analysisLifetime)
		}
	})
}

func TestExplainer_DiscardsOutdatedResultsAndReportsLateErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, _ := startExplainer(t, 2*smallCluster, time.Second)
		for asker, id := range []job.ID{jobThatPanics, jobWithEndedBlocker, 7} {
			wantUnfinished(t, e, uint32(asker), id)
		}
		time.Sleep(10 * time.Second)
		if _, _, err := e.Explain(t.Context(), 0, jobThatPanics); err == nil || errors.Is(err, service.ErrUnfinished) {
			t.Errorf("after a panic: got %v, want an error that ends the caller's wait", err)
		}
		wantUnfinished(t, e, 1, jobWithEndedBlocker)
		wantAnswer(t, e, 2, 7)
		e.plan.Publish(&sched.Plan{Diagnoses: []sched.Diagnosis{{Job: 7, Reasons: []job.PendingReason{{Reason: job.ReasonPartitionDown}}}}})
		wantUnfinished(t, e, 2, 7)
	})
}
