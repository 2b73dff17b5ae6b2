package steps

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/api/pb"
	"muster/internal/bitset"
	"muster/job"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
	"muster/noded/host/inventory"
	"muster/noded/host/processors"
)

// newTestStep returns step 7.2 with the given ranks on a node that has 4 GPUs and 4 cores of two
// threads. Core c has the CPUs c and c+4. The job holds the cores 1 and 2, and the GPUs 2 and 3.
func newTestStep(t *testing.T, ranks ...uint32) *step {
	inv := &inventory.Inventory{}
	for i := range 4 {
		inv.Machine = append(inv.Machine, processors.CPU{ID: i, Core: i}, processors.CPU{ID: i + 4, Core: i})
		inv.Devices = append(inv.Devices, inventory.Device{Name: "gpu", Index: uint32(i), File: fmt.Sprint("/dev/nvidia", i)})
	}
	inv.Layout = processors.Layout(inv.Machine)
	resources := &pb.NodeResources{Cores: []uint32{1, 2}, Devices: []*pb.AllocatedGres{{Name: "gpu", Count: 2, Index: []uint32{2, 3}}}}
	st := &step{
		runner:    &Runner{cfg: Config{Node: "n1.example.com", Inventory: func() *inventory.Inventory { return inv }, Log: slog.New(slog.DiscardHandler)}},
		job:       &Job{Launch: &pb.Launch{User: "alice", Uid: uint32(os.Getuid()), Gid: uint32(os.Getgid()), Resources: resources}, Hooks: &hook.Attempt{}},
		grant:     &api.Grant{Job: 7, Step: 2},
		nodeGrant: &api.GrantNode{Tasks: ranks},
		start:     &api.StepStart{Dir: "/project", Programs: []api.Program{{Args: []string{"true"}}}},
		dir:       t.TempDir(),
		events:    newEventQueue(0),
		bindings:  make([]binding, len(ranks)),
	}
	for local, rank := range ranks {
		st.tasks = append(st.tasks, &task{step: st, rank: rank, local: uint32(local)})
	}
	return st
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// srun(1), MULTIPLE PROGRAM CONFIGURATION: %t is the task number, and %o its offset in the range.
func TestCommandLine_MultiProg(t *testing.T) {
	st := newTestStep(t, 0, 5, 9)
	st.start.Programs = []api.Program{{Ranks: []uint32{0}, Args: []string{"server"}}, {Ranks: []uint32{4, 5}, Args: []string{"worker%t", "%o/%t"}}}
	for i, want := range []string{"server", "worker5 1/5", ""} {
		if got, err := st.tasks[i].commandLine(); strings.Join(got, " ") != want || (err != nil) != (want == "") {
			t.Errorf("task %d: got %q and error %v, want %q", st.tasks[i].rank, got, err, want)
		}
	}
}

// srun(1), FILENAME PATTERN. The step is the second component of a heterogeneous step.
func TestExpandPath(t *testing.T) {
	st := newTestStep(t, 3)
	st.nodeIndex = 1
	st.start.NodeOffset = 4
	st.start.TaskOffset = 10
	for pattern, want := range map[string]string{"": "", "%j.%s-%3t": "/project/7.2-013", "/log/%u/%N.%n": "/log/alice/n1.5", `\%t`: "/project/%t"} {
		if got := st.tasks[0].expandPath(pattern); got != want {
			t.Errorf("%q: got %q, want %q", pattern, got, want)
		}
	}
}

func TestEnvironment(t *testing.T) {
	both := []job.GRESShare{{Name: "gpu", Count: 2, Index: bitset.Of(2, 3)}}
	for _, tt := range []struct {
		name    string
		prepare func(*step)
		want    string // -NAME means that an inherited value is removed
	}{
		{"ranks", func(*step) {}, "SLURM_PROCID=5 SLURM_LOCALID=1 SLURM_GTIDS=3,5 SLURM_NODEID=0"},
		{"heterogeneous", func(st *step) { st.start.TaskOffset, st.start.NodeOffset = 10, 2 }, "SLURM_PROCID=15 SLURM_LOCALID=1 SLURM_GTIDS=13,15 SLURM_NODEID=2"},
		{"without the job's GPUs", func(*step) {}, "-CUDA_VISIBLE_DEVICES -SLURM_GPUS_ON_NODE -SLURM_STEP_GPUS"},
		{"in a component without devices", func(st *step) { st.job.Launch.Resources.Devices = nil }, "-SLURM_GPUS_ON_NODE -SLURM_STEP_GPUS -SLURM_SHARDS_ON_NODE"},
		{"shared GPUs", func(st *step) { st.nodeGrant.Devices = both }, "CUDA_VISIBLE_DEVICES=2,3 SLURM_STEP_GPUS=2,3 SLURM_GPUS_ON_NODE=2"},
		{"renumbered in a cgroup", func(st *step) {
			st.nodeGrant.Devices = both
			st.runner.cfg.RestrictsDevices = true
		}, "CUDA_VISIBLE_DEVICES=0,1 SLURM_STEP_GPUS=2,3"},
		{"one GPU per task", func(st *step) {
			st.nodeGrant.Devices = both
			st.nodeGrant.PerTask = []job.GRESShare{{Name: "gpu", Count: 1}}
		}, "CUDA_VISIBLE_DEVICES=3 SLURM_GPUS_ON_NODE=2 SLURMD_TRES_BIND=gres/gpu:per_task:1"},
		{"interactive step", func(st *step) {
			st.nodeGrant.Devices = both
			st.grant.Step = job.InteractiveStep
		}, "SLURM_JOB_GPUS=2,3"},
		{"default TMPDIR", func(st *step) { st.start.Env = []byte("MY_TMPDIR=/a\x00") }, "TMPDIR=/tmp"},
		{"own TMPDIR", func(st *step) { st.start.Env = []byte("A=1\x00TMPDIR=/a\x00") }, "TMPDIR=/a"},
	} {
		st := newTestStep(t, 3, 5)
		st.runner.memoryQuota = newQuota("bytes", 1<<30)
		tt.prepare(st)
		must(t, st.buildSharedData())
		entries, unset := st.tasks[1].environment(nil)
		set := strings.Split(string(entries), "\x00")
		for _, want := range strings.Fields(tt.want) {
			name, _, _ := strings.Cut(strings.TrimPrefix(want, "-"), "=")
			if wantsUnset := want[0] == '-'; slices.Contains(unset, name) != wantsUnset || !wantsUnset && !slices.Contains(set, want) {
				t.Errorf("%s: got %q without %q, want %s", tt.name, set, unset, want)
			}
		}
	}
}

// execve(2) also counts a pointer for each string, so many empty ones must not pass as small.
func TestBuildSharedData_RejectsWhatCannotBeExecuted(t *testing.T) {
	for name, start := range map[string]*api.StepStart{
		"variables": {Env: make([]byte, 1<<20), Programs: []api.Program{{Args: []string{"true"}}}},
		"arguments": {Programs: []api.Program{{Args: make([]string, 1<<20)}}},
	} {
		st := newTestStep(t, 0)
		st.runner.memoryQuota = newQuota("bytes", 1<<40)
		st.start = start
		if err := st.buildSharedData(); err == nil {
			t.Errorf("a million empty %s were accepted", name)
		}
	}
}

func TestBindTasks(t *testing.T) {
	for _, tt := range []struct {
		name, bind string
		prepare    func(*step)
		cpus       string // of both tasks
		report     string // of the first task
	}{
		{"cores", "cores", func(*step) {}, "[1 5] [2 6]", ""},
		{"verbose map", "verbose,map_cpu:6,1", func(st *step) { st.nodeGrant.Cores = bitset.Of(0, 1, 2, 3) }, "[6] [1]", "cpu-bind=MAP"},
		{"unbound", "none", func(*step) {}, "[] []", ""},
		{"unbound in a part of the job", "none", func(st *step) { st.nodeGrant.Cores = bitset.Of(2) }, "[2 6] [2 6]", ""},
		{"cores that the machine lacks", "cores", func(st *step) { st.nodeGrant.Cores = bitset.Of(3, 4) }, "[] []", "tasks are not bound"},
	} {
		st := newTestStep(t, 0, 1)
		st.start.CPUBind = tt.bind
		st.grant.Task.CPUs = 1
		tt.prepare(st)
		must(t, st.bindTasks())
		first := st.bindings[0]
		if got := fmt.Sprint(first.cpus, st.bindings[1].cpus); got != tt.cpus || !strings.Contains(first.report, tt.report) || tt.report == "" && first.report != "" {
			t.Errorf("%s: got %s and %q, want %s and %q", tt.name, got, first.report, tt.cpus, tt.report)
		}
	}
}

// oomTracker is a ProcTracker that has seen that many out-of-memory kills.
type oomTracker uint64

func (oomTracker) NonStepMemory() cgroup.Memory { return cgroup.Memory{} }
func (oomTracker) NonStepPIDs() []int           { return nil }
func (n oomTracker) OOMKills() uint64           { return uint64(n) }

func TestCompleteExit_BlamesTasksForOOMKills(t *testing.T) {
	ok, failed, killed, childKilled := api.TaskExit{}, api.TaskExit{Status: 1}, api.TaskExit{Signal: 9}, api.TaskExit{Status: 137}
	for _, tt := range []struct {
		name   string
		kills  oomTracker
		exits  []api.TaskExit
		blamed []int
	}{
		{"killed for another reason", 0, []api.TaskExit{killed, childKilled, failed}, nil},
		{"each killed task", 2, []api.TaskExit{killed, failed, childKilled, ok}, []int{0, 2}},
		{"else the first to fail", 1, []api.TaskExit{ok, failed, failed}, []int{1}},
		{"else the last to exit", 1, []api.TaskExit{ok, ok}, []int{1}},
	} {
		st := newTestStep(t, make([]uint32, len(tt.exits))...)
		st.job.Tracker = tt.kills
		for i, exit := range tt.exits {
			want := exit
			if slices.Contains(tt.blamed, i) {
				want = api.TaskExit{Signal: job.OOMSignal}
			}
			if isLast := st.completeExit(&exit); exit.Status != want.Status || exit.Signal != want.Signal || isLast != (i == len(tt.exits)-1) {
				t.Errorf("%s: exit %d is %d:%d (last: %v), want %d:%d", tt.name, i, exit.Status, exit.Signal, isLast, want.Status, want.Signal)
			}
		}
	}
}
