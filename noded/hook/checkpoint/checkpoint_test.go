package checkpoint

import (
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/job"
	"muster/noded/attempt/spool"
	"muster/noded/hook"
	"muster/noded/host/procs"
	"muster/test/framework/hooktest"
)

const prefix = "slurmstepd: job 7 should save a checkpoint: "

// signaled returns the calls that deliver a signal to a script that is the program itself, after the given ones.
func signaled(before ...string) []string {
	return append(before, "slurmstepd: sent SIGUSR1 to python (PID 1) on n1\n", "report", "SIGCONT [1]", "SIGUSR1 [1]")
}

// start returns an attempt with --checkpoint-signal=USR1@60 and a time limit of 100 seconds.
func start(t *testing.T) (*Provider, *hooktest.Runner) {
	p := &Provider{Node: "n1", Spool: &spool.Dir{Path: t.TempDir()}}
	r := hooktest.Attach(t, p, &pb.Launch{
		Attempt: &pb.Attempt{Job: 7}, Uid: uint32(os.Getuid()), Gid: uint32(os.Getgid()),
		CheckpointSignal: &pb.WarningSignal{Number: uint32(unix.SIGUSR1), BeforeS: 60},
	})
	r.Script = 1
	r.Tree, _ = parseTree("python handler")
	r.State.Deadlines.EndMS = hooktest.StartMS + 100_000
	r.Hooks.Observe(hook.LimitSet)
	return p, r
}

func TestTimeLimit_WarnsOnceAcrossRestart(t *testing.T) {
	p, r := start(t)
	r.Advance(39 * time.Second)
	r.Want()
	r.Advance(time.Second)
	r.Want(signaled(prefix + "time_limit in 1m0s\n")...)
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
			r.Want(signaled(prefix + "time_limit in 25s\n")...)
		}
	}
}

func TestTimeLimit_NoWarningOnceItHasPassed(t *testing.T) {
	_, r := start(t)
	r.State.Fenced = true
	r.Advance(101 * time.Second)
	r.State.Fenced = false
	r.Advance(time.Second)
	r.Want()
}

func TestTimeLimit_WarningNamesTheLimitThatARestartPostponed(t *testing.T) {
	p, r := start(t)
	r.Restart(p, r.Hooks.Launch)
	r.State.Deadlines.EndMS = hooktest.StartMS - 30_000
	r.State.EarliestWarningMS = hooktest.StartMS + 5000
	r.State.EarliestLimitMS = hooktest.StartMS + 10_000
	r.Hooks.Observe(hook.LimitSet)
	r.Advance(5 * time.Second)
	r.Want(signaled(prefix + "time_limit in 5s\n")...)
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
	r.Want(signaled(prefix + "drain of node n2\n")...)
	p.Reconcile(drain)
	r.Advance(time.Second)
	r.Want()
}

func TestPreemption_WaitsForHandlerAndSupersedesLimit(t *testing.T) {
	_, r := start(t)
	r.State.Deadlines.GraceEndMS = hooktest.StartMS + 90_000
	r.Hooks.WarnOfPreemption(&pb.Termination{})
	r.Hooks.Observe(hook.LimitSet)
	r.Advance(4 * time.Second)
	r.Want(prefix + "preemption in 1m30s\n")
	r.Advance(80 * time.Second)
	r.Want(signaled()...)
}

const (
	limitWarning = prefix + "time_limit in 1m0s\n"
)

func wantHeard(t *testing.T, r *hooktest.Runner, want bool) {
	t.Helper()
	var end pb.Report
	if r.Hooks.DescribeEnd(&end); end.SignalUnheard == want {
		t.Errorf("SignalUnheard = %t", end.SignalUnheard)
	}
}

func TestSignal_ComplainsOnceAndWaitsForHandler(t *testing.T) {
	_, r := start(t)
	r.Tree, _ = parseTree("bash wait; .python")
	r.Advance(60 * time.Second)
	r.Want(limitWarning, "slurmstepd: warning: no process on n1 has a handler for SIGUSR1, so the job has not been told to save. "+job.UnhandledRemedy+"\n", "report")
	wantHeard(t, r, false)
	r.Tree, _ = parseTree("bash wait; .python handler")
	r.Advance(3 * time.Second)
	r.Want("slurmstepd: sent SIGUSR1 to python (PID 2) on n1\n", "report", "SIGCONT [2]", "SIGUSR1 [2]")
	wantHeard(t, r, true)
	r.Advance(30 * time.Second)
	r.Want()
}

func TestSignal_NoneDrawsNoComplaint(t *testing.T) {
	_, r := start(t)
	r.Hooks.Launch.CheckpointSignal.Number = 0
	r.Tree, _ = parseTree("bash wait; .python")
	r.Advance(90 * time.Second)
	r.Want(limitWarning)
}

func TestSignal_BatchShellOnly(t *testing.T) {
	for tree, want := range map[string][]string{
		"bash exit-trap; .python handler": {limitWarning, "slurmstepd: sent SIGUSR1 to bash (PID 1) on n1\n", "report", "SIGCONT [1]", "SIGUSR1 [1]"},
		"bash; .python handler": {limitWarning, "slurmstepd: warning: the batch script has no trap for SIGUSR1, so the job has not been told to save. " +
			"Add one, or remove B: from --checkpoint-signal.\n", "report"},
	} {
		_, r := start(t)
		r.Hooks.Launch.CheckpointSignal.Shell = true
		r.Tree, _ = parseTree(tree)
		r.Advance(90 * time.Second)
		r.Want(want...)
	}
}

func TestSignal_TrapWaitsForProgramAcrossRestart(t *testing.T) {
	for name, end := range map[string]func(*hooktest.Runner){
		"program exits":   func(r *hooktest.Runner) { r.Tree = r.Tree[:1] },
		"pipe is full":    func(r *hooktest.Runner) { r.Tree[1].Wait = procs.WaitReader },
		"program runs on": func(r *hooktest.Runner) { r.Advance(10 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			p, r := start(t)
			r.Tree, _ = parseTree("bash trap wait; .python handler")
			r.Advance(40 * time.Second)
			r.Want(limitWarning, "slurmstepd: sent SIGUSR1 to python (PID 2) and bash (PID 1) on n1\n"+
				"slurmstepd: a shell's trap runs once its program has exited, or after 40s\n",
				"report", "SIGCONT [2 1]", "SIGSTOP [1]", "SIGUSR1 [2]")
			r.Advance(holdInterval)
			r.Want("SIGSTOP [1]") // something has resumed it
			r.Tree[0].IsStopped = true
			r.Restart(p, r.Hooks.Launch)
			r.Hooks.Observe(hook.LimitSet)
			r.Advance(30 * time.Second)
			r.Want()
			end(r)
			r.Advance(holdInterval)
			r.Want("SIGUSR1 [1]", "SIGCONT [1]")
		})
	}
}
