package noded

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/container"
	"muster/test/framework/executable"
)

// fakeContainerProgram stands in for muster-user-helper. It records its calls in the directory $work, and
// the files fail-COMMAND and hold-COMMAND there make a command fail or wait.
const fakeContainerProgram = `#!/bin/sh
PATH=/usr/bin:/bin
work=%s command=$1 dir=$2
shift 2
[ $command != probe ] || exit 0
echo $command >> $work/calls
while [ -e $work/hold-$command ]; do sleep 0.01; done
case $command in
start)
	cp $dir/spec.json $work/spec.json
	echo "$(id -u) $PWD $(stat -c %%u:%%a $dir $dir/spec.json | xargs)" > $work/identity
	ln -s $work $dir/link
	setsid sleep 600 3>&- &
	echo $! > $work/daemon ;;
enter)
	INSIDE=yes exec "$@" ;;
stop)
	kill $(cat $work/daemon) ;;
esac
if [ -e $work/fail-$command ]; then
	cat $work/fail-$command >&3
	exit 1
fi
`

// newContainerNode returns a node with fakeContainerProgram that accepts any step grant.
func newContainerNode(t *testing.T, change ...func(*Config)) *testNode {
	s := newTestNode(t, append([]func(*Config){acceptGrants}, change...)...)
	if err := executable.Write(s.containerProgram(), fmt.Appendf(nil, fakeContainerProgram, s.work)); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *testNode) containerProgram() string {
	return filepath.Join(filepath.Dir(s.cfg.Shepherd), container.Program)
}

func (s *testNode) writeFile(name, text string) {
	s.t.Helper()
	if err := executable.Write(filepath.Join(s.work, name), []byte(text)); err != nil {
		s.t.Fatal(err)
	}
}

func (s *testNode) removeFile(name string) {
	s.t.Helper()
	if err := os.Remove(filepath.Join(s.work, name)); err != nil {
		s.t.Fatal(err)
	}
}

// restartKeepingJob restarts the daemon while the leader wants job 1 to continue.
func (s *testNode) restartKeepingJob() {
	s.stop()
	s.mu.Lock()
	s.full = &pb.DesiredState{Full: true, Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}}}}
	s.mu.Unlock()
	s.start()
}

// waitForDaemonExit waits until the background process of fakeContainerProgram is gone or a zombie.
func (s *testNode) waitForDaemonExit() {
	s.t.Helper()
	waitRemoved(s.t.(*testing.T), filepath.Join("/proc", strings.TrimSpace(s.output("daemon")), "fd", "0"))
}

func inContainer(c job.Container) launchOption {
	return func(_ *pb.Launch, r *job.Request) { r.Container = &c }
}

func TestContainer_Script(t *testing.T) {
	t.Parallel()
	s := newContainerNode(t)
	base := scratchBase(t, "")
	s.launch(1, `echo $INSIDE $1 $(($$ == SLURM_TASK_PID))`, stdout("o"), withScratch(base), inContainer(job.Container{Image: "base"}),
		func(l *pb.Launch, r *job.Request) {
			r.Batch.Args = []string{"argument"}
			l.Info.HetLeader = 7
			l.Settings = wire.Encode(nil, &settings.Launch{Containers: settings.Containers{NoMountHome: true}})
		})
	if r := s.waitReleased(1); !r.Ended || r.ExitCode != 0 {
		t.Fatalf("reported %v", r)
	}
	for name, want := range map[string]string{
		"o":        "yes argument 1\n",
		"calls":    "start\nenter\nstop\n",
		"identity": fmt.Sprintf("%[1]d / %[1]d:700 %[1]d:600\n", s.uid),
	} {
		if got := s.output(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	var spec container.Spec
	if err := json.Unmarshal([]byte(s.output("spec.json")), &spec); err != nil {
		t.Fatal(err)
	}
	if spec.Options.Image != "base" || spec.Job != 7 || spec.Attempt != "1.0" || !spec.Batch || spec.Site.MountHome || !spec.Site.Writable {
		t.Errorf("specification is %+v", spec)
	}
	for _, want := range []string{s.node.spool.Path, filepath.Dir(s.cfg.Socket), filepath.Join(base, "n1", "1.0", "scratch")} {
		if !slices.Contains(spec.SharedPaths, want) {
			t.Errorf("shared paths %q lack %s", spec.SharedPaths, want)
		}
	}
	// The files that were read above show that the removal did not follow the user's symlink.
	if _, err := os.Lstat(filepath.Dir(spec.AttemptDir)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the attempt's container directory remains: %v", err)
	}
}

// A container that cannot be set up fails its script or step, which must not run on the host, and the
// node stays in service.
func TestContainer_SetupFailure(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		options job.Container
		prepare func(s *testNode)
		want    string
	}{
		{"invalid options", job.Container{WorkDir: "/"}, func(*testNode) {}, "need --container-image"},
		{"missing program", job.Container{Image: "base"}, func(s *testNode) { os.Remove(s.containerProgram()) }, "install muster-user-helper"},
		{"start fails", job.Container{Image: "base"}, func(s *testNode) { s.writeFile("fail-start", "no namespaces") }, "node n1: no namespaces"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newContainerNode(t)
			c.prepare(s)
			ran := filepath.Join(s.work, "ran")
			s.launch(2, "echo > "+ran, stdout("o"), inContainer(c.options))
			if r := s.waitReleased(2); r.ExitCode != 1 || r.NodeFault || r.DrainReason != "" || !strings.Contains(r.Detail, c.want) {
				t.Errorf("reported %v, want a failure of the job with %q", r, c.want)
			}
			if got := s.output("o"); !strings.Contains(got, c.want) {
				t.Errorf("output is %q, want %q", got, c.want)
			}
			step := s.startContainerStep(1, &api.StepStart{Container: &c.options}, "echo > "+ran)
			step.wait()
			if !strings.Contains(step.output, c.want) || !slices.Equal(step.exits, []uint32{1}) {
				t.Errorf("the step printed %q and exited with %v, want %q and 1", step.output, step.exits, c.want)
			}
			if _, err := os.Stat(ran); err == nil {
				t.Error("the program ran on the host")
			}
			if _, err := os.Stat(filepath.Join(s.work, "daemon")); err == nil {
				s.waitForDaemonExit()
			}
		})
	}
}

// A failed save fails the job, wherever noded restarts.
func TestContainer_ScriptSaveFailure(t *testing.T) {
	t.Parallel()
	for _, restartDuring := range []string{"nothing", "enter", "stop"} {
		t.Run("restart during "+restartDuring, func(t *testing.T) {
			s := newContainerNode(t)
			s.writeFile("fail-stop", "disk full")
			s.writeFile("hold-"+restartDuring, "")
			s.launch(1, "true", stdout("o"), inContainer(job.Container{Image: "base", Save: "/saved.sqsh"}))
			if restartDuring != "nothing" {
				s.waitForOutput("calls", restartDuring)
				s.restartKeepingJob()
				s.removeFile("hold-" + restartDuring)
			}
			if r := s.waitReleased(1); r.ExitCode != 1 || !strings.Contains(r.Detail, "disk full") {
				t.Errorf("reported %v, want exit code 1 and the reason", r)
			}
			if got := s.output("o"); !strings.Contains(got, "disk full") {
				t.Errorf("output is %q, want the reason", got)
			}
		})
	}
}

// A save that never ends does not outlast the time limit, even if a restarted noded finds that the
// script has exited.
func TestContainer_SaveObeysTimeLimit(t *testing.T) {
	t.Parallel()
	s := newContainerNode(t)
	s.writeFile("hold-stop", "")
	s.launch(1, "true", stdout("o"), inContainer(job.Container{Image: "base", Save: "/saved.sqsh"}))
	s.waitForOutput("calls", "stop")
	s.restartKeepingJob()
	limit := &pb.DesiredAttempt{Attempt: &pb.Attempt{Job: 1}, EndMs: time.Now().UnixMilli()}
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{limit}}})
	if r := s.waitReleased(1); !r.TimedOut || !strings.Contains(s.output("o"), "before /saved.sqsh was written") {
		t.Errorf("reported %v with output %q", r, s.output("o"))
	}
	s.waitForDaemonExit()
}

// testStep is srun's side of a step of job 1.
type testStep struct {
	s      *testNode
	tasks  int
	start  *api.StepStart
	stream pb.Node_StepClient
	output string
	exits  []uint32 // exit codes
	lost   string
}

// startContainerStep launches job 1 without a batch script and runs a shell command as its step.
func (s *testNode) startContainerStep(tasks int, start *api.StepStart, command string) *testStep {
	s.launch(1, "", func(l *pb.Launch, _ *job.Request) { l.Batch = false })
	start.Programs = []api.Program{{Args: []string{"sh", "-c", command}}}
	start.Env = []byte("PATH=/usr/bin:/bin\x00SLURM_JOB_ID=1\x00SLURM_STEP_ID=0\x00")
	step := &testStep{s: s, tasks: tasks, start: start}
	step.connect()
	return step
}

func (st *testStep) connect() {
	t := st.s.t.(*testing.T)
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	stopDaemon := st.s.stop
	st.s.stop = func() {
		cancel()
		stopDaemon()
	}
	stream, err := stepClient(t, st.s.node.attempts.Steps.Handler(ctx)).Step(ctx)
	if err != nil {
		t.Fatal(err)
	}
	st.stream = stream
	if st.start.Grant == nil { // a step is resumed under the grant with which it was launched
		st.s.stepRequest(0, st.tasks, st.start)
	}
	if st.start.Container != nil {
		st.start.Dir = "/only/in/the/container"
	}
	if err := stream.Send(&pb.StepStreamRequest{Start: wire.Encode(nil, st.start)}); err != nil {
		t.Fatal(err)
	}
}

// wait collects the step's events until it has ended.
func (st *testStep) wait() {
	t := st.s.t
	t.Helper()
	for {
		reply, err := st.stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		var e api.StepEvent
		if err := wire.Decode(reply.Event, &e); err != nil {
			t.Fatal(err)
		}
		switch {
		case e.Output != nil:
			st.output += string(e.Output.Data)
		case e.Exit != nil:
			st.exits = append(st.exits, e.Exit.Status)
		case e.Lost != "" || e.Done:
			st.lost = e.Lost
			return
		}
	}
}

func TestContainer_Step(t *testing.T) {
	t.Parallel()
	s := newContainerNode(t)
	s.writeFile("epilog", "#!/bin/sh\necho epilog${INSIDE:+ inside} >> "+s.work+"/epilogs\n")
	start := &api.StepStart{Container: &job.Container{Image: "base"}, TaskEpilog: filepath.Join(s.work, "epilog")}
	step := s.startContainerStep(2, start, `echo $INSIDE $(($$ == SLURM_TASK_PID))`)
	step.wait()
	if step.output != "yes 1\nyes 1\n" || !slices.Equal(step.exits, []uint32{0, 0}) {
		t.Errorf("the step printed %q, exited with %v and failed with %q", step.output, step.exits, step.lost)
	}
	if got := s.output("calls") + s.output("epilogs"); got != "start\nenter\nenter\nepilog\nepilog\n" {
		t.Errorf("calls and task epilogs: %q", got)
	}
	s.waitForDaemonExit()
}

func TestContainer_StepSaveFailure(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		interrupt func(s *testNode, step *testStep)
		want      string
	}{
		{"uninterrupted", func(s *testNode, _ *testStep) { s.removeFile("hold-stop") }, "disk full"},
		{"noded restarts", func(s *testNode, step *testStep) {
			s.restartKeepingJob()
			step.start.Resume = new(api.StepResume)
			step.connect()
			s.removeFile("hold-stop")
		}, "disk full"},
		{"srun kills the step", func(_ *testNode, step *testStep) {
			step.stream.Send(&pb.StepStreamRequest{Input: wire.Encode(nil, &api.StepInput{Signal: 9})})
		}, "before /saved.sqsh was written"},
		{"scancel kills the step", func(s *testNode, _ *testStep) {
			s.send(&pb.ToNode{Signal: &pb.Signal{Attempt: &pb.Attempt{Job: 1}, Number: 9, HasStep: true}})
		}, "before /saved.sqsh was written"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newContainerNode(t)
			s.writeFile("fail-stop", "disk full")
			s.writeFile("hold-stop", "")
			step := s.startContainerStep(2, &api.StepStart{Container: &job.Container{Image: "base", Save: "/saved.sqsh"}}, "true")
			s.waitForOutput("calls", "stop")
			c.interrupt(s, step)
			step.wait()
			slices.Sort(step.exits)
			if !strings.Contains(step.output, c.want) || !slices.Equal(step.exits, []uint32{0, 1}) {
				t.Errorf("the step printed %q, exited with %v and failed with %q", step.output, step.exits, step.lost)
			}
			if calls := s.output("calls"); strings.Count(calls, "start") != 1 {
				t.Errorf("the container was not started exactly once: %q", calls)
			}
			s.waitForDaemonExit()
		})
	}
}

// The container that was starting when noded stopped is replaced, and the tasks run once.
func TestContainer_StepSetupSurvivesRestart(t *testing.T) {
	t.Parallel()
	s := newContainerNode(t)
	s.writeFile("hold-start", "")
	step := s.startContainerStep(2, &api.StepStart{Container: &job.Container{Image: "base"}}, "echo $INSIDE")
	s.waitForOutput("calls", "start")
	s.restartKeepingJob()
	step.start.Resume = new(api.StepResume)
	step.connect()
	s.waitForOutput("calls", "start\nstart")
	s.removeFile("hold-start")
	step.wait()
	if step.output != "yes\nyes\n" || !slices.Equal(step.exits, []uint32{0, 0}) {
		t.Errorf("the step printed %q, exited with %v and failed with %q", step.output, step.exits, step.lost)
	}
	s.waitForDaemonExit()
}
