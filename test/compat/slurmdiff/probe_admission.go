package slurmdiff

import (
	"fmt"
	"strings"
)

// admissionSuite compares which combinations of GRES options are accepted, and the CPUs and memory
// that jobs get with DefCpuPerGPU, DefMemPerGPU and a non-consumable GRES.
//
// Verifies: sbatch option cpus-per-gpu mem-per-gpu gres gpus gpus-per-node gpus-per-task
func admissionSuite() probeSuite {
	s := probeSuite{name: "admission", workers: 4, sample: 4}
	s.known = []knownDifference{{where: "record:CpusPerTres", key: `admission: .*--ntasks-per-gpu.*`, want: "gpu:3", got: "",
		reason: "`DefCpuPerGPU` does not apply with `--ntasks-per-gpu`; Slurm shows it all the same."}}
	for options := range strings.Lines(admittedJobs) {
		options = strings.TrimSpace(options)
		s.probes = append(s.probes, newProbe(s.name, options, fmt.Sprintf(allocationProbe, options)))
	}
	for options := range strings.Lines(contradictoryJobs) {
		options = strings.TrimSpace(options)
		script := fmt.Sprintf("submit %s --wrap true >/dev/null 2>&1\necho code=$?\n", options)
		s.probes = append(s.probes, newProbe(s.name, options, script))
	}
	s.probes = append(s.probes, newProbe(s.name, "listings", `
scontrol show partition | grep -o 'JobDefaults=.*'
scontrol show config | sed -n 's/^JobDefaults *= /cluster=/p'
scontrol show node n1 | grep -o 'Gres=.*'
`))
	return s
}

// allocationProbe prints a job's allocation and environment, and the CPUs of a plain srun in it.
const allocationProbe = `
cat >job.sh <<'END'
#!/bin/sh
env | grep -E '^SLURM_(MEM_PER_|CPUS_PER_|JOB_CPUS_PER_NODE|TASKS_PER_NODE)'
srun sh -c 'echo task=$SLURM_CPUS_ON_NODE'
END
job=$(submit -o out %s job.sh)
await_end $job
cat out
job_fields $job JobState NumNodes NumCPUs CpusPerTres Mem
job_fields $job JOB_GRES | cut -d= -f2 | tr , '\n' | sort | sed s/^/JOB_GRES=/
scontrol show job $job | grep -o 'AllocTRES=.*' | tr , '\n' | grep -E '^(mem|gres/bw)='
true
`

// admittedJobs lists sbatch options for allocationProbe, one job per line.
const admittedJobs = `--gres=gpu:2
--gres=gpu:2 -p pergpu
--gres=gpu:2 -p percpu
--gres=gpu:2 -p pergpu -c1
--gres=gpu:2 -p pergpu --cpus-per-gpu=1
--gres=gpu:2 -p pergpu --mem=300
--gres=gpu:2 -p pergpu --mem-per-cpu=30
--gres=gpu:2 -p pergpu --mem-per-gpu=30
--gres=gpu:1 -p pergpu -N2
--gres=gpu:1 --exclusive
-p pergpu
-p percpu
-p pergpu -N1 -n2 --gpus-per-task=1
-p pergpu -n2 --gpus=1
-p pergpu --gpus=1 --ntasks-per-gpu=2
-n2 -c1 --gpus-per-task=1 --gpus-per-node=1
--gres=bw:1G
--gres=bw:lustre:4G -N2
--gres=bw:1,gpu:1`

// contradictoryJobs lists sbatch options of jobs that can never run, one job per line.
const contradictoryJobs = `-N1 -n2 -c1 --gpus-per-task=1 --gpus-per-node=1
-N2 -n3 --gpus-per-task=1 --gres=gpu:1
-N1-2 -n3 --gpus-per-task=2 --gpus-per-node=2
-N1 -n3 --gpus-per-task=1 --gpus-per-socket=2 --sockets-per-node=1
-N2 --gpus=2 --gpus-per-socket=2 --sockets-per-node=1
-N1 -n4 --ntasks-per-gpu=1 --gpus=2
-N1 -n4 --ntasks-per-gpu=1 --gpus-per-node=2
-n1 --gpus=4 --gpus-per-node=2
-N1 -n5 --gpus-per-task=1
--gpus=17
--gres=gpu:1 --cpus-per-gpu=9
--gres=gpu:2 --mem-per-gpu=3000
--gres=gpu:3 -p pergpu
--gres=bw:5G
--gres=bw:other:1`
