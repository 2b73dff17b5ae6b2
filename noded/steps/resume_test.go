package steps

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/job"
	"muster/noded/shepherd"
)

func TestSweepDirs_RemovesOnlyStepsOfEndedAttempts(t *testing.T) {
	r := &Runner{cfg: Config{SpoolDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}}
	kept := map[string]bool{
		r.stepDir(shepherd.Key{Job: 7, Attempt: 1, Step: 3}):  true,
		r.stepDir(shepherd.Key{Job: 7, Attempt: 0, Step: 1}):  false,
		r.stepDir(shepherd.Key{Job: 70, Attempt: 1, Step: 1}): false,
		r.tmuxDir(shepherd.Key{Job: 7, Attempt: 1}):           true,
		r.tmuxDir(shepherd.Key{Job: 7}):                       false,
		filepath.Join(r.cfg.SpoolDir, "job00008"):             true,
	}
	for dir := range kept {
		if err := os.Mkdir(dir, 0o711); err != nil {
			t.Fatal(err)
		}
	}
	r.SweepDirs(map[shepherd.Key]bool{{Job: 7, Attempt: 1}: true})
	for dir, want := range kept {
		if _, err := os.Stat(dir); (err == nil) != want {
			t.Errorf("%s: error %v, want it kept: %t", dir, err, want)
		}
	}
}

// workerHost runs workers at once.
type workerHost struct{ Host }

func (workerHost) RunWorker(_ context.Context, f func()) { f() }

func TestForget_StopsWaitingForDeadSrun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Runner{steps: newStepTable(), host: workerHost{}}
		st := &step{runner: r, grant: &api.Grant{Job: 7}, events: newEventQueue(0), done: make(chan struct{})}
		r.steps.add(st)
		st.send(&api.StepEvent{Done: true})
		start := time.Now()
		r.Forget(t.Context(), shepherd.Key{Job: 7})
		st.events.waitUntilAcked()
		if waited := time.Since(start); waited != collectTimeout {
			t.Errorf("step waited for %v, want %v", waited, collectTimeout)
		}
	})
}

func TestMayHaveRun(t *testing.T) {
	issued := time.Unix(1_800_000_000, 0)
	grant := &api.Grant{Expires: job.NewTime(issued.Add(api.GrantLifetime))}
	for _, tt := range []struct {
		name string
		ack  uint64
		age  time.Duration
		want bool
	}{
		{"srun has heard nothing", 0, resumeTimeout - time.Second, false},
		{"srun has had an event", 1, time.Second, true},
		{"the node may have given up on srun", 0, resumeTimeout, true},
		{"the grant has expired", 0, api.GrantLifetime + time.Second, true},
	} {
		if got := mayHaveRun(grant, &api.StepResume{Ack: tt.ack}, issued.Add(tt.age)); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
