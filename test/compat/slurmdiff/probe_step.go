package slurmdiff

import (
	_ "embed"
	"fmt"
	"strings"
)

//go:embed testdata/step.sh
var stepLibrary string

// stepSuite compares the whole environment of every task, and that of the batch script or of
// salloc's command, for job options crossed with step options. Each probe is one job with many steps.
func stepSuite() probeSuite {
	s := probeSuite{name: "step", sample: 12, known: stepDifferences()}
	add := func(command, options string, steps []string) {
		name := strings.TrimSpace(command + " " + options)
		s.probes = append(s.probes, newProbe(s.name, name, stepScript(command, options, steps)))
	}
	add("sbatch", "-w n[1-2] -N2 --ntasks-per-node=2 -c2", environmentSteps())
	add("salloc", "-w n[1-2] -N2 -n16", environmentSteps())
	add("srun", "", standaloneSteps())
	add("sbatch", "-w n[1-2] -N2 --exclusive --mem=1000", layoutSteps())
	add("salloc", "-w n[1-2] -N2 --ntasks-per-node=2 -c2 --mem=500 -J x -m cyclic", layoutSteps())
	add("salloc", "-w n[1-2] --exclusive --hint=nomultithread --mem=0", layoutSteps())
	for _, options := range jobGPUOptions() {
		add("sbatch", "-w n1 -N1 "+options, gpuSteps())
		add("sbatch", "-w n1 -N1 --exclusive "+options, gpuSteps())
	}
	add("sbatch", "-w n1 --exclusive", gpuSteps())
	add("salloc", "-w n1 -n4 --ntasks-per-gpu=2", gpuSteps())
	for _, options := range []string{"-c2 --gres=gpu:4", "--gpus-per-node=2 --cpus-per-gpu=2", "--gpus=4 --exclusive", "--gpus-per-task=1"} {
		add("salloc", "-w n[1-2] -N2 --ntasks-per-node=2 "+options, twoNodeGPUSteps())
	}
	s.probes = append(s.probes, newProbe(s.name, "show step", showStepScript), newProbe(s.name, "time limit", endTimeScript),
		newProbe(s.name, "het groups", hetGroupScript))
	return s
}

// stepScript returns a probe that runs steps in a job of sbatch or salloc, or with the command
// "srun" each in a job of its own.
func stepScript(command, options string, steps []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "env >base\nprintf '#!/bin/bash\\nwork=%%s\\n' $PWD >script\nchmod +x script\ncat >>script <<'END'\n%sbegin\n", stepLibrary)
	for _, step := range steps {
		b.WriteString("step")
		for word := range strings.FieldsSeq(step) {
			b.WriteString(" " + shellQuote(word))
		}
		b.WriteString("\n")
	}
	b.WriteString("END\nset -f\n")
	switch command {
	case "sbatch":
		fmt.Fprintf(&b, "job=$(submit -o out %s script) || exit\n", options)
		b.WriteString("while has_state $job 'PENDING|CONFIGURING|RUNNING|COMPLETING'; do sleep 0.2; done\ncat out\n")
	case "salloc":
		fmt.Fprintf(&b, "salloc -Q %s ./script\n", options)
	default:
		b.WriteString("./script\n")
	}
	return b.String()
}

// layoutSteps returns steps that differ from a job of two nodes in size.
//
// Verifies: srun option nodes ntasks nodelist ntasks-per-node cpus-per-task preserve-env distribution
// Verifies: srun variable SLURM_NTASKS SLURM_JOB_NUM_NODES SLURM_NTASKS_PER_NODE SLURM_CPUS_PER_TASK SLURM_DISTRIBUTION
// Verifies: srun output SLURM_JOB_NODELIST SLURM_STEP_NODELIST SLURM_STEP_NUM_NODES
// Verifies: srun output SLURM_NTASKS SLURM_NPROCS SLURM_STEP_NUM_TASKS SLURM_TASKS_PER_NODE SLURM_STEP_TASKS_PER_NODE
// Verifies: srun output SLURM_PROCID SLURM_LOCALID SLURM_NODEID SLURM_GTIDS SLURMD_NODENAME SLURM_CPUS_ON_NODE SLURM_CPUS_PER_TASK
// Verifies: srun output SLURM_JOB_CPUS_PER_NODE SLURM_DISTRIBUTION SLURM_CLUSTER_NAME SLURM_JOB_PARTITION SLURM_SUBMIT_DIR SLURM_UMASK
// Verifies: sbatch output SLURM_NODELIST SLURM_JOB_NODELIST SLURM_NNODES SLURM_JOB_NUM_NODES SLURM_NTASKS SLURM_NPROCS SLURM_TASKS_PER_NODE
// Verifies: sbatch output SLURM_NTASKS_PER_NODE SLURM_CPUS_PER_TASK SLURM_CPUS_ON_NODE SLURM_JOB_CPUS_PER_NODE SLURM_MEM_PER_NODE SLURM_MEM_PER_CPU
// Verifies: sbatch output SLURM_CLUSTER_NAME SLURM_JOB_PARTITION SLURM_JOB_NAME SLURM_SUBMIT_DIR SLURMD_NODENAME SLURM_PROCID SLURM_LOCALID SLURM_NODEID SLURM_GTIDS
// Verifies: salloc output SLURM_NODELIST SLURM_JOB_NODELIST SLURM_NNODES SLURM_JOB_NUM_NODES SLURM_NTASKS SLURM_NPROCS SLURM_TASKS_PER_NODE
// Verifies: salloc output SLURM_NTASKS_PER_NODE SLURM_CPUS_PER_TASK SLURM_JOB_CPUS_PER_NODE SLURM_MEM_PER_NODE SLURM_DISTRIBUTION
// Verifies: salloc output SLURM_CLUSTER_NAME SLURM_JOB_PARTITION SLURM_SUBMIT_DIR SLURM_THREADS_PER_CORE
func layoutSteps() []string {
	return []string{
		"-N2", "-N1 -n1 -w n2", "-N2 -n4 -c1 --ntasks-per-node=2", "-n2 -c2", "-n3", "-n2 -E", "-N1 -n1 -w n1 -E",
		"-N2 --ntasks-per-node=1", "-n2 --mem=100", "-n2 -m nopack",
	}
}

// optionSteps returns steps with one option each that shows in the environment.
//
// Verifies: srun option ntasks-per-core ntasks-per-socket threads-per-core overcommit exact job-name export label tres-per-task
// Verifies: srun output SLURM_OVERCOMMIT SLURM_JOB_NAME SLURM_TRES_PER_TASK
// Verifies: srun output SLURM_CPU_FREQ_REQ SLURM_CPU_BIND_TYPE SLURM_CPU_BIND_VERBOSE SLURM_MEM_BIND_TYPE SLURM_MEM_BIND_VERBOSE SRUN_DEBUG
func optionSteps() (steps []string) {
	for _, option := range []string{
		"--ntasks-per-core=1", "--ntasks-per-socket=2", "--threads-per-core=1", "--hint=nomultithread", "--hint=compute_bound", "-O",
		"--mem=0", "--mem-per-cpu=50", "--exact", "--overlap", "--exclusive", "-J other", "-m *:block:*", "-m plane=2", "-m cyclic:*",
		"-m block:block,nopack", "--cpu-bind=none", "--mem-bind=local", "-l", "-Q", "--export=NONE", "--export=FOO=1",
		"--tres-per-task=cpu=2", "-t1 -D /tmp", "--mpi=none", "--open-mode=append -K -u", "--cpu-freq=high --profile=none",
	} {
		steps = append(steps, "-n2 "+option)
	}
	return steps
}

// environmentSteps returns the steps for a job of two nodes with at least four CPUs each.
//
// Verifies: srun option exclude relative external-launcher
func environmentSteps() []string {
	steps := append(layoutSteps(), optionSteps()...)
	return append(steps, "", "-N2 -n8 -c1 --ntasks-per-node=4", "-N1 -n1 -x n1", "-N1 -n1 -r1", "-n2 --external-launcher")
}

// standaloneSteps returns command lines for srun outside a job.
func standaloneSteps() []string {
	steps := []string{"-w n[1-2] -N2 -n2 -E", "-w n[1-2] -N2 --ntasks-per-node=2", "-w n2 --gpus-per-task=1 --ntasks-per-node=1", "-w n2 --gpus-per-task=1"}
	onOneNode := append(optionSteps(), "", "-N1 -n1", "-n2 -c2", "-n2 --mem=100", "-m pack", "-m nopack", "-n4 --ntasks-per-gpu=2")
	for _, options := range jobGPUOptions() {
		onOneNode = append(onOneNode, options, "--exclusive "+options)
	}
	for _, options := range onOneNode {
		steps = append(steps, "-w n1 "+options)
	}
	return steps
}

// jobGPUOptions returns each way to request two GPUs on one node.
//
// Verifies: sbatch option gres gpus gpus-per-node gpus-per-task gpus-per-socket ntasks-per-gpu tres-per-task exclusive
// Verifies: sbatch output SLURM_GPUS SLURM_GPUS_PER_NODE SLURM_GPUS_PER_SOCKET SLURM_GPUS_ON_NODE SLURM_JOB_GPUS SLURM_NTASKS_PER_GPU SLURM_TRES_PER_TASK
func jobGPUOptions() []string {
	return []string{
		"-n4 --gres=gpu:2", "-n4 --gpus=2", "-n4 --gpus-per-node=2", "-n2 --gpus-per-task=1", "-n4 --gpus-per-socket=2 --sockets-per-node=1",
		"--gpus=2 --ntasks-per-gpu=2", "-n2 --tres-per-task=gres/gpu=1",
	}
}

// gpuSteps returns each way for a step on one node to request or bind GPUs.
//
// Verifies: srun option gres gpus gpus-per-node gpus-per-task ntasks-per-gpu gpu-bind cpus-per-gpu
// Verifies: srun variable SLURM_GPUS SLURM_GPUS_PER_NODE SLURM_NTASKS_PER_GPU SLURM_TRES_PER_TASK SLURM_TRES_BIND
// Verifies: srun output SLURM_STEP_GPUS SLURM_GPUS_ON_NODE
func gpuSteps() []string {
	return []string{
		"", "-n2", "--gres=gpu:1", "--gres=gpu:4", "--gpus=1", "--gpus-per-node=1", "-n1 --gpus-per-task=1", "-n2 --gpus-per-task=1", "--gpus-per-socket=1",
		"-n4 --ntasks-per-gpu=2", "-n2 --tres-per-task=gres/gpu=1", "--gres=none", "-n2 --gpu-bind=single:1", "--gpu-bind=none",
		"-n2 --exact", "-n2 --overlap", "-n1 --gpus=1 --cpus-per-gpu=2 --mem-per-gpu=50",
	}
}

// twoNodeGPUSteps returns steps whose GPUs are divided among two nodes.
//
// Verifies: srun variable SLURM_CPUS_PER_GPU
// Verifies: salloc output SLURM_GPUS SLURM_GPUS_PER_NODE SLURM_CPUS_PER_GPU SLURM_NTASKS_PER_GPU SLURM_TRES_PER_TASK
func twoNodeGPUSteps() []string {
	return []string{
		"", "-n2", "-N1 -n1 -w n2", "-n2 -c1", "-n2 --gpus-per-task=1", "-n2 --gpus=4", "-n2 --gpus=3", "-n2 --gpus=1",
		"-n2 --gpus=2 --gpus-per-task=1", "-n2 --gpus-per-node=1", "-n2 --external-launcher",
	}
}

// showStepScript compares the resource requests in scontrol show step.
const showStepScript = `
show='scontrol show step $SLURM_JOB_ID.$SLURM_STEP_ID | grep Tres | xargs'
for options in '' -c2 '--gpus=1 --cpus-per-gpu=1 --mem-per-gpu=10' '--gpus-per-task=1 -c2' '--gres=gpu:1 --gpu-bind=closest' \
	'--gpus-per-socket=1 --sockets-per-node=1' --tres-per-task=gres/gpu=1; do
	echo "srun ${options//=/:}=$(srun -Q -n1 $options sh -c "$show")"
	echo "step ${options//=/:}=$(salloc -Q -N1 -n4 --gres=gpu:2 srun -n1 $options sh -c "$show")"
done
echo "none=$(salloc -Q -n1 --gres=gpu:2 srun --gres=none sh -c "$show")"
`

// endTimeScript checks that a step sees the job's current time limit.
//
// Verifies: srun output SLURM_JOB_END_TIME
const endTimeScript = `
cat >script <<'END'
limit() { srun sh -c 'echo $((SLURM_JOB_END_TIME - SLURM_JOB_START_TIME))'; }
echo "before=$(limit)"
scontrol update job=$SLURM_JOB_ID timelimit=4
echo "after=$(limit)"
END
job=$(submit -t5 -o out --wrap 'bash script')
await_end $job
cat out
`

// hetGroupScript compares steps of several components: their errors, and their layout in a job
// that is not heterogeneous.
const hetGroupScript = `
set -f
try() { echo "$1=$(salloc -Q "${@:2}" 2>&1 | xargs)"; }
try range -n1 : -n1 : -n1 srun --het-group=0-3 true
try single -n1 : -n1 : -n1 srun --het-group=5 true
try regular -n1 srun --het-group=1 true
try overlap -N2 -w n[1-2] srun -w n1 : -w n1 true
try layout -N3 -w n[1-3] --ntasks-per-node=2 srun -N1 -n1 -w n1 true : -N1 -n1 -w n2 printenv \
	SLURM_NODELIST SLURM_JOB_NODELIST SLURM_STEP_NODELIST SLURM_NNODES SLURM_JOB_NUM_NODES SLURM_NTASKS \
	SLURM_TASKS_PER_NODE SLURM_JOB_CPUS_PER_NODE SLURM_PROCID SLURM_NODEID
`

// stepDifferences returns the known differences of stepSuite.
func stepDifferences() []knownDifference {
	const gpuVariables = `(\w+_VISIBLE_DEVICES|GPU_DEVICE_ORDINAL|ZE_AFFINITY_MASK|SLURM_GPUS_ON_NODE|SLURM_STEP_GPUS)`
	const exclusiveReason = "If a job holds GPUs only because of `--exclusive`, its steps can use them. In Slurm they must request them."
	return []knownDifference{
		{where: `record:\[--gres:none\] ` + gpuVariables, key: ".*--ntasks-per-gpu.*", got: `\(unset\)|\(not there\)`,
			reason: "A step with `--gres=none` never gets GPUs. Slurm gives it some if the job has `--ntasks-per-gpu`."},
		{where: `record:\[-n2 --external-launcher\] (SLURMD_TRES_BIND|` + gpuVariables + ")", key: ".*--gpus-per-task.*",
			reason: "A step with `--external-launcher` gets the variables for all of the job's GPUs. Slurm omits them if the job has `--gpus-per-task`."},
		{where: `record:.* ` + gpuVariables, key: `step: (sbatch|salloc) .*--exclusive( --mem=\d+| --hint=\w+)*`, want: `\(unset\)|\(not there\)`,
			reason: exclusiveReason},
		{where: `record:\[.*--exclusive\] ` + gpuVariables, key: "step: srun", want: `\(not there\)`, reason: exclusiveReason},
		{where: `record:.* TMPDIR`, want: `/tmp \| .*\(unset\).*`, got: "/tmp",
			reason: "Muster sets `TMPDIR` for every task; Slurm sets it only for the first task on each node."},
		{where: `record:.* SLURM_STEP_GPUS`, want: "0", got: `0( \| \d)+`,
			reason: "If tasks are bound to GPUs, `SLURM_STEP_GPUS` holds the node's indexes of each task's GPUs. Slurm with `ConstrainDevices=yes` gives every task the indexes of the first."},
	}
}
