package straggler

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/state"
	"muster/test/framework/statetest"
)

const normalMHz, slowMHz = 2000, 1000

// fixture is a job on n1 to n3, in a cluster with the spare node n4, under a detector that needs 3
// windows of a minute. Its tests run in synctest bubbles.
type fixture struct {
	*statetest.Cluster
	t     *testing.T
	job   job.ID
	start time.Time

	mu      sync.Mutex
	clocks  map[string]uint32   // GPU clocks other than normalMHz
	silent  map[string]job.Time // time of the last heartbeat of nodes that have stopped sending them
	attempt uint32              // as the nodes report it
	reports []string
	latest  *state.ReportStragglers
}

func newFixture(t *testing.T, options job.RecoveryOptions) *fixture {
	f := &fixture{t: t, start: time.Now(), clocks: map[string]uint32{}, silent: map[string]job.Time{}}
	f.Cluster = statetest.NewCluster(t, 4, func(config *settings.Cluster) {
		config.Recovery = settings.Recovery{StragglerWindow: 60, StragglerPercent: 15, MaxRestarts: 3, MaxRestartsLimit: 3}
	})
	f.job = f.Run(job.Request{Recovery: options}, 8, 1, 2, 3)
	return f
}

// lead runs a detector until the test ends.
func (f *fixture) lead() {
	log := slog.New(slog.DiscardHandler)
	d := &Detector{Env: &task.Env{Core: f, Clock: clock.System{}, Log: log, Guard: panics.NewGuard(log), Commit: f.commit}, Live: f.live}
	go d.Run(f.t.Context())
}

func (f *fixture) live(node string) (api.NodeLive, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	load := api.JobLoad{Job: f.job, Attempt: f.attempt, Pace: api.Pace{GPUModel: "H100", ClockMHz: normalMHz}}
	if mhz, ok := f.clocks[node]; ok {
		load.Pace.ClockMHz = mhz
	}
	live := api.NodeLive{Usage: &api.NodeLoad{Jobs: []api.JobLoad{load}}, UsageAt: f.Now()}
	if at, ok := f.silent[node]; ok {
		live.UsageAt = at
	}
	return live, true
}

func (f *fixture) commit(ctx context.Context, commands ...state.Command) ([]state.Result, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.latest = commands[0].(*state.ReportStragglers)
	for _, s := range f.latest.Slow {
		f.reports = append(f.reports, fmt.Sprintf("%v slow n%d", time.Since(f.start), s.Node))
	}
	for _, id := range f.latest.CaughtUp {
		f.reports = append(f.reports, fmt.Sprintf("%v caught up n%d", time.Since(f.start), id))
	}
	return f.Commit(ctx, commands...)
}

// pass lets some minutes pass in which the GPUs of n2 run at the given clock.
func (f *fixture) pass(minutes int, mhz uint32) {
	f.mu.Lock()
	f.clocks["n2"] = mhz
	f.mu.Unlock()
	time.Sleep(time.Duration(minutes) * time.Minute)
	synctest.Wait()
}

func (f *fixture) wantReports(want ...string) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Equal(f.reports, want) {
		f.t.Errorf("got the reports %q, want %q", f.reports, want)
	}
}

func TestDetector_ReportsEachChangeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, job.RecoveryOptions{})
		f.lead()
		f.pass(2, normalMHz)
		f.pass(10, slowMHz)
		f.wantReports("5m0s slow n2")
		if t.Failed() {
			return
		}
		want := state.Straggler{Node: 2, Evidence: "GPU clock 1000 MHz against a median of 2000 MHz"}
		if got := f.latest.Slow[0]; got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		f.pass(10, normalMHz)
		f.wantReports("5m0s slow n2", "15m0s caught up n2")
	})
}

func TestDetector_LeavesJobAlone(t *testing.T) {
	for _, tt := range []struct {
		name    string
		action  job.StragglerAction
		mhz     uint32
		prepare func(*fixture)
	}{
		{"10% slower", job.StragglerReport, 1820, func(*fixture) {}},
		{"--on-straggler=ignore", job.StragglerIgnore, slowMHz, func(*fixture) {}},
		{"stale heartbeat", job.StragglerReport, slowMHz, func(f *fixture) { f.silent["n2"] = f.Now() }},
		{"other attempt", job.StragglerReport, slowMHz, func(f *fixture) { f.attempt = 1 }},
		{"terminating", job.StragglerReport, slowMHz, func(f *fixture) { f.Cancel(f.job) }},
		{"detection disabled", job.StragglerReport, slowMHz, func(f *fixture) {
			config := *f.Snapshot().Cluster()
			config.Recovery.StragglerWindow = 0
			f.MustApply(&state.Configure{Cluster: config})
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, job.RecoveryOptions{OnStraggler: tt.action})
				tt.prepare(f)
				f.lead()
				f.pass(10, tt.mhz)
				f.wantReports()
			})
		})
	}
}

func TestDetector_WindowsMustBeConsecutive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, job.RecoveryOptions{})
		f.lead()
		for range 3 {
			f.pass(2, slowMHz)
			f.pass(1, normalMHz)
		}
		f.wantReports()
	})
}

func TestDetector_NewLeaderKnowsReportedStragglers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, job.RecoveryOptions{})
		f.MustApply(&state.ReportStragglers{Run: state.RunOf(f.Snapshot().Job(f.job)), Slow: []state.Straggler{{Node: 2}, {Node: 3}}})
		f.lead()
		f.pass(10, slowMHz)
		f.wantReports("3m0s caught up n3")
	})
}
