package task

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
	"muster/test/framework/statetest"
)

// fixture is a controller with one task. Its tests run in synctest bubbles.
type fixture struct {
	*Env
	t       *testing.T
	machine *state.Machine

	mu          sync.Mutex
	changed     chan struct{}
	failCommits int // the number of commits that are yet to fail
	commits     int
	passes      map[bool]int // by success
	errors      int
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, machine: handlertest.New(t).Machine, changed: make(chan struct{}), passes: map[bool]int{}}
	log := slog.New(slog.DiscardHandler)
	f.Env = &Env{Core: f, Clock: clock.System{}, Log: log, Guard: panics.NewGuard(log), Commit: f.commit, Metrics: f}
	return f
}

func (f *fixture) Snapshot() *state.Snapshot { return f.machine.Snapshot() }
func (f *fixture) Now() job.Time             { return f.Snapshot().Now() }

func (f *fixture) Changed(snap *state.Snapshot) <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if snap != f.Snapshot() {
		closed := make(chan struct{})
		close(closed)
		return closed
	}
	return f.changed
}

func (f *fixture) commit(_ context.Context, cmds ...state.Command) ([]state.Result, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.commits++
	if f.failCommits > 0 {
		f.failCommits--
		return nil, errors.New("no quorum")
	}
	results := statetest.Apply(f.t, f.machine, cmds...)
	close(f.changed)
	f.changed = make(chan struct{})
	return results, nil
}

func (f *fixture) ObserveTaskPass(_ string, _ time.Duration, succeeded bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.passes[succeeded]++
}

func (f *fixture) CountTaskError(string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.errors++
}

// runFor runs a task for d, and then until it has stopped.
func (f *fixture) runFor(d time.Duration, loop func(context.Context)) {
	ctx, cancel := context.WithTimeout(f.t.Context(), d)
	defer cancel()
	f.Run(ctx, "test", loop)
}

const noComment, done = "", "done"

// comment returns a command that sets a node's comment.
func comment(node, text string) state.Command {
	return &state.UpdateNodes{Names: []string{node}, Comment: &text}
}

// runUntilDone runs work for a minute whenever a pass sees that n1 has no comment.
func (f *fixture) runUntilDone(work Work) {
	f.runFor(time.Minute, func(ctx context.Context) {
		workers := NewWorkers[string](f.Env, "work")
		workers.OnChange(ctx, func(snap, _ *state.Snapshot) {
			if snap.NodeByName("n1").Comment == noComment {
				workers.Start("n1", work)
			}
		})
	})
}

func TestPropose_ReportsOutcome(t *testing.T) {
	f := newFixture(t)
	f.failCommits = 1
	for _, c := range []struct {
		cmds []state.Command
		want Outcome
	}{
		{nil, Applied},
		{[]state.Command{comment("n1", done)}, Uncommitted},
		{[]state.Command{comment("n1", done)}, Applied},
		{[]state.Command{comment("missing", done), comment("n1", done)}, Rejected},
	} {
		if got := f.Propose(t.Context(), "test", c.cmds...); got != c.want {
			t.Errorf("%d commands: got outcome %d, want %d", len(c.cmds), got, c.want)
		}
	}
}

func TestEvery_MeasuresPassesAndSurvivesPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.failCommits = 1
		var first []bool
		f.runFor(5*time.Minute+time.Second, func(ctx context.Context) {
			f.Every(ctx, time.Minute, func(_, previous *state.Snapshot) {
				first = append(first, previous == nil)
				if len(first) == 3 {
					panic("bug")
				}
				f.Propose(ctx, "test", &state.Tick{})
			})
		})
		if len(first) != 5 || !first[0] || first[1] || !first[3] {
			t.Errorf("passes without a previous snapshot: %v, want the first and the one after the panic", first)
		}
		if f.passes[true] != 3 || f.passes[false] != 1 || f.errors != 2 {
			t.Errorf("recorded the passes %v and %d errors, want 3 successes, 1 failure and 2 errors", f.passes, f.errors)
		}
	})
}

func TestWorkers_RetryCommitWithoutRepeatingWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.failCommits = 3
		runs := 0
		f.runUntilDone(func(context.Context) state.Command {
			runs++
			return comment("n1", done)
		})
		if runs != 1 || f.commits != 4 {
			t.Errorf("%d runs and %d commits, want 1 and 4", runs, f.commits)
		}
	})
}

func TestWorkers_DelayWorkThatHadNoEffect(t *testing.T) {
	for name, work := range map[string]func() state.Command{
		"rejected":  func() state.Command { return comment("missing", done) },
		"no result": func() state.Command { return nil },
		"panic":     func() state.Command { panic("bug") },
	} {
		synctest.Test(t, func(t *testing.T) {
			runs := 0
			newFixture(t).runUntilDone(func(context.Context) state.Command {
				runs++
				return work()
			})
			if runs < 40 || runs > 121 {
				t.Errorf("%s: %d runs in a minute, want about 60", name, runs)
			}
		})
	}
}

func TestWorkers_CancelDiscardsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		var busy []bool
		f.runFor(3*time.Minute+time.Second, func(ctx context.Context) {
			workers := NewWorkers[string](f.Env, "work")
			workers.Every(ctx, time.Minute, func(_, previous *state.Snapshot) {
				if previous == nil {
					workers.Start("n1", func(ctx context.Context) state.Command {
						<-ctx.Done()
						return comment("n1", done)
					})
				} else {
					workers.Cancel("n1")
				}
				busy = append(busy, workers.IsBusy("n1"))
			})
		})
		if len(busy) != 3 || !busy[1] || busy[2] || f.commits != 0 {
			t.Errorf("busy in each pass: %v, with %d commits; want the key freed in the third pass and no commit", busy, f.commits)
		}
	})
}

func TestWorkers_EndWithTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var returned atomic.Bool
		newFixture(t).runUntilDone(func(ctx context.Context) state.Command {
			<-ctx.Done()
			time.Sleep(time.Second)
			returned.Store(true)
			return nil
		})
		if !returned.Load() {
			t.Error("the task returned before its worker")
		}
	})
}
