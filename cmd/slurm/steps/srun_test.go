package steps

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/job"
	"muster/slurm/opt"
)

// A step in srun's own allocation gets the resources that the allocation was requested with.
func TestStepRequest_InOwnAllocation(t *testing.T) {
	in := &cli.Invocation{Name: "srun", Args: []string{"--gres=gpu:1", "-c2", "true"}, Stderr: &bytes.Buffer{}, Getenv: func(string) (string, bool) { return "", false }, Dir: "/", Now: time.Now}
	command, _ := newStepCommand(in, opt.Srun)
	command.allocated = true
	command.clearJobOptions()
	if r := command.stepRequest(7); r.NoGRES || !r.OwnJob {
		t.Errorf("got %+v, want OwnJob without NoGRES", r)
	}
}

// The options of every component are finalized, not only those of the first.
func TestNewStepCommand_FinishesAllComponents(t *testing.T) {
	in := &cli.Invocation{Name: "salloc", Args: strings.Fields("--mem=100 : --mem=50 -w n3 true"), Stderr: &bytes.Buffer{}, Getenv: func(string) (string, bool) { return "", false }, Dir: "/", Now: time.Now}
	command, _ := newStepCommand(in, opt.Salloc)
	second := &command.others[0].opts.Job
	if second.Memory.MB != 50 || len(second.Placement.Nodes) != 1 {
		t.Errorf("the second component asks for %d MB on %v", second.Memory.MB, second.Placement.Nodes)
	}
}

// Inside a batch script, srun combines the job's variables with its own options as Slurm 26.05
// does.
func TestStepRequest_InBatchJob(t *testing.T) {
	shaped := map[string]string{"SLURM_JOB_ID": "7", "SLURM_NTASKS": "8", "SLURM_JOB_NUM_NODES": "2", "SLURM_NTASKS_PER_NODE": "4"}
	withGPUs := map[string]string{"SLURM_JOB_ID": "7", "SLURM_NTASKS": "2", "SLURM_GPUS_PER_NODE": "2"}
	gpuPerTask := map[string]string{"SLURM_JOB_ID": "7", "SLURM_NTASKS": "2", "SLURM_GPUS_PER_TASK": "1", "SLURM_TRES_PER_TASK": "gres/gpu=1"}
	wide := map[string]string{"SLURM_JOB_ID": "7", "SLURM_JOB_NUM_NODES": "2", "SLURM_CPUS_PER_TASK": "2"}
	for _, c := range []struct {
		job           map[string]string
		options, want string
	}{
		{shaped, "", "8 tasks, 4 per node"},
		{shaped, "-N1", "0 tasks, 4 per node"},
		{shaped, "-N2 --ntasks-per-node=1", "0 tasks, 1 per node"},
		{shaped, "--ntasks-per-node=1", "8 tasks, 0 per node, warning"},
		{shaped, "-N1 -n1", "1 tasks, 4 per node"},
		{shaped, "--gres=none", "8 tasks, 4 per node, no GRES"},
		{map[string]string{"SLURM_JOB_ID": "7", "SLURM_GPUS": "2"}, "--gres=none", "0 tasks, 0 per node, no GRES"},
		{withGPUs, "--gpus-per-task=1 --gpus-per-node=0", "2 tasks, 0 per node"},
		{withGPUs, "--tres-per-task=gres/gpu=1 --gpus-per-node=0", "2 tasks, 0 per node"},
		{withGPUs, "--gpus-per-node=0", "2 tasks, 0 per node, no GRES"},
		{withGPUs, "--gpus-per-task=0", "2 tasks, 0 per node"}, // the per-node count still applies
		{gpuPerTask, "--gpus-per-task=0", "2 tasks, 0 per node, no GRES"},
		{gpuPerTask, "--tres-per-task=gres/gpu=0", "2 tasks, 0 per node, no GRES"},
		{gpuPerTask, "--gpus-per-task=0 --gpus=1", "2 tasks, 0 per node"},
		{wide, "", "0 tasks, 0 per node, as many as fit"},
		{wide, "-n1", "1 tasks, 0 per node, warning"}, // the job has more nodes than tasks
	} {
		var stderr bytes.Buffer
		getenv := func(name string) (string, bool) {
			v, ok := c.job[name]
			return v, ok
		}
		in := &cli.Invocation{Name: "srun", Args: append(strings.Fields(c.options), "true"), Stderr: &stderr, Getenv: getenv, Dir: "/", Now: time.Now}
		command, code := newStepCommand(in, opt.Srun)
		if command == nil {
			t.Fatalf("srun %s: exit code %d: %s", c.options, code, stderr.String())
		}
		r := command.stepRequest(7)
		got := fmt.Sprintf("%d tasks, %d per node", r.Tasks, r.TasksPerNode)
		for _, f := range []struct {
			is   bool
			text string
		}{{stderr.Len() > 0, ", warning"}, {r.FillCPUs, ", as many as fit"}, {r.NoGRES, ", no GRES"}} {
			if f.is {
				got += f.text
			}
		}
		if got != c.want {
			t.Errorf("srun %s: %s, want %s", c.options, got, c.want)
		}
	}
}

func TestStepRequest_TakesThreadsFromItsOwnComponent(t *testing.T) {
	first := map[string]string{"SLURM_JOB_ID": "7", "SLURM_THREADS_PER_CORE": "1", "SLURM_NTASKS_PER_CORE": "1"}
	getenv := func(name string) (string, bool) {
		v, ok := first[name]
		return v, ok
	}
	in := &cli.Invocation{Name: "srun", Args: []string{"--het-group=1", "true"}, Stderr: &bytes.Buffer{}, Getenv: getenv, Dir: "/", Now: time.Now}
	command, _ := newStepCommand(in, opt.Srun)
	command.sizeToComponent(&api.JobRecord{Het: api.JobHet{Offset: 1}, Request: &job.Request{}, Alloc: &job.Allocation{}})
	if r := command.stepRequest(8); r.ThreadsPerCore != 0 || r.TasksPerCore != 0 {
		t.Errorf("got %d threads and %d tasks per core, want no limits", r.ThreadsPerCore, r.TasksPerCore)
	}
}

func TestParseHetGroups(t *testing.T) {
	for text, want := range map[string]string{
		"0": "[0]", "0,1": "[0 1]", "2,0-1": "[0 1 2]", "1,1": "[1]", "x": "error", "": "error", "1-": "error", "70000": "error",
	} {
		got := "error"
		if list, err := parseHetGroups(text); err == nil {
			got = fmt.Sprint(list)
		}
		if got != want {
			t.Errorf("--het-group=%s: %s, want %s", text, got, want)
		}
	}
}

func TestExitLine(t *testing.T) {
	for _, c := range []struct {
		tasks []uint32
		want  string
	}{
		{[]uint32{3}, "n1: task 3: Killed"},
		{[]uint32{3, 0, 1}, "n1: tasks 0-1,3: Killed"},
		{[]uint32{10, 9, 2}, "n1: tasks 2,9-10: Killed"},
	} {
		l := exitLine{node: "n1", text: "Killed", tasks: c.tasks}
		if got := l.String(); got != c.want {
			t.Errorf("tasks %v: %q, want %q", c.tasks, got, c.want)
		}
	}
}

// If srun's input is /dev/null, the tasks open it themselves and no input is forwarded.
func TestOpenInput_DevNull(t *testing.T) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	other, err := os.Open("/dev/zero")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	for _, c := range []struct {
		stdin    *os.File
		terminal bool
		want     string
	}{{null, false, os.DevNull}, {null, true, ""}, {other, false, ""}} {
		s := &stepRunner{cmd: &StepCommand{In: &cli.Invocation{Stdin: c.stdin}}, start: &api.StepStart{Terminal: c.terminal}, grant: &api.Grant{Tasks: 1}}
		if err := s.openInput(""); err != nil || s.start.Stdin != c.want || (s.input == nil) != (c.want != "") {
			t.Errorf("%s, terminal %v: the tasks open %q, srun reads %v (%v)", c.stdin.Name(), c.terminal, s.start.Stdin, s.input, err)
		}
	}
}
