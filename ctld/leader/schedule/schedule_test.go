package schedule

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/sched"
	"muster/state"
	"muster/test/framework/handlertest"
)

// slowPlanner takes fullTime for a full cycle, and a tenth of that for a quick one.
type slowPlanner struct {
	planner
	fullTime time.Duration
}

func (p slowPlanner) plan(_ *state.Snapshot, _ job.Time, quick bool) *sched.Plan {
	if quick {
		time.Sleep(p.fullTime / 10)
	} else {
		time.Sleep(p.fullTime)
	}
	return &sched.Plan{Quick: quick}
}

// busyCore announces a change whenever it is asked.
type busyCore struct{ *handlertest.Core }

func (busyCore) Changed(*state.Snapshot) <-chan struct{} {
	changed := make(chan struct{})
	close(changed)
	return changed
}

// runBusy runs a scheduler for 20 s of a synctest bubble, in which the state keeps changing. Its full cycles take
// fullTime, and cycles have a CPU for cpuPercent of their time.
func runBusy(t *testing.T, fullTime time.Duration, cpuPercent int, onCycle func(time.Time, time.Duration, *sched.Plan)) {
	log := slog.New(slog.DiscardHandler)
	s := &Scheduler{
		Core: busyCore{handlertest.New(t, nil)}, Clock: clock.System{}, Log: log, Guard: panics.NewGuard(log),
		Publish:    func(*sched.Plan) {},
		OnCPUTime:  func(time.Duration) {},
		OnCycle:    onCycle,
		newPlanner: func(exclude func(*job.Job) bool) planner { return slowPlanner{newPlanner(exclude), fullTime} },
		cpuTime: func(f func()) time.Duration {
			start := time.Now()
			f()
			return time.Since(start) * time.Duration(cpuPercent) / 100
		},
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	s.Run(ctx)
}

// A node that is freed during a long full cycle does not wait for another one.
func TestScheduler_QuickCycleFollowsFullCycleAtOnce(t *testing.T) {
	for _, fullTime := range []time.Duration{50 * time.Millisecond, 400 * time.Millisecond, 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var fullEnd time.Time // of the previous cycle, if that was a full one
			fullCycles := 0
			runBusy(t, fullTime, 100, func(end time.Time, took time.Duration, plan *sched.Plan) {
				if gap := end.Add(-took).Sub(fullEnd); !fullEnd.IsZero() && (!plan.Quick || gap > debounceDelay) {
					t.Errorf("a full cycle of %s was followed after %s by a cycle with Quick = %t", fullTime, gap, plan.Quick)
				}
				fullEnd = time.Time{}
				if !plan.Quick {
					fullEnd = end
					fullCycles++
				}
			})
			if fullCycles < 4 {
				t.Errorf("only %d full cycles of %s ran", fullCycles, fullTime)
			}
		})
	}
}

// Cycles that were slow because they waited for a CPU have left it to others already.
func TestScheduler_PausesForCPUTimeOnly(t *testing.T) {
	fullCycles := map[int]int{}
	for _, cpuPercent := range []int{100, 10} {
		synctest.Test(t, func(t *testing.T) {
			runBusy(t, 50*time.Millisecond, cpuPercent, func(_ time.Time, _ time.Duration, plan *sched.Plan) {
				if !plan.Quick {
					fullCycles[cpuPercent]++
				}
			})
		})
	}
	if fullCycles[10] < 2*fullCycles[100] {
		t.Errorf("got %d full cycles with a whole CPU and %d with a tenth, want twice as many", fullCycles[100], fullCycles[10])
	}
}
