package checkpoint

import (
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/attempt/spool"
	"muster/noded/hook"
	"muster/test/framework/hooktest"
)

const prefix = "slurmstepd: job 7 should save a checkpoint: "

// start returns an attempt with --checkpoint-signal=USR1@60 and a time limit of 100 seconds.
func start(t *testing.T) (*Provider, *hooktest.Runner) {
	p := &Provider{Spool: &spool.Dir{Path: t.TempDir()}}
	r := hooktest.Attach(t, p, &pb.Launch{
		Attempt: &pb.Attempt{Job: 7}, Uid: uint32(os.Getuid()), Gid: uint32(os.Getgid()),
		CheckpointSignal: &pb.WarningSignal{Number: uint32(unix.SIGUSR1), BeforeS: 60},
	})
	r.State.Deadlines.EndMS = hooktest.StartMS + 100_000
	r.Hooks.Observe(hook.LimitSet)
	return p, r
}

func TestTimeLimit_WarnsOnceAcrossRestart(t *testing.T) {
	p, r := start(t)
	r.Advance(39 * time.Second)
	r.Want()
	r.Advance(time.Second)
	r.Want(prefix+"time_limit in 1m0s\n", unix.SIGUSR1.String())
	r.Restart(p, r.Hooks.Launch)
	r.Hooks.Observe(hook.LimitSet)
	r.Advance(10 * time.Second)
	r.Want()
	var end pb.Report
	if r.Hooks.DescribeEnd(&end); !end.WarnedOfTimeLimit {
		t.Error("the report does not mention the warning")
	}
	_, file, _ := strings.Cut(r.Hooks.ProcessEnv[0], "=")
	if text, err := os.ReadFile(file); !strings.Contains(string(text), `"reason":"time_limit"`) {
		t.Errorf("the file contains %q (%v)", text, err)
	}
	err := r.Hooks.Teardown(t.Context())
	if _, statErr := os.Stat(file); err != nil || statErr == nil {
		t.Errorf("the file remains after the teardown (%v)", err)
	}
}

func TestTimeLimit_WarningWaitsForLeaderAfterRestart(t *testing.T) {
	for _, isRaised := range []bool{false, true} {
		p, r := start(t)
		r.Restart(p, r.Hooks.Launch)
		r.State.Deadlines.EndMS = hooktest.StartMS + 30_000
		r.State.EarliestWarningMS = hooktest.StartMS + 5000
		r.Hooks.Observe(hook.LimitSet)
		r.Advance(4 * time.Second)
		r.Want()
		if isRaised {
			r.State.Deadlines.EndMS += 3600_000
			r.State.EarliestWarningMS = 0
			r.Hooks.Observe(hook.LimitSet)
		}
		r.Advance(time.Second)
		if isRaised {
			r.Want()
		} else {
			r.Want(prefix+"time_limit in 25s\n", unix.SIGUSR1.String())
		}
	}
}

func TestDrain_WaitsWhileFrozen(t *testing.T) {
	p, r := start(t)
	r.State.Fenced = true
	drain := &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: r.Hooks.Launch.Attempt, Drain: &pb.Warning{Count: 1, Node: "n2"}}}}
	p.Reconcile(drain)
	r.Advance(10 * time.Second)
	r.Want()
	r.State.Fenced = false
	r.Advance(time.Second)
	r.Want(prefix+"drain of node n2\n", unix.SIGUSR1.String())
	p.Reconcile(drain)
	r.Advance(time.Second)
	r.Want()
}

func TestPreemption_WaitsForHandlerAndSupersedesLimit(t *testing.T) {
	_, r := start(t)
	r.State.Deadlines.GraceEndMS = hooktest.StartMS + 90_000
	r.Hooks.WarnOfPreemption(false)
	r.Hooks.Observe(hook.LimitSet)
	r.Advance(4 * time.Second)
	r.Want(prefix + "preemption in 1m30s\n")
	r.Advance(80 * time.Second)
	r.Want(unix.SIGUSR1.String())
}
