package hang

import (
	"errors"
	"log/slog"
	"os/exec"
	"path/filepath"
	"testing"

	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/container"
	"muster/noded/hook"
	"muster/noded/shepherd"
	"muster/test/framework/hooktest"
	"muster/test/framework/poll"
)

type fakeShepherd struct{ relays, releases int }

func (s *fakeShepherd) OpenRelay(*shepherd.Relay) { s.relays++ }
func (s *fakeShepherd) Release(...shepherd.Key)   { s.releases++ }

func TestWatch_FollowsAttempt(t *testing.T) {
	s := new(fakeShepherd)
	p := &Provider{Context: t.Context(), Socket: filepath.Join(t.TempDir(), "s"), Shepherd: s, Log: slog.New(slog.DiscardHandler)}
	req := &job.Request{Batch: job.Batch{WorkDir: "/project", Stdout: "/dev/null"}}
	l := &pb.Launch{
		Attempt: &pb.Attempt{Job: 7}, Info: &pb.JobInfo{Request: wire.Encode(nil, req)},
		Progress: &pb.ProgressWatch{TimeoutS: 60, HasSocket: true, Sign: uint32(job.ProgressNotify)},
	}
	r := hooktest.Attach(t, p, l)
	if got := l.Progress.ReportFile; got != "/project/slurm-7.hang-0.txt" {
		t.Errorf("the report goes to %s", got)
	}
	idleMS := func() int64 { return p.Status(&pb.ProgressQuery{Attempt: l.Attempt}).IdleMs }
	poll.Until(t, "idle time", func() bool { return idleMS() > 0 })
	r.State.Deadlines.Suspended = true
	if got := idleMS(); got != 0 {
		t.Errorf("a suspended attempt is idle for %d ms", got)
	}
	r.Hooks.Observe(hook.ShepherdReconnected)
	r.Hooks.Observe(hook.Removed)
	if s.relays != 2 || s.releases != 1 || len(p.watchers) != 0 {
		t.Errorf("%d relays, %d releases and %d watchers, want 2, 1 and 0", s.relays, s.releases, len(p.watchers))
	}
}

func TestWatch_PullPausesTheClockForALimitedTime(t *testing.T) {
	pull := exec.Command("sh", "-c", "printf "+container.PullingName+" >/proc/self/comm; read line")
	input, err := pull.StdinPipe()
	if err := errors.Join(err, pull.Start()); err != nil {
		t.Fatal(err)
	}
	defer pull.Wait()
	defer input.Close()
	p := &Provider{Context: t.Context(), Shepherd: new(fakeShepherd), Log: slog.New(slog.DiscardHandler)}
	l := &pb.Launch{Attempt: &pb.Attempt{Job: 7}, Info: &pb.JobInfo{}, Progress: &pb.ProgressWatch{TimeoutS: 60, Sign: uint32(job.ProgressNotify)}}
	r := hooktest.Attach(t, p, l)
	isIdle := func() bool { return p.Status(&pb.ProgressQuery{Attempt: l.Attempt}).IdleMs > 0 }
	poll.Until(t, "idle time", isIdle)
	r.PIDs = []int{pull.Process.Pid}
	poll.Until(t, "the pause", func() bool {
		r.Advance(maxLookInterval)
		return !isIdle()
	})
	r.Advance(maxPullPause)
	poll.Until(t, "idle time during an endless pull", isIdle)
}
