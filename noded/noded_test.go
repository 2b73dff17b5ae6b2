package noded

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/api/pb"
	"muster/job"
	"muster/noded/host/procs"
	"muster/noded/shepherd"
)

func TestScriptRunsAndReports(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(7, `echo "$MYVAR|$SLURM_JOB_ID|$SLURM_TASK_PID|$$|$MUSTER_SOCKET|$(umask)|$(id -u)|$(pwd)"; exit 3`)
	r := s.waitReleased(7)
	if !r.Ended || r.Failed || r.ExitCode != 3 || r.ExitSignal != 0 || r.Oom {
		t.Errorf("reported %v", r)
	}
	f := strings.Split(strings.TrimSpace(s.output("slurm-7.out")), "|")
	if len(f) != 8 {
		t.Fatalf("output %q", f)
	}
	if f[2] != f[3] {
		t.Errorf("SLURM_TASK_PID = %s, want the shell's PID %s", f[2], f[3])
	}
	want := []string{"x y", "7", f[2], f[3], s.cfg.Socket, "0022", strconv.Itoa(int(s.uid)), s.work}
	for i := range want {
		if f[i] != want[i] {
			t.Errorf("field %d is %q, want %q", i, f[i], want[i])
		}
	}
	if left, err := os.ReadDir(s.node.spool.Path); err != nil || len(left) != 0 {
		t.Errorf("left in the spool: %v", left)
	}
}

func TestExitStatus(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	for name, c := range map[string]struct {
		id           uint32
		script       string
		code, signal uint32
		out          string // expected substring of the output; "" skips the check
		change       launchOption
	}{
		"killed by a signal":        {id: 11, script: "kill -9 $$", signal: 9},
		"user signal":               {id: 12, script: "kill -USR1 $$", signal: 10},
		"no such interpreter":       {id: 13, script: "#!/no/such/interpreter", code: 2, out: "slurmstepd: error: execve()"},
		"interpreter not allowed":   {id: 14, script: "#!/etc/passwd", code: 13, out: "Permission denied"},
		"other working directory":   {id: 15, script: "pwd", out: "couldn't chdir to `/no/such/dir': No such file or directory: going to / instead\n/\n", change: workDir("/no/such/dir")},
		"output can't be opened":    {id: 16, script: "true", signal: outputFailureSignal, change: stdout("/proc/no/such")},
		"directories are made":      {id: 17, script: "echo y", change: stdout("a%j/b/o")},
		"arguments with odd bytes":  {id: 18, script: `printf '<%s>' "$@"`, out: "<a b><><*>", change: arguments("a b", "", "*")},
		"interpreter with argument": {id: 19, script: "#!/usr/bin/env sh\necho $0", out: "job00019/slurm_script"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(s.work, "o"+strconv.Itoa(int(c.id)))
			options := []launchOption{stdout(file)}
			if c.change != nil {
				options = append(options, c.change)
			}
			s.launch(c.id, c.script, options...)
			r := s.waitReleased(c.id)
			if !r.Ended || r.ExitCode != c.code || r.ExitSignal != c.signal {
				t.Errorf("reported %v, want code %d signal %d", r, c.code, c.signal)
			}
			if c.out != "" {
				if b, err := os.ReadFile(file); err != nil || !strings.Contains(string(b), c.out) {
					t.Errorf("output %q (%v), want %q in it", b, err, c.out)
				}
			}
		})
	}
	if s.output("a17/b/o") != "y\n" {
		t.Error("output in new directories is wrong")
	}
}

func workDir(dir string) launchOption {
	return func(_ *pb.Launch, r *job.Request) { r.Batch.WorkDir = dir }
}

func arguments(a ...string) launchOption {
	return func(_ *pb.Launch, r *job.Request) { r.Batch.Args = a }
}

func TestOutputFiles(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	if err := os.WriteFile(filepath.Join(s.work, "keep"), []byte("old\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(s.work, "keep"), 0o666); err != nil {
		t.Fatal(err)
	}
	s.launch(1, "echo new", stdout("keep"), func(_ *pb.Launch, r *job.Request) { r.Batch.Append = job.Yes })
	s.waitReleased(1)
	if got := s.output("keep"); got != "old\nnew\n" {
		t.Errorf("appended file has %q", got)
	}
	s.launch(2, "echo new", stdout("keep"))
	s.waitReleased(2)
	if got := s.output("keep"); got != "new\n" {
		t.Errorf("truncated file has %q", got)
	}
	s.launch(3, "echo out; echo err >&2", stdout("so"), func(_ *pb.Launch, r *job.Request) {
		r.Batch.Stderr = "se"
		r.Batch.Umask = 0o027
	})
	s.waitReleased(3)
	if s.output("so") != "out\n" || s.output("se") != "err\n" {
		t.Errorf("stdout %q, stderr %q", s.output("so"), s.output("se"))
	}
	st, err := os.Stat(filepath.Join(s.work, "so"))
	if err != nil {
		t.Fatal(err)
	}
	if st.Mode().Perm() != 0o640 || st.Sys().(*syscall.Stat_t).Uid != s.uid {
		t.Errorf("output file is %v of uid %d", st.Mode(), st.Sys().(*syscall.Stat_t).Uid)
	}
}

// A launch continues when the stream that delivered it breaks.
func TestLaunch_SurvivesStreamLoss(t *testing.T) {
	t.Parallel()
	conns := make(chan io.Closer, 16)
	s := newTestNode(t, func(c *Config) {
		c.Dial = func(addr string) (pb.ControllerClient, io.Closer, error) {
			client, conn, err := dialInsecure(addr)
			conns <- conn
			return client, conn, err
		}
	})
	l := s.newLaunch(1, "echo ran", stdout("o"))
	script := l.Script.ScriptData
	l.Script.ScriptData = nil // force a fetch; the leader does not have it yet
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Launch: []*pb.Launch{l}}})
	s.waitFor("request for the script", func() bool { return s.blobRequests > 0 })
	s.mu.Lock()
	s.full = &pb.DesiredState{Full: true, Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}}}}
	before := s.hellos
	s.mu.Unlock()
	(<-conns).Close()
	s.waitFor("new stream", func() bool { return s.hellos > before })
	s.mu.Lock()
	s.blobs[[16]byte(l.Script.ScriptHash)] = script
	s.mu.Unlock()
	if r := s.waitReleased(1); !r.Ended || r.ExitCode != 0 {
		t.Errorf("reported %v", r)
	}
	if got := s.output("o"); got != "ran\n" {
		t.Errorf("the script wrote %q", got)
	}
}

func TestRestart_KeepsExitStatus(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "echo up; while [ ! -e go ]; do sleep 0.02; done; exit 5", stdout("o1"))
	s.launch(2, "echo up; while [ ! -e go2 ]; do sleep 0.02; done; exit 6", stdout("o2"))
	s.waitForOutput("o1", "up")
	s.waitForOutput("o2", "up")
	s.stop()
	if err := os.WriteFile(filepath.Join(s.work, "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	s.mu.Lock()
	s.full = &pb.DesiredState{Full: true, Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}}, {Attempt: &pb.Attempt{Job: 2}}}}
	s.mu.Unlock()
	s.start()
	if r := s.waitReleased(1); r.ExitCode != 5 {
		t.Errorf("job 1, which ended while noded was down: %v", r)
	}
	if err := os.WriteFile(filepath.Join(s.work, "go2"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if r := s.waitReleased(2); r.ExitCode != 6 {
		t.Errorf("job 2, which ended later: %v", r)
	}
}

func TestReport_ResentUntilAcknowledged(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.mu.Lock()
	s.ack = false
	s.mu.Unlock()
	s.launch(1, "exit 4")
	s.waitReleased(1)
	s.stop()
	s.mu.Lock()
	s.reports = nil
	s.ack = true
	// A leader that has not received the report launches the job again.
	s.full = &pb.DesiredState{Full: true, Launch: []*pb.Launch{s.newLaunch(1, "echo again >> "+s.work+"/again")}}
	s.mu.Unlock()
	s.start()
	if r := s.waitReleased(1); r.ExitCode != 4 {
		t.Errorf("sent again: %v", r)
	}
	s.launch(2, "true")
	s.waitReleased(2)
	if _, err := os.Stat(filepath.Join(s.work, "again")); err == nil {
		t.Error("an attempt that had ended was started a second time")
	}
}

func TestShepherdDeath_IsNodeFault(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "echo $$; exec sleep 300", stdout("o"))
	s.waitForOutput("o", "\n")
	pid, err := strconv.Atoi(strings.TrimSpace(s.output("o")))
	if err != nil {
		t.Fatal(err)
	}
	s.killShepherd()
	r := s.waitReleased(1)
	if !r.NodeFault || r.ExitSignal != 9 || r.Detail == "" {
		t.Errorf("reported %v", r)
	}
	s.waitForProblem("muster-shepherd died")
	if err := syscall.Kill(pid, 0); err == nil && !isZombie(pid) {
		t.Errorf("job process %d is still alive", pid)
	}
	s.waitForRecovery()
	s.launch(2, "true") // launched by a new shepherd
	if r := s.waitReleased(2); r.ExitCode != 0 || r.ExitSignal != 0 {
		t.Errorf("job after it: %v", r)
	}
}

func isZombie(pid int) bool {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err != nil || strings.Contains(string(b), ") Z ")
}

func TestOrphans_KilledWithJob(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "env -i setsid sh -c 'sleep 300 & echo $! > orphan; echo > ready' & while [ ! -e ready ]; do sleep 0.02; done", stdout("o"))
	s.waitReleased(1)
	pid, err := strconv.Atoi(strings.TrimSpace(s.output("orphan")))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, 0); err == nil && !isZombie(pid) {
		t.Errorf("process %d outlives its job", pid)
	}
}

// A process that leaves its session, clears its environment and loses its parent is still tracked
// if it was seen before.
func TestOrphans_TrackedAfterDetaching(t *testing.T) {
	t.Parallel()
	cmd := exec.Command("sh", "-c", `env -i setsid sh -c 'echo $$; read go; sleep 300 & echo $!; read more'; read end`)
	cmd.Env = []string{"PATH=/usr/bin:/bin", "MUSTER_SOCKET=/test/" + t.Name(), "SLURM_JOB_ID=7"}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &procs.Scanner{Socket: "/test/" + t.Name()}
	b := p.NewTracker(shepherd.Key{Job: 7}, 0)
	out := bufio.NewReader(pipe)
	number := func() int {
		line, _ := out.ReadString('\n')
		pid, err := strconv.Atoi(strings.TrimSpace(line))
		if err != nil {
			t.Fatalf("process printed %q, want a PID", line)
		}
		return pid
	}
	has := func(pid int) bool {
		pids, err := b.PIDs()
		if err != nil {
			t.Fatal(err)
		}
		return slices.Contains(pids, pid)
	}
	if shell := number(); !has(shell) {
		t.Fatal("the process is not found while its parent lives")
	}
	fmt.Fprintln(in, "go")
	orphan := number()
	if !has(orphan) {
		t.Fatal("the child of a process that was found is not found")
	}
	in.Close()
	cmd.Wait()
	if !has(orphan) {
		t.Error("the orphan is lost")
	}
	if err := b.Kill(context.Background()); err != nil {
		t.Error(err)
	}
	if err := syscall.Kill(orphan, 0); err == nil && !isZombie(orphan) {
		t.Errorf("process %d outlives its job", orphan)
	}
}

func TestCancelAndTimeLimit(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	for _, c := range []struct {
		name, script, line string
		id, signal, code   uint32
		timedOut           bool
		limit              bool
	}{
		{name: "cancelled", id: 1, script: "echo up; sleep 300", line: "DUE to SIGNAL Terminated ***", signal: 15},
		{name: "trap", id: 2, script: "trap 'echo bye; exit 7' TERM; echo up; sleep 300 & wait", line: "bye", code: 7},
		{name: "ignores SIGTERM", id: 3, script: "trap '' TERM; echo up; while :; do sleep 0.1; done", line: "CANCELLED AT", signal: 9},
		{name: "limit", id: 4, script: "echo up; sleep 300", line: "DUE TO TIME LIMIT ***", signal: 15, limit: true, timedOut: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			out := "o" + c.name
			s.launch(c.id, c.script, stdout(out))
			s.waitForOutput(out, "up")
			if c.limit {
				s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: c.id}, EndMs: time.Now().UnixMilli()}}}})
			} else {
				s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: c.id}, Termination: &pb.Termination{State: uint32(job.Cancelled)}}}}})
			}
			r := s.waitReleased(c.id)
			if r.ExitCode != c.code || r.ExitSignal != c.signal || r.TimedOut != c.timedOut {
				t.Errorf("reported %v", r)
			}
			if !strings.Contains(s.output(out), c.line) {
				t.Errorf("output %q, want %q in it", s.output(out), c.line)
			}
		})
	}
}

// The limit is well above the size of this program, which is also the shepherd: a smaller peak cannot be measured.
func TestOutOfMemory(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "dd if=/dev/zero bs=400M count=1 | sleep 5; true", stdout("o"),
		func(l *pb.Launch, _ *job.Request) { l.Resources.MemoryMb = 128 })
	if r := s.waitReleased(1); !r.Oom || r.Usage.MaxRssKb < 16<<10 || !strings.Contains(s.output("o"), " in StepId=1.batch. ") {
		t.Errorf("reported %v; output %q", r, s.output("o"))
	}
}

func TestLaunch_HangingFileBlocksOnlyItsJob(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	fifo := filepath.Join(s.work, "fifo")
	if err := syscall.Mkfifo(fifo, 0o666); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(fifo, 0o666); err != nil {
		t.Fatal(err)
	}
	for id := uint32(1); id <= 40; id++ {
		s.launch(id, "true", stdout(fifo))
	}
	s.launch(100, "true")
	if r := s.waitReleased(100); r.ExitCode != 0 {
		t.Errorf("reported %v", r)
	}
	f, err := os.OpenFile(fifo, os.O_RDONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for id := uint32(1); id <= 40; id++ {
		s.waitReleased(id)
	}
}

func TestBootID_StaleAttemptsRejectedAndRemoved(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "echo $$; sleep 300", stdout("o"))
	s.waitForOutput("o", "\n")
	s.launch(2, "true", func(l *pb.Launch, _ *job.Request) { l.BootId = "another" })
	if r := s.waitReleased(2); !r.Failed {
		t.Errorf("launch for another boot: %v", r)
	}
	s.stop()
	s.cfg.BootID = "boot-2"
	s.start()
	for _, a := range s.hello.Running {
		if a.Job == 1 {
			t.Error("job 1 is still listed after a reboot")
		}
	}
	pid, _ := strconv.Atoi(strings.TrimSpace(s.output("o")))
	if err := syscall.Kill(pid, 0); err == nil && !isZombie(pid) {
		t.Errorf("process %d outlives the boot", pid)
	}
}

func TestBlobIsFetchedAndSignalsAnswered(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	l := s.newLaunch(1, "trap 'echo got' USR1; echo up; while :; do sleep 0.05; done", stdout("o"))
	s.mu.Lock()
	s.blobs[[16]byte(l.Script.ScriptHash)] = l.Script.ScriptData
	s.mu.Unlock()
	l.Script.ScriptData = nil
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Launch: []*pb.Launch{l}}})
	s.waitForOutput("o", "up")
	s.send(&pb.ToNode{Signal: &pb.Signal{Id: 5, Attempt: &pb.Attempt{Job: 1}, Number: uint32(syscall.SIGUSR1), BatchOnly: true}})
	s.waitForOutput("o", "got")
	s.send(&pb.ToNode{Signal: &pb.Signal{Id: 6, Attempt: &pb.Attempt{Job: 99}, Number: 10}})
	s.waitFor("answers", func() bool { return len(s.signals) == 2 })
	if s.signals[5] != "" || s.signals[6] == "" {
		t.Errorf("answers %v", s.signals)
	}
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Full: true}}) // the job is no longer in the desired state
	s.waitReleased(1)
}

func TestTerminate_UnknownAttempt(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 8}, Termination: &pb.Termination{State: uint32(job.Cancelled)}}}}})
	if r := s.waitReleased(8); !r.Released || r.ExitSignal == 0 {
		t.Errorf("reported %v", r)
	}
	s.launch(9, "echo must not run", stdout("o9"), func(l *pb.Launch, _ *job.Request) { l.Batch = false })
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 9}, Termination: &pb.Termination{}}}}})
	if r := s.waitReleased(9); r.Ended || !r.Released {
		t.Errorf("node without the script reported %v", r)
	}
}

// A signal that arrives before the job runs is not lost.
func TestSignal_QueuedUntilStart(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	pipe := filepath.Join(s.work, "pipe")
	if err := errors.Join(syscall.Mkfifo(pipe, 0o600), os.Chmod(pipe, 0o666)); err != nil {
		t.Fatal(err)
	}
	s.launch(1, "sleep 300", stdout("pipe")) // blocks until the FIFO has a reader
	s.send(&pb.ToNode{Signal: &pb.Signal{Id: 5, Attempt: &pb.Attempt{Job: 1}, Number: uint32(syscall.SIGUSR1), BatchOnly: true}})
	s.waitFor("an answer", func() bool {
		_, ok := s.signals[5]
		return ok
	})
	if s.signals[5] != "" {
		t.Errorf("answered %q", s.signals[5])
	}
	f, err := os.Open(pipe)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if r := s.waitReleased(1); r.ExitSignal != uint32(syscall.SIGUSR1) {
		t.Errorf("reported %v, want termination by signal %d", r, syscall.SIGUSR1)
	}
}
