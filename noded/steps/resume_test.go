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

func TestWatchSrun_WaitsForTheControllersWord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const patience = time.Hour
		check := func(_ context.Context, request *api.StepCheckRequest) []api.LostNode {
			if request.Job != 7 || request.Step != 3 || !request.FromNode || !request.HasFinished {
				t.Errorf("request is %+v", request)
			}
			if request.Nodes[0].AgeMS < uint64(patience.Milliseconds()) {
				return nil
			}
			return []api.LostNode{{Reason: "the job has ended"}}
		}
		r := &Runner{cfg: Config{CheckStep: check, Log: slog.New(slog.DiscardHandler)}, host: idleHost{}}
		st := &step{runner: r, grant: &api.Grant{Job: 7, Step: 3}, events: newEventQueue(0), done: make(chan struct{})}
		st.ended.Store(true)
		st.send(&api.StepEvent{Done: true})
		st.events.detach(nil)
		start := time.Now()
		go st.watchSrun(t.Context())
		st.events.waitUntilAcked()
		if waited := time.Since(start); waited < patience || waited > patience+2*checkInterval {
			t.Errorf("step waited for %v, want %v", waited, patience)
		}
	})
}

// idleHost has no event loop.
type idleHost struct{ Host }

func (idleHost) Post(context.Context, func()) {}

func TestMayHaveRun(t *testing.T) {
	issued := time.Unix(1_800_000_000, 0)
	grant := &api.Grant{Expires: job.NewTime(issued.Add(api.GrantLifetime))}
	for _, tt := range []struct {
		name string
		ack  uint64
		age  time.Duration
		want bool
	}{
		{"srun has heard nothing", 0, api.GrantLifetime - time.Second, false},
		{"srun has had an event", 1, time.Second, true},
		{"the grant has expired", 0, api.GrantLifetime + time.Second, true},
	} {
		if got := mayHaveRun(grant, &api.StepResume{Ack: tt.ack}, issued.Add(tt.age)); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
