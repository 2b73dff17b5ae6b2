package e2e

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestSrun_Basics covers the I/O, signal handling and cancellation of steps, and sattach.
func TestSrun_Basics(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	for _, tc := range []struct {
		name string
		run  func(*session)
	}{
		{"labeled output from all tasks", testLabeledOutput},
		{"stdin reaches every task", testStdinBroadcast},
		{"killing srun releases the allocation", testSrunKilled},
		{"signals are forwarded to tasks", testSignalForwarding},
		{"job continues after its step is canceled", testStepCanceled},
		{"sattach detaches on SIGINT", testSattachDetach},
	} {
		if !t.Run(tc.name, func(t *testing.T) {
			sub := *s
			sub.t = t
			sub.dir = t.TempDir()
			tc.run(&sub)
		}) {
			return
		}
	}
}

// testLabeledOutput runs 16 tasks that write 50 lines each and checks that every line arrives.
//
// Verifies: srun option label
func testLabeledOutput(s *session) {
	out := s.MustRun(s.dir, "srun", "-N4", "-n16", "-l", "sh", "-c", "for i in $(seq 50); do echo line $i of $SLURM_PROCID; done")
	seen := map[string]bool{}
	for _, line := range strings.Split(strings.Trim(out, "\n"), "\n") {
		seen[line] = true
	}
	for task := range 16 {
		for i := range 50 {
			if want := fmt.Sprintf("%2d: line %d of %d", task, i+1, task); !seen[want] {
				s.t.Fatalf("%q is missing", want)
			}
		}
	}
	if len(seen) != 16*50 {
		s.t.Errorf("got %d distinct lines, want %d", len(seen), 16*50)
	}
}

// testStdinBroadcast sends every task more input than all pipes and flow-control windows can
// buffer.
func testStdinBroadcast(s *session) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	o := s.Run(ctx, s.dir, strings.Repeat("x", 5_000_000), "srun", "-N2", "-n4", "wc", "-c")
	if o.Code != 0 || o.Stdout != strings.Repeat("5000000\n", 4) {
		s.t.Errorf("code %d, output %q, want 4 tasks that read 5000000 bytes\n%s", o.Code, o.Stdout, o.Stderr)
	}
}

func testSrunKilled(s *session) {
	up := filepath.Join(s.dir, "up")
	cmd := exec.Command(filepath.Join(s.Bin, "srun"), "-J", "doomed", "sh", "-c", "echo $$ >"+up+".new; mv "+up+".new "+up+"; exec sleep 1000")
	cmd.Env = s.Env()
	cmd.Dir = s.dir
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.await("the task runs", func() bool { return s.exists("up") })
	cmd.Process.Kill()
	cmd.Wait()
	s.await("the allocation is released", func() bool { return s.MustRun(s.dir, "squeue", "-h", "-n", "doomed") == "" })
	task, err := strconv.Atoi(strings.TrimSpace(s.read("up")))
	if err != nil {
		s.t.Fatal(err)
	}
	s.await("the task has exited", func() bool { return syscall.Kill(task, 0) == syscall.ESRCH })
	got := strings.Fields(s.MustRun(s.dir, "sacct", "-n", "-P", "--name", "doomed", "-o", "State"))
	if len(got) != 2 || got[1] != "CANCELLED" {
		s.t.Errorf("sacct shows %q, want the job and its canceled step", got)
	}
}

// testSignalForwarding sends srun two signals, the second of which makes the tasks exit.
func testSignalForwarding(s *session) {
	cmd := exec.Command(filepath.Join(s.Bin, "srun"), "-n2", "sh", "-c", `trap 'touch had.$SLURM_PROCID' USR1; trap 'exit 7' USR2
		touch up.$SLURM_PROCID; while :; do sleep 0.02; done`)
	cmd.Env = s.Env()
	cmd.Dir = s.dir
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.await("the tasks run", func() bool { return s.exists("up.0") && s.exists("up.1") })
	cmd.Process.Signal(syscall.SIGUSR1)
	s.await("both tasks receive SIGUSR1", func() bool { return s.exists("had.0") && s.exists("had.1") })
	cmd.Process.Signal(syscall.SIGUSR2)
	cmd.Wait()
	if cmd.ProcessState.ExitCode() != 7 {
		s.t.Errorf("srun ended with %v, want the tasks' exit code 7", cmd.ProcessState)
	}
}

// testSattachDetach attaches to one task, interrupts sattach as Ctrl-C would, and checks that the
// step continues.
//
// Verifies: sattach option label output-filter
func testSattachDetach(s *session) {
	id := s.submit("-n2", "--wrap", `srun sh -c 'touch up; while ! [ -e go.gate ]; do echo here; sleep 0.05; done'`)
	s.await("the task runs", func() bool { return s.exists("up") })
	cmd := exec.Command(filepath.Join(s.Bin, "sattach"), "-l", "--output-filter=1", id+".0")
	cmd.Env = s.Env()
	cmd.Dir = s.dir
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	shown := make([]byte, len("1: here\n1: here\n"))
	if _, err := io.ReadFull(out, shown); err != nil || string(shown) != "1: here\n1: here\n" {
		s.t.Errorf("sattach shows %q, %v", shown, err)
	}
	cmd.Process.Signal(syscall.SIGINT)
	stuck := time.AfterFunc(10*time.Second, func() {
		s.t.Error("sattach did not exit on SIGINT")
		cmd.Process.Kill()
	})
	cmd.Wait()
	stuck.Stop()
	s.openGate("go")
	s.awaitRecord(id, "COMPLETED|0:0")
}

func testStepCanceled(s *session) {
	up := filepath.Join(s.dir, "up")
	id := s.submit("-o", filepath.Join(s.dir, "out"), s.script("job.sh", "#!/bin/sh\nsrun sh -c 'touch "+up+"; exec sleep 1000'\necho rc $?\n"))
	s.await("the step runs", func() bool { return s.exists("up") })
	s.MustRun(s.dir, "scancel", id+".0")
	s.awaitRecord(id, "COMPLETED|0:0")
	if got := s.read("out"); !strings.Contains(got, "rc 137") {
		s.t.Errorf("got output %q, want srun's exit code 137", got)
	}
	uid := strconv.Itoa(os.Getuid())
	if got := strings.TrimSpace(s.MustRun(s.dir, "sacct", "-n", "-P", "-j", id+".0", "-o", "State,ExitCode")); got != "CANCELLED by "+uid+"|0:9" {
		s.t.Errorf("step is recorded as %q, want CANCELLED by %s with signal 9", got, uid)
	}
}
