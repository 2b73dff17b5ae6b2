package noded

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/health/nodehealth"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

// onLoop runs f on the node's event loop and waits for it.
func (s *testNode) onLoop(f func()) {
	done := make(chan struct{})
	s.node.loop.Post(s.t.Context(), func() {
		defer close(done)
		f()
	})
	<-done
}

func (s *testNode) waitForProblem(text string) {
	s.t.Helper()
	s.waitFor("hello reporting "+text, func() bool { return strings.Contains(s.hello.Problem, text) })
}

// waitForRecovery waits until the node is back in service, probing it without the usual delay.
func (s *testNode) waitForRecovery() {
	s.t.Helper()
	s.onLoop(func() { s.node.prober.StartDueProbe(s.t.Context(), time.Now().Add(nodehealth.ProbeInterval)) })
	s.waitFor("hello without a problem", func() bool { return s.hello.Problem == "" })
}

func TestLaunchFailure_NodeFault(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	if err := os.Chmod(s.cfg.DataDir, 0o777); err != nil { // makes the spool unusable
		t.Fatal(err)
	}
	s.launch(1, "true")
	if r := s.waitReleased(1); !r.Failed || !r.NodeFault || r.DrainReason != "" {
		t.Errorf("reported %v, want a node fault", r)
	}
	s.mu.Lock()
	problem := s.hello.Problem
	s.mu.Unlock()
	if !strings.Contains(problem, "cannot launch jobs") { // or the job would come straight back
		t.Errorf("the problem before the report is %q", problem)
	}
	if err := os.Chmod(s.cfg.DataDir, 0o711); err != nil {
		t.Fatal(err)
	}
	s.waitForRecovery()
}

// The kernel's error for an argument with a NUL byte is also that for an unusable cgroup.
func TestLaunchFailure_JobFault(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "true", func(_ *pb.Launch, r *job.Request) { r.Batch.Args = []string{"a\x00b"} })
	if r := s.waitReleased(1); !r.Failed || r.NodeFault {
		t.Errorf("reported %v, want a failure of the job", r)
	}
	s.onLoop(func() {
		if problem := s.node.problems.Summary(); problem != "" {
			t.Errorf("the node has the problem %q", problem)
		}
	})
}

func TestShepherd_CannotRestart(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "echo up; exec sleep 300", stdout("o"))
	s.waitForOutput("o", "up")
	if err := os.Remove(s.cfg.Shepherd); err != nil {
		t.Fatal(err)
	}
	s.killShepherd()
	// The node reports the first fault that it sees: the death, or a failed handshake with the dying process.
	s.waitForProblem("shepherd")
	s.waitReleased(1)
	s.launch(2, "true")
	for _, id := range []uint32{1, 2} {
		if r := s.waitReleased(id); !r.NodeFault {
			t.Errorf("job %d: reported %v, want a node fault", id, r)
		}
	}
}

func TestUnusableSpoolFileSystem(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	spool := s.node.spool.Path
	if err := unix.Mount("tmpfs", spool, "tmpfs", 0, "size=2m,mode=711"); err != nil {
		t.Skipf("needs permission to mount: %v", err)
	}
	t.Cleanup(func() { unix.Unmount(spool, unix.MNT_DETACH) })
	filler := filepath.Join(spool, "left")
	if err := os.WriteFile(filler, make([]byte, 3<<20), 0o600); err == nil {
		t.Fatal("the file system is not full")
	}
	s.waitForProblem(spool + " is full")
	s.stop()
	s.start()
	if !strings.Contains(s.hello.Problem, "is full") {
		t.Errorf("the problem after a restart is %q", s.hello.Problem)
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	s.waitFor("hello without a problem", func() bool { return s.hello.Problem == "" })
	if err := unix.Mount("", spool, "", unix.MS_REMOUNT|unix.MS_NOEXEC, ""); err != nil {
		t.Fatal(err)
	}
	s.waitForProblem(spool + " is mounted noexec")
}

func TestAttempt_FreedAfterRelease(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "echo up; exec sleep 300", stdout("o"))
	s.waitForOutput("o", "up")
	var ref weak.Pointer[hook.Attempt] // the attempt and each of its hooks refer to it
	s.onLoop(func() { ref = weak.Make(s.node.attempts.List()[0].Hooks) })
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}, Termination: &pb.Termination{Immediate: true}}}}})
	s.waitReleased(1)
	for end := time.Now().Add(10 * time.Second); ref.Value() != nil; runtime.GC() {
		if time.Now().After(end) {
			t.Fatal("the attempt is still reachable")
		}
	}
}

func TestPanic_FailsOnlyItsJob(t *testing.T) {
	t.Parallel()
	s := newTestNode(t, func(c *Config) { c.Verify = func(_, _, _ []byte) error { panic("planted") } })
	l := s.newLaunch(1, "true")
	l.Info = nil // panics while the environment is built
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Launch: []*pb.Launch{l}}})
	if r := s.waitReleased(1); !r.NodeFault || !strings.Contains(r.Detail, "internal error") {
		t.Errorf("reported %v", r)
	}
	client := stepClient(t, s.node.attempts.Steps.Handler(t.Context()))
	if reason := runStep(t, client, &pb.StepStreamRequest{}); !strings.Contains(reason, "internal error") {
		t.Errorf("the step failed with %q", reason)
	}
	s.onLoop(func() { panic("planted") })
	s.launch(2, "exit 6")
	if r := s.waitReleased(2); r.ExitCode != 6 {
		t.Errorf("the next job: %v", r)
	}
	if count := s.node.cfg.Panics.Count(); count != 3 {
		t.Errorf("counted %d panics, want 3", count)
	}
}

// stepNode returns a node that runs job 1 and accepts any grant.
func stepNode(t *testing.T) (*testNode, pb.NodeClient) {
	s := newTestNode(t, func(c *Config) { c.Verify = func(_, _, _ []byte) error { return nil } })
	s.launch(1, "echo up; sleep 600", stdout("o"))
	s.waitForOutput("o", "up")
	return s, stepClient(t, s.node.attempts.Steps.Handler(t.Context()))
}

// stepRequest returns the request that runs start as a step of job 1.
func (s *testNode) stepRequest(id job.StepID, tasks int, start *api.StepStart) *pb.StepStreamRequest {
	g := &api.Grant{Job: 1, Step: id, UID: s.uid, Expires: job.NewTime(time.Now().Add(api.GrantLifetime)), Tasks: uint32(tasks), Nodes: []api.GrantNode{{Name: "n1"}}}
	for rank := range uint32(tasks) {
		g.Nodes[0].Tasks = append(g.Nodes[0].Tasks, rank)
	}
	start.Grant = wire.Encode(nil, g)
	start.Dir = "/"
	start.StdinRank = api.StdinNone
	return &pb.StepStreamRequest{Start: wire.Encode(nil, start)}
}

func TestStep_SharesEnvironmentAndArguments(t *testing.T) {
	// Not parallel: it counts the allocations of the whole process.
	s, client := stepNode(t)
	const tasks = 40
	big := strings.Repeat("x", 100_000)
	env := "SLURM_PROCID=stale\x00PATH=/usr/bin:/bin"
	for _, name := range "MNOPQRSTUV" {
		env += "\x00" + string(name) + "=" + big
	}
	script := `test "${#V}-${#1}-$(env | grep -c ^SLURM_PROCID=)" = 100000-100000-1 && test $SLURM_PROCID != stale`
	req := s.stepRequest(0, tasks, &api.StepStart{
		Programs: []api.Program{{Args: []string{"sh", "-c", script, "sh", big}}},
		Env:      []byte(env),
	})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if reason := runStep(t, client, req); reason != "" {
		t.Fatal(reason)
	}
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; used > uint64(tasks*len(env)) {
		t.Errorf("allocated %d bytes, more than a copy for each task", used)
	}
}

func TestStep_Limits(t *testing.T) {
	t.Parallel()
	s, client := stepNode(t)
	programs := []api.Program{{Args: []string{"/bin/true"}}}
	for id, c := range []struct {
		tasks int
		start api.StepStart
		want  string
	}{
		{20_000, api.StepStart{Programs: programs}, " tasks; run fewer"},
		{1, api.StepStart{Programs: programs, Env: make([]byte, 1<<20)}, "exceeds the limit of 6291456"},
		{1, api.StepStart{Programs: programs, TaskEpilog: strings.Repeat("x", 4097)}, "--task-epilog has 4097 bytes"},
		{64, api.StepStart{Programs: []api.Program{{Args: append([]string{"/bin/true"}, make([]string, 150_000)...)}}}, "bytes of environments"},
		{1, api.StepStart{Programs: programs, CPUBind: "map_cpu:0,0*9223372036854775807"}, "unrecognized --cpu-bind"},
		{1, api.StepStart{Programs: programs}, ""},
	} {
		got := runStep(t, client, s.stepRequest(job.StepID(id), c.tasks, &c.start))
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("step %d: %q, want %q", id, got, c.want)
		}
	}
}

func TestStep_RejectsOversizedInput(t *testing.T) {
	t.Parallel()
	s, client := stepNode(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	stream, err := client.Step(ctx)
	if err != nil {
		t.Fatal(err)
	}
	stream.Send(s.stepRequest(0, 1, &api.StepStart{Programs: []api.Program{{Args: []string{"/bin/sleep", "600"}}}}))
	stream.Send(&pb.StepStreamRequest{Input: wire.Encode(nil, &api.StepInput{Data: make([]byte, api.InputWindow+1)})})
	for err == nil {
		_, err = stream.Recv()
	}
	if err != io.EOF {
		t.Errorf("the node did not end the stream: %v", err)
	}
}

// On a node without the script, the fault must reach the leader before the task's failure reaches
// srun.
// If the shepherd dies while noded is down, nothing shows whether a task of which srun has not heard has run.
func TestShepherdDeath_LaunchIsNotRepeated(t *testing.T) {
	t.Parallel()
	s := newContainerNode(t)
	step := s.startContainerStep(1, &api.StepStart{}, "echo once >> "+filepath.Join(s.work, "ran"))
	step.wait()
	s.stop()
	pid := s.shepherdPID()
	s.killShepherd()
	s.eventually("the shepherd to exit", func() bool { return isZombie(pid) })
	s.restartKeepingJob()
	step.start.Resume = new(api.StepResume)
	step.connect()
	step.wait()
	if ran := s.output("ran"); ran != "once\n" || !strings.Contains(step.lost, "no longer known") {
		t.Errorf("the task wrote %q, and the node refused with %q", ran, step.lost)
	}
}

func TestShepherdDeath_ReportedBeforeTasksFail(t *testing.T) {
	t.Parallel()
	s := newTestNode(t, func(c *Config) { c.Verify = func(_, _, _ []byte) error { return nil } })
	s.mu.Lock()
	s.ack = false
	s.mu.Unlock()
	s.launch(1, "", func(l *pb.Launch, _ *job.Request) { l.Batch = false })
	stream, err := stepClient(t, s.node.attempts.Steps.Handler(t.Context())).Step(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	start := &api.StepStart{Programs: []api.Program{{Args: []string{"/bin/sh", "-c", "echo up; exec /bin/sleep 300"}}}, Stdout: filepath.Join(s.work, "o")}
	if err := stream.Send(s.stepRequest(0, 1, start)); err != nil {
		t.Fatal(err)
	}
	s.waitForOutput("o", "up")
	s.killShepherd()
	s.waitFor("report of the fault", func() bool { return len(s.reports) > 0 && s.reports[0].NodeFault })
	s.onLoop(func() {
		if !s.node.attempts.Steps.HasTasks(shepherd.Key{Job: 1}) {
			t.Error("the task has failed before the report was acknowledged")
		}
	})
	s.send(&pb.ToNode{ReportAcks: []uint64{1}})
	s.waitReleased(1)
}
