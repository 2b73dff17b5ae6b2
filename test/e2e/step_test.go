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

// TestSteps: srun and salloc on a real cluster.
func TestSteps(t *testing.T) {
	s := newSite(t)
	for _, x := range []struct {
		name string
		run  func(*site)
	}{
		{"labelled output of all tasks of all nodes", manyTasks},
		{"input to every task, byte for byte", inputToAll},
		{"a killed srun frees its allocation", srunKilled},
		{"what srun is sent reaches its tasks", signalsPassOn},
		{"a step that is cancelled, and the job that goes on", stepCancelled},
		{"who looks at a step can leave it", lookerLeaves},
	} {
		if !t.Run(x.name, func(t *testing.T) {
			one := *s
			one.t = t
			one.dir = t.TempDir()
			x.run(&one)
		}) {
			return
		}
	}
}

// manyTasks runs 16 tasks, each of which writes 50 lines.
func manyTasks(s *site) {
	out := s.Good(s.dir, "srun", "-N4", "-n16", "-l", "sh", "-c", "for i in $(seq 50); do echo line $i of $SLURM_PROCID; done")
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
		s.t.Errorf("%d different lines, want %d", len(seen), 16*50)
	}
}

// inputToAll sends more than all windows and pipes hold.
func inputToAll(s *site) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	o := s.Run(ctx, s.dir, strings.Repeat("x", 5_000_000), "srun", "-N2", "-n4", "wc", "-c")
	if o.Code != 0 || o.Stdout != strings.Repeat("5000000\n", 4) {
		s.t.Errorf("code %d, output %q, want 4 tasks that read 5000000 bytes\n%s", o.Code, o.Stdout, o.Stderr)
	}
}

func srunKilled(s *site) {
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
	s.await("the allocation is gone", func() bool { return s.Good(s.dir, "squeue", "-h", "-n", "doomed") == "" })
	task, err := strconv.Atoi(strings.TrimSpace(s.read("up")))
	if err != nil {
		s.t.Fatal(err)
	}
	s.await("the task is gone", func() bool { return syscall.Kill(task, 0) == syscall.ESRCH })
	got := strings.Fields(s.Good(s.dir, "sacct", "-n", "-P", "--name", "doomed", "-o", "State"))
	if len(got) != 2 || got[1] != "CANCELLED" {
		s.t.Errorf("accounting has %q, want the job and its cancelled step", got)
	}
}

// signalsPassOn sends two signals, of which the second ends the tasks.
func signalsPassOn(s *site) {
	cmd := exec.Command(filepath.Join(s.Bin, "srun"), "-n2", "sh", "-c", `trap 'touch had.$SLURM_PROCID' USR1; trap 'exit 7' USR2
		touch up.$SLURM_PROCID; while :; do sleep 0.02; done`)
	cmd.Env = s.Env()
	cmd.Dir = s.dir
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.await("the tasks run", func() bool { return s.exists("up.0") && s.exists("up.1") })
	cmd.Process.Signal(syscall.SIGUSR1)
	s.await("both tasks have the first signal", func() bool { return s.exists("had.0") && s.exists("had.1") })
	cmd.Process.Signal(syscall.SIGUSR2)
	cmd.Wait()
	if cmd.ProcessState.ExitCode() != 7 {
		s.t.Errorf("srun ended with %v, want the tasks' exit code 7", cmd.ProcessState)
	}
}

// lookerLeaves ends sattach, which shows one task, as a terminal does, and the step goes on.
func lookerLeaves(s *site) {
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
		s.t.Error("sattach does not end by SIGINT")
		cmd.Process.Kill()
	})
	cmd.Wait()
	stuck.Stop()
	s.open("go")
	s.awaitRecord(id, "COMPLETED|0:0")
}

func stepCancelled(s *site) {
	up := filepath.Join(s.dir, "up")
	id := s.submit("-o", filepath.Join(s.dir, "out"), s.script("job.sh", "#!/bin/sh\nsrun sh -c 'touch "+up+"; exec sleep 1000'\necho rc $?\n"))
	s.await("the step runs", func() bool { return s.exists("up") })
	s.Good(s.dir, "scancel", id+".0")
	s.awaitRecord(id, "COMPLETED|0:0")
	if got := s.read("out"); !strings.Contains(got, "rc 137") {
		s.t.Errorf("output %q, want that srun ended with 137", got)
	}
	uid := strconv.Itoa(os.Getuid())
	if got := strings.TrimSpace(s.Good(s.dir, "sacct", "-n", "-P", "-j", id+".0", "-o", "State,ExitCode")); got != "CANCELLED by "+uid+"|0:9" {
		s.t.Errorf("the step is recorded as %q, want that %s cancelled it by signal 9", got, uid)
	}
}
