package env

import (
	"slices"
	"strings"
	"testing"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
)

// batchJob returns a sample array task with two nodes, four tasks and two GPUs per node.
func batchJob() *Job {
	return &Job{
		ID: 1, ArrayJob: 1, ArrayTask: 4, Bounds: job.ArrayBounds{Count: 2, Min: 3, Max: 4, Step: 1}, SLUID: "s2EHM8QDK31800",
		Cluster: "peer", Name: "envjob", Partition: "gpu", Account: "optics", QOS: "normal", User: "alice", UID: 1003, GID: 1003,
		Request: &job.Request{
			Size: job.Size{MinNodes: 2, MaxNodes: 2, Tasks: 4, CPUsPerTask: 2}, Memory: job.Memory{Per: job.MemoryPerNode, MB: 1024},
			GRES:  job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Count: 2}}},
			Batch: job.Batch{SubmitDir: "/home/alice/work", SubmitHost: "ctl1"},
		},
		Nodes: []NodeTasks{{"n03", 6, 3}, {"n04", 2, 1}}, Node: "n03", Address: "top.s1.n03", AddressPattern: "switch.switch.node",
		Task:    job.TaskSize{CPUs: 2, Memory: job.Memory{Per: job.MemoryPerNode, MB: 1024}},
		Devices: []DeviceIDs{{"gpu", 2, bitset.Of(0, 1)}}, Visible: VisibleDevices([]Device{{Name: "gpu", Assigned: true}, {Name: "gpu", Index: 1, Assigned: true}}, false),
		Start: 1796082344000, End: 1796082644000,
	}
}

// TestForBatchScript compares the result with the environment that Slurm 26.05 gave the same job,
// minus installation-specific variables.
func TestForBatchScript(t *testing.T) {
	want := strings.Fields(`CUDA_VISIBLE_DEVICES=0,1 ENVIRONMENT=BATCH GPU_DEVICE_ORDINAL=0,1 HOSTNAME=n03 SLURMD_NODENAME=n03
SLURM_ARRAY_JOB_ID=1 SLURM_ARRAY_TASK_COUNT=2 SLURM_ARRAY_TASK_ID=4 SLURM_ARRAY_TASK_MAX=4 SLURM_ARRAY_TASK_MIN=3
SLURM_ARRAY_TASK_STEP=1 SLURM_CLUSTER_NAME=peer SLURM_CPUS_ON_NODE=6 SLURM_CPUS_PER_TASK=2 SLURM_GPUS_ON_NODE=2 SLURM_GTIDS=0
SLURM_JOBID=1 SLURM_JOB_ACCOUNT=optics SLURM_JOB_CPUS_PER_NODE=6,2 SLURM_JOB_END_TIME=1796082644 SLURM_JOB_EXCLUSIVE=NO
SLURM_JOB_GID=1003 SLURM_JOB_GPUS=0,1 SLURM_JOB_ID=1 SLURM_JOB_NAME=envjob SLURM_JOB_NODELIST=n[03-04] SLURM_JOB_NUM_NODES=2
SLURM_JOB_OVERSUBSCRIBE=NO SLURM_JOB_PARTITION=gpu SLURM_JOB_QOS=normal SLURM_JOB_SLUID=s2EHM8QDK31800
SLURM_JOB_START_TIME=1796082344 SLURM_JOB_UID=1003 SLURM_JOB_USER=alice SLURM_LOCALID=0 SLURM_MEM_PER_NODE=1024 SLURM_NNODES=2
SLURM_NODEID=0 SLURM_NODELIST=n[03-04] SLURM_NPROCS=4 SLURM_NTASKS=4 SLURM_OOM_KILL_STEP=0 SLURM_PRIO_PROCESS=0 SLURM_PROCID=0
SLURM_STEPID=-5 SLURM_STEP_ID=-5 SLURM_SUBMIT_DIR=/home/alice/work SLURM_SUBMIT_HOST=ctl1 SLURM_TASKS_PER_NODE=3,1
SLURM_TRES_PER_TASK=cpu=2 TMPDIR=/tmp`)
	ours := []string{"ROCR_VISIBLE_DEVICES=0,1", "ZE_AFFINITY_MASK=0,1", "SLURM_TOPOLOGY_ADDR=top.s1.n03", "SLURM_TOPOLOGY_ADDR_PATTERN=switch.switch.node"}
	got := ForBatchScript(batchJob(), nil)
	slices.Sort(got)
	want = append(want, ours...)
	slices.Sort(want)
	for _, v := range want {
		if !slices.Contains(got, v) {
			t.Errorf("missing %s", v)
		}
	}
	for _, v := range got {
		if !slices.Contains(want, v) {
			t.Errorf("unexpected %s", v)
		}
	}
}

func TestForBatchScript_ShowsTheResolvedSizeOfTasks(t *testing.T) {
	perCPU := func(mb uint64) job.Memory { return job.Memory{Per: job.MemoryPerCPU, MB: mb} }
	for _, tt := range []struct {
		name    string
		request job.Request
		task    job.TaskSize
		want    string
	}{
		{"default per CPU", job.Request{}, job.TaskSize{Memory: perCPU(100)}, "SLURM_MEM_PER_CPU=100"},
		{"default per node", job.Request{}, job.TaskSize{Memory: job.Memory{Per: job.MemoryPerNode, MB: 900}}, "SLURM_MEM_PER_NODE=900"},
		{"default per GPU", job.Request{}, job.TaskSize{CPUsPerGPU: 4, Memory: job.Memory{Per: job.MemoryPerGPU, MB: 900}}, ""},
		{"share of the GPUs", job.Request{}, job.TaskSize{Memory: perCPU(100), HasGPUMemory: true}, ""},
		{"all memory", job.Request{}, job.TaskSize{Memory: job.Memory{Per: job.MemoryPerNode}}, ""},
		{"CPUs added to the user's", job.Request{Size: job.Size{CPUsPerTask: 2}, Memory: perCPU(600), GRES: job.GRESRequest{TaskText: "cpu=2"}},
			job.TaskSize{CPUs: 4, Memory: perCPU(300)}, "SLURM_CPUS_PER_TASK=4 SLURM_TRES_PER_TASK=cpu=4 SLURM_MEM_PER_CPU=300"},
		{"CPUs that the user did not count", job.Request{Memory: perCPU(600)}, job.TaskSize{CPUs: 2, Memory: perCPU(300)}, "SLURM_MEM_PER_CPU=300"},
		{"the site's tasks per core", job.Request{}, job.TaskSize{TasksPerCore: 1}, ""},
	} {
		j := batchJob()
		j.Request, j.Task = &tt.request, tt.task
		got := slices.DeleteFunc(ForBatchScript(j, nil), func(v string) bool {
			return !strings.Contains(v, "_PER_") || strings.Contains(v, "S_PER_NODE")
		})
		if got := strings.Join(got, " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestForBatchScript_SimpleJob(t *testing.T) {
	j := batchJob()
	j.ArrayJob = 0
	j.Devices = nil
	j.Visible = nil
	j.Restarts = 2
	j.End = 0
	j.Nodes = []NodeTasks{{"n1", 2, 0}}
	j.Task = job.TaskSize{Memory: job.Memory{Per: job.MemoryPerCPU, MB: 100}}
	j.Request = &job.Request{Batch: job.Batch{Export: "NONE", GetUserEnv: true}, Placement: job.Placement{Segment: 2}}
	env := ForBatchScript(j, []string{"A=1", "SLURM_JOB_ID=77", "TMPDIR=/scratch", "bad"})
	for _, v := range []string{
		"A=1", "SLURM_JOB_ID=1", "TMPDIR=/scratch", "SLURM_RESTART_COUNT=2", "SLURM_MEM_PER_CPU=100", "SLURM_TASKS_PER_NODE=1",
		"SLURM_JOB_CPUS_PER_NODE=2", "SLURM_EXPORT_ENV=NONE", "SLURM_GET_USER_ENV=1", "SLURM_JOB_END_TIME=1827618344", "SLURM_JOB_SEGMENT_SIZE=2",
	} {
		if !slices.Contains(env, v) {
			t.Errorf("missing %s", v)
		}
	}
	seen := make(map[string]bool)
	for _, v := range env {
		name, _, _ := strings.Cut(v, "=")
		if seen[name] {
			t.Errorf("%s is set twice", name)
		}
		seen[name] = true
		for _, never := range []string{"SLURM_NTASKS", "SLURM_NPROCS", "SLURM_CPUS_PER_TASK", "SLURM_ARRAY", "CUDA", "bad"} {
			if strings.HasPrefix(name, never) {
				t.Errorf("%s is set", v)
			}
		}
	}
}

func TestForBatchScript_GPUOptions(t *testing.T) {
	j := batchJob()
	j.Request = &job.Request{Memory: job.Memory{Per: job.MemoryPerGPU, MB: 64}, GRES: job.GRESRequest{
		PerJob: gres.Spec{{Name: "gpu", Count: 2}}, PerTask: gres.Spec{{Name: "gpu", Type: "a100", Count: 1}}, CPUsPerGPU: 2}}
	j.Task = j.Request.TaskSize()
	env := ForBatchScript(j, nil)
	for _, v := range []string{"SLURM_GPUS=2", "SLURM_CPUS_PER_GPU=2", "SLURM_MEM_PER_GPU=64", "SLURM_TRES_PER_TASK=gres/gpu:a100=1"} {
		if !slices.Contains(env, v) {
			t.Errorf("missing %s", v)
		}
	}
}

func TestCompressCounts(t *testing.T) {
	for want, counts := range map[string][]uint32{"": nil, "1": {1}, "2(x3),1": {2, 2, 2, 1}, "1,2,1": {1, 2, 1}, "72(x2)": {72, 72}} {
		if got := CompressCounts(counts); got != want {
			t.Errorf("%v: got %s, want %s", counts, got, want)
		}
	}
}

func TestForBatchScript_HetJob(t *testing.T) {
	j := batchJob()
	j.Het = HetJob{Size: 2, Components: []HetComponent{
		{ID: 4, Name: "geo", Account: "optics", Partition: "main", QOS: "normal", Nodes: []NodeTasks{{"n04", 2, 2}}},
		{ID: 5, Name: "geo", Partition: "gpu", Nodes: []NodeTasks{{"n03", 1, 1}}},
	}}
	env := ForBatchScript(j, nil)
	for _, v := range []string{
		"SLURM_HET_SIZE=2", "SLURM_JOB_ID_HET_GROUP_0=4", "SLURM_JOB_ID_PACK_GROUP_1=5", "SLURM_JOB_NODELIST_HET_GROUP_1=n03",
		"SLURM_JOB_CPUS_PER_NODE_HET_GROUP_0=2", "SLURM_JOB_PARTITION_HET_GROUP_1=gpu", "SLURM_TASKS_PER_NODE_HET_GROUP_0=2",
	} {
		if !slices.Contains(env, v) {
			t.Errorf("missing %s", v)
		}
	}
}

// The result matches what Slurm 26.05 gives a shell in a heterogeneous allocation. The first
// component's values must not appear without a suffix.
func TestForAllocation_HetJob(t *testing.T) {
	j := batchJob()
	j.Het = HetJob{Size: 2, Components: []HetComponent{
		{ID: 4, Partition: "main", Nodes: []NodeTasks{{"n04", 4, 2}}, Request: &job.Request{Size: job.Size{CPUsPerTask: 2}, Memory: job.Memory{Per: job.MemoryPerNode, MB: 100}}},
		{ID: 5, Partition: "main", Nodes: []NodeTasks{{"n02", 1, 1}, {"n03", 1, 1}}, Request: &job.Request{Size: job.Size{TasksPerNode: 1}, Memory: job.Memory{Per: job.MemoryPerNode, MB: 50}}},
	}}
	for i := range j.Het.Components {
		c := &j.Het.Components[i]
		c.Task = c.Request.TaskSize()
	}
	env := ForAllocation(j, nil)
	for _, v := range []string{
		"SLURM_HET_SIZE=2", "SLURM_PACK_SIZE=2", "SLURM_NTASKS=4", "SLURM_NPROCS=4", "SLURM_NTASKS_HET_GROUP_1=2", "SLURM_NNODES_HET_GROUP_1=2",
		"SLURM_NODELIST_HET_GROUP_1=n[02-03]", "SLURM_MEM_PER_NODE_HET_GROUP_0=100", "SLURM_MEM_PER_NODE_HET_GROUP_1=50", "SLURM_CPUS_PER_TASK_HET_GROUP_0=2",
		"SLURM_TRES_PER_TASK_HET_GROUP_0=cpu=2", "SLURM_NTASKS_PER_NODE_HET_GROUP_1=1", "SLURM_JOBID_HET_GROUP_1=5",
	} {
		if !slices.Contains(env, v) {
			t.Errorf("missing %s", v)
		}
	}
	for _, v := range env {
		switch name, _, _ := strings.Cut(v, "="); name {
		case "SLURM_JOB_NODELIST", "SLURM_MEM_PER_NODE", "SLURM_CPUS_PER_TASK", "SLURM_TASKS_PER_NODE", "SLURM_JOB_NUM_NODES":
			t.Errorf("%s is set without a component suffix", v)
		}
	}
}
