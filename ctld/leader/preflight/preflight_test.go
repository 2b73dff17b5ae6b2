package preflight

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/state"
	"muster/test/framework/statetest"
)

// answer is how a node responds to a check. The zero value passes at once.
type answer struct {
	delay   time.Duration
	failure string
}

// fixture is a cluster of three nodes. Its tests run in synctest bubbles.
type fixture struct {
	*statetest.Cluster
	t       *testing.T
	answers map[string]answer

	mu      sync.Mutex
	checked []string
}

func newFixture(t *testing.T, answers map[string]answer, edit func(*settings.Cluster)) *fixture {
	return &fixture{t: t, answers: answers, Cluster: statetest.NewCluster(t, 3, func(config *settings.Cluster) {
		config.Health.Node.Preflight.Enabled = true
		if edit != nil {
			edit(config)
		}
	})}
}

func (f *fixture) check(ctx context.Context, _ *state.Snapshot, j *job.Job, index int) (string, error) {
	node := j.Alloc.Nodes[index].Name
	f.mu.Lock()
	f.checked = append(f.checked, node)
	f.mu.Unlock()
	select {
	case <-time.After(f.answers[node].delay):
		return f.answers[node].failure, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// lead starts a term of leadership, which lasts until the result is called or the test ends.
func (f *fixture) lead() (resign func()) {
	log := slog.New(slog.DiscardHandler)
	runner := &Runner{Env: &task.Env{Core: f, Clock: clock.System{}, Log: log, Guard: panics.NewGuard(log), Commit: f.Commit}, Check: f.check}
	ctx, cancel := context.WithCancel(f.t.Context())
	go runner.Run(ctx)
	return cancel
}

// wantChecked lets the runner settle and compares the nodes that were checked since the last call.
func (f *fixture) wantChecked(want ...string) {
	f.t.Helper()
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.Sort(f.checked); !slices.Equal(f.checked, want) {
		f.t.Errorf("checked %v, want %v", f.checked, want)
	}
	f.checked = nil
}

// await returns how long a job keeps waiting for its checks.
func (f *fixture) await(id job.ID) time.Duration {
	f.t.Helper()
	start := time.Now()
	for snap := f.Snapshot(); snap.Job(id).AwaitsPreflight(); snap = f.Snapshot() {
		select {
		case <-f.Changed(snap):
		case <-time.After(time.Hour):
			f.t.Fatalf("job %d still waits for its checks", id)
		}
	}
	return time.Since(start)
}

func TestRun_Outcome(t *testing.T) {
	const second = time.Second
	for _, tt := range []struct {
		name       string
		program    string // has a timeout of 10 seconds
		answers    map[string]answer
		takes      time.Duration
		failedNode string
	}{
		{"checks run at once", "", map[string]answer{"n1": {2 * second, ""}, "n2": {2 * second, ""}}, 2 * second, ""},
		{"first failure after all answers", "", map[string]answer{"n1": {second, "late"}, "n2": {0, "no GPU"}, "n3": {2 * second, ""}}, 2 * second, "n2"},
		{"silent node passes", "", map[string]answer{"n1": {time.Hour, "late"}}, responseTimeout, ""},
		{"silent node hides no failure", "", map[string]answer{"n1": {time.Hour, ""}, "n3": {0, "no GPU"}}, responseTimeout, "n3"},
		{"program gets its timeout", "/check", map[string]answer{"n1": {12 * second, "no GPU"}, "n2": {time.Hour, ""}}, responseTimeout + 10*second, "n1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, tt.answers, func(config *settings.Cluster) {
					config.Health.Node.Preflight.Program = tt.program
					config.Health.Node.Preflight.Timeout = 10
				})
				f.lead()
				id := f.Run(job.Request{}, 1, 1, 2, 3)
				if took := f.await(id); took != tt.takes {
					t.Errorf("the checks took %v, want %v", took, tt.takes)
				}
				f.wantChecked("n1", "n2", "n3")
				j := f.Snapshot().Job(id)
				if tt.failedNode == "" && (j.State != job.Running || j.Flags&job.Configuring != 0) {
					t.Errorf("the job is %s, want RUNNING", job.StateName(j.State, j.Flags, false))
				}
				var rejection string
				for _, ended := range f.Snapshot().OutboxJobs(0) {
					rejection = ended.Attempt.Result.SystemComment
				}
				if tt.failedNode != "" && (j.State != job.Pending || !strings.Contains(rejection, tt.failedNode+" rejected the job: no GPU")) {
					t.Errorf("the job is %v after %q, want it requeued because of %s", j.State, rejection, tt.failedNode)
				}
			})
		})
	}
}

func TestRun_SkipsChecksThatAreNotTheLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, nil, nil)
		f.MustApply(&state.NodeRegister{Name: "n3", BootID: "b", Journal: "j", RunsPreflight: false})
		f.lead()
		f.Run(job.Request{}, 1, 1) // checked as part of its launch
		f.wantChecked()
		f.Run(job.Request{Interactive: true}, 1, 2, 3)
		f.wantChecked("n2")
	})
}

func TestRun_HeterogeneousJobIsCheckedOnceAfterAllPrologs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, nil, func(config *settings.Cluster) { config.Programs.PrologSlurmctld = []string{"/prolog"} })
		f.lead()
		ids := f.RunHet(1, 2)
		for _, id := range ids {
			f.wantChecked()
			f.MustApply(&state.ProgramExit{Job: id})
		}
		f.await(ids[1])
		f.wantChecked("n1", "n2")
	})
}

// A check that is cut short looks like that of a silent node, which would pass.
func TestRun_NextLeaderRepeatsInterruptedChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, map[string]answer{"n2": {time.Second, "no GPU"}}, nil)
		id := f.Run(job.Request{}, 1, 1, 2)
		resign := f.lead()
		f.wantChecked("n1", "n2")
		resign()
		f.wantChecked()
		f.lead()
		f.await(id)
		f.wantChecked("n1", "n2")
		if f.Snapshot().Job(id).State == job.Running {
			t.Error("the job runs on a faulty node")
		}
	})
}

func TestRun_SlowJobDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, map[string]answer{"n1": {2 * time.Second, "no GPU"}}, nil)
		f.lead()
		slow := f.Run(job.Request{Interactive: true}, 1, 1)
		f.wantChecked("n1")
		if took := f.await(f.Run(job.Request{}, 1, 2, 3)); took != 0 {
			t.Errorf("the second job waited for %v", took)
		}
		f.wantChecked("n2", "n3")

		f.Cancel(slow)
		time.Sleep(time.Minute)
		f.wantChecked()
		if j := f.Snapshot().Job(slow); j.State != job.Cancelled {
			t.Errorf("a late failure made a canceled job %v", j.State)
		}
	})
}
