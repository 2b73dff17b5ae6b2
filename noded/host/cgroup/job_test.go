package cgroup

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/opencontainers/cgroups"

	"muster/test/framework/poll"
)

// createJob creates the cgroups of job 41, which are removed when the test ends.
func createJob(t *testing.T, tree *Tree, l Limits) *Job {
	t.Helper()
	j, err := tree.CreateJob(JobName(41), l, true)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		killGroup(t, j.Group)
		if err := j.Remove(); err != nil {
			t.Error(err)
		}
	})
	return j
}

// startSleeper starts a process in the job's batch step.
func startSleeper(t *testing.T, j *Job) *member {
	t.Helper()
	m := joinAt(t, j.V1Dirs(), j.V2Dir(), "sleep")
	if m.readLine() != "asleep" {
		t.Fatal("sleep workload did not start")
	}
	t.Cleanup(func() {
		m.cmd.Process.Kill()
		m.wait()
	})
	return m
}

// test/robustness/vm runs this on kernels that lack controllers.
func TestJob_RunsTasksWhicheverControllersAreMissing(t *testing.T) {
	tree := openTree(t)
	step, err := createJob(t, tree, Limits{MemoryMB: 500, PIDs: 100}).CreateStepGroup("0", 400, nil)
	if err != nil {
		t.Fatal(err)
	}
	task, err := step.CreateTaskGroup("0", nil)
	if err != nil {
		t.Fatal(err)
	}
	m := joinAt(t, task.V1Dirs(), task.V2Dir(), "memory 1")
	m.readLine()
	if pids, err := step.PIDs(); err != nil || !slices.Contains(pids, m.cmd.Process.Pid) {
		t.Errorf("the step has the processes %v and error %v, want its task", pids, err)
	}
	m.wait()

	options, _ := os.ReadFile("/proc/cmdline") // a sandbox may hide it
	_, disabled, _ := strings.Cut(string(options), "cgroup_disable=")
	disabled, _, _ = strings.Cut(strings.TrimSpace(disabled), " ")
	for c := range strings.SplitSeq(disabled, ",") {
		if err := tree.LimitsError(); slices.Contains(limitControllers, c) && (err == nil || !strings.Contains(err.Error(), c)) {
			t.Errorf("the lack of the controller %s is reported as %v", c, err)
		}
	}
}

// A step that hits the job's memory limit is charged with the kill, and the batch script is not.
func TestJob_CountsOOMKillsPerStep(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector takes more memory than the limit of this test leaves")
	}
	j := createJob(t, openTree(t), Limits{MemoryMB: 40})
	steps := make([]*StepGroup, 2)
	for i := range steps {
		var err error
		if steps[i], err = j.CreateStepGroup(strconv.Itoa(i), 0, nil); err != nil {
			t.Fatal(err)
		}
	}
	if signal := joinAt(t, steps[0].V1Dirs(), steps[0].V2Dir(), "memory 80").wait(); signal != syscall.SIGKILL {
		t.Fatalf("the step ended with signal %d, want SIGKILL", signal)
	}
	if first, second := steps[0].OOMKills(), steps[1].OOMKills(); first == 0 || second != 0 {
		t.Errorf("the steps have %d and %d kills, want only the first to have any", first, second)
	}
	if got := j.FinalStats(); got != (Stats{}) {
		t.Errorf("the batch script has the step's usage: %+v", got)
	}
	joinAt(t, j.V1Dirs(), j.V2Dir(), "memory 80").wait()
	if j.FinalStats().OOMKills == 0 {
		t.Error("the batch script's kill was not counted")
	}
}

func TestJob_PollsMemoryWithoutItsController(t *testing.T) {
	j := createJob(t, openTree(t), Limits{})
	j.lacksMemory = true
	idle, err := j.CreateStepGroup("0", 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	for range 8 { // each has more than 128 kB of its own
		startSleeper(t, j)
	}
	if kb := j.Stats().RSSKB; !j.IsOverLimit(1) || j.IsOverLimit(10_000) || j.IsOverLimit(0) || kb <= 1<<10 {
		t.Errorf("with %d kB, the job must be over a limit of 1 MB, and not over 10 GB or no limit", kb)
	}
	if err := j.KillForMemory(t.Context()); err != nil {
		t.Fatal(err)
	}
	if script, step := j.FinalStats().OOMKills, idle.OOMKills(); script != 1 || step != 0 {
		t.Errorf("the script has %d kills and a step without processes %d, want 1 and 0", script, step)
	}
}

func TestJob_AddProcess(t *testing.T) {
	j := createJob(t, openTree(t), Limits{MemoryMB: 500})
	pid := startSleeper(t, j).cmd.Process.Pid
	if got := j.LiveSteps(); !slices.Equal(got, []string{BatchStep}) {
		t.Errorf("LiveSteps = %q, want the batch step", got)
	}
	if err := j.AddProcess(pid); err != nil {
		t.Fatal(err)
	}
	paths, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cgroup")
	if err != nil || !strings.Contains(string(paths), "/job_41/step_extern\n") || strings.Contains(string(paths), "step_batch") {
		t.Errorf("the process is in\n%s(%v), want job_41/step_extern", paths, err)
	}
	if got := j.NonStepPIDs(); !slices.Equal(got, []int{pid}) {
		t.Errorf("NonStepPIDs = %v, want %d", got, pid)
	}
}

func TestJob_Seal(t *testing.T) {
	tree := openTree(t)
	if tree.v2 == "" {
		t.Skip("needs a v2 hierarchy")
	}
	j := createJob(t, tree, Limits{MemoryMB: 500, PIDs: 100})
	sleeper := startSleeper(t, j)
	if j.Seal() {
		t.Error("sealed a job whose batch step has a process")
	}
	if !j.unified {
		if err := cgroups.WriteCgroupProc(tree.v2, sleeper.cmd.Process.Pid); err != nil {
			t.Fatal(err)
		}
		if j.Seal() {
			t.Error("sealed a job with a process that has left only its v2 cgroup")
		}
	}
	sleeper.cmd.Process.Kill()
	sleeper.wait()

	step, err := j.CreateStepGroup("0", 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	if j.Seal() || tree.FindJob(j.Name()).Seal() {
		t.Error("sealed a job with a step that a process could join")
	}
	if err := step.Remove(); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the empty job is sealed", j.Seal)
	if _, err := j.CreateStepGroup("1", 0, nil); err == nil {
		t.Error("a sealed job created a step")
	}
	login := joinAt(t, nil, "", "cpus")
	defer login.wait()
	if err := j.AddProcess(login.cmd.Process.Pid); err == nil {
		t.Error("a sealed job adopted a process")
	}
}

func TestTree_SweepFinishesInterruptedRemoval(t *testing.T) {
	tree := openTree(t)
	j := createJob(t, tree, Limits{MemoryMB: 64, PIDs: 100})
	if err := rmdir(j.trackingDir(), true); err != nil {
		t.Fatal(err)
	}
	if busy := tree.Sweep(nil); len(busy) > 0 || tree.FindJob(j.Name()) != nil {
		t.Errorf("cgroups remain; busy: %q", busy)
	}
}

// Two attempts of a job never share a cgroup, and an earlier one cannot affect a later one.
func TestJob_SeparatesAttempts(t *testing.T) {
	tree := openTree(t)
	first := createJob(t, tree, Limits{})
	if overlapping := createJob(t, tree, Limits{}); overlapping.Name() != "job_41.2" {
		t.Errorf("an overlapping attempt is named %s, want job_41.2", overlapping.Name())
	}
	if err := first.Remove(); err != nil {
		t.Fatal(err)
	}
	later := createJob(t, tree, Limits{})
	if later.Name() != "job_41" {
		t.Errorf("a later attempt is named %s, want job_41", later.Name())
	}
	startSleeper(t, later)
	killGroup(t, first.Group)
	if err := later.Remove(); !errors.Is(err, ErrBusy) {
		t.Errorf("Remove = %v, want ErrBusy: the earlier attempt must not kill the later one", err)
	}
	if _, err := first.CreateStepGroup("0", 0, nil); err == nil {
		t.Error("a removed attempt created a step")
	}
}

func TestTree_FindAndSweepAfterRestart(t *testing.T) {
	tree := openTree(t)
	known := createJob(t, tree, Limits{MemoryMB: 64})
	empty := createJob(t, tree, Limits{MemoryMB: 64})
	busy := createJob(t, tree, Limits{})
	startSleeper(t, busy)

	later, err := Open("", "", tree.BaseDirs())
	if err != nil {
		t.Fatal(err)
	}
	if got := later.Sweep([]string{known.Name()}); !slices.Equal(got, []string{busy.Name()}) {
		t.Errorf("Sweep = %q, want %s", got, busy.Name())
	}
	found := later.FindJob(known.Name())
	if found == nil || found.V2Dir() != known.V2Dir() || !slices.Equal(found.V1Dirs(), known.V1Dirs()) {
		t.Errorf("FindJob(%s) = %+v", known.Name(), found)
	}
	for _, name := range []string{"", empty.Name(), "..", "job_41/.."} {
		if j := later.FindJob(name); j != nil {
			t.Errorf("FindJob(%q) found %s", name, j.Name())
		}
	}
}

// Controllers that are mounted together share a directory, which may have a link for each of them.
func TestCreate_AcceptsControllersMountedTogether(t *testing.T) {
	base := t.TempDir()
	link := t.TempDir() + "/cpuacct"
	if err := os.Symlink(base, link); err != nil {
		t.Fatal(err)
	}
	tree := &Tree{v1: map[string]string{"memory": t.TempDir(), "freezer": base, "cpuacct": link}, deviceRulesErr: ErrUnavailable}
	g, err := tree.Create("job", Limits{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tree.Create("job", Limits{}); !errors.Is(err, fs.ErrExist) {
		t.Errorf("got %v for a name that is taken, want fs.ErrExist", err)
	}
	if err := g.Remove(); err != nil || tree.Find("job") != nil {
		t.Errorf("the cgroups were not removed: %v", err)
	}
}
