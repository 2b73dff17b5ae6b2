package job

import (
	"cmp"
	"math"
)

// TaskSize is what each task of a job or step needs. A job's is resolved once, by partition.Policy.TaskSizeFor, and stored
// in its Allocation, from which its environment, its steps and their binding take it. It includes the site's defaults and
// limits; only the Request tells what the user gave. The zero value is one CPU.
//
// The methods take the number of threads in a core of the node, which must be at least 1.
type TaskSize struct {
	CPUs           uint32 `wire:"1"` // 0 means 1
	CPUsPerGPU     uint16 `wire:"2"` // 0 if the CPUs do not follow the GPUs
	ThreadsPerCore uint16 `wire:"3"` // that tasks may use; 0 or AllThreads means all
	TasksPerCore   uint16 `wire:"4"` // 0 means no limit
	// Memory is an amount per node, CPU or GPU. 0 MB per node means all of a node's memory, and 0 MB per CPU that
	// memory is not accounted.
	Memory Memory `wire:"5"`
	// HasGPUCores and HasGPUMemory are set if the job also gets its GPUs' share of each node's cores and memory.
	HasGPUCores  bool `wire:"6"`
	HasGPUMemory bool `wire:"7"`
}

// AllThreads is the TaskSize.ThreadsPerCore of --hint=multithread, which overrides the defaults of the site and of the job.
const AllThreads = math.MaxUint16

// TaskSize returns the size that the request itself gives its tasks.
func (q *Request) TaskSize() TaskSize {
	s := &q.Size
	t := TaskSize{CPUs: uint32(s.CPUsPerTask), CPUsPerGPU: q.GRES.CPUsPerGPU, ThreadsPerCore: s.ThreadsPerCore,
		TasksPerCore: s.TasksPerCore, Memory: q.Memory}
	switch q.Placement.Hint {
	case "nomultithread":
		t.ThreadsPerCore = 1
	case "multithread":
		t.ThreadsPerCore = AllThreads
	}
	return t
}

// WithCoreRules returns t with the threads and tasks per core of defaults, unless it has its own. Tasks that overcommit
// their CPUs have no limit per core.
func (t TaskSize) WithCoreRules(defaults TaskSize, overcommit bool) TaskSize {
	if t.ThreadsPerCore != AllThreads {
		t.TasksPerCore = cmp.Or(t.TasksPerCore, defaults.TasksPerCore)
	}
	if overcommit {
		t.TasksPerCore = 0
	}
	t.ThreadsPerCore = cmp.Or(t.ThreadsPerCore, defaults.ThreadsPerCore)
	return t
}

// CPUCount returns the CPUs of a task, at least 1.
func (t *TaskSize) CPUCount() int { return int(max(1, t.CPUs)) }

// UsableThreads returns how many threads of a core the tasks may use.
func (t *TaskSize) UsableThreads(threads int) int {
	if t.ThreadsPerCore > 0 {
		return min(threads, int(t.ThreadsPerCore))
	}
	return threads
}

// UsableCPUs returns how many of the given CPUs, which fill whole cores, the tasks may use. Only these count toward
// --mem-per-cpu (sbatch(1)).
func (t *TaskSize) UsableCPUs(cpus, threads int) int {
	if usable := t.UsableThreads(threads); usable < threads {
		return ceilDiv(cpus, threads) * usable
	}
	return cpus
}

// Footprint returns how many usable CPUs a task takes up. With a limit of tasks per core, that includes the rest of its
// part of its last core.
func (t *TaskSize) Footprint(threads int) int {
	if t.TasksPerCore == 0 {
		return t.CPUCount()
	}
	part := max(1, t.UsableThreads(threads)/int(t.TasksPerCore))
	return ceilDiv(t.CPUCount(), part) * part
}

// Cores returns the cores on which the given tasks run, with at least minCPUs usable CPUs in total.
func (t *TaskSize) Cores(tasks, minCPUs, threads int) int {
	cores := ceilDiv(max(minCPUs, tasks*t.Footprint(threads)), t.UsableThreads(threads))
	if t.TasksPerCore > 0 {
		cores = max(cores, ceilDiv(tasks, int(t.TasksPerCore)))
	}
	return cores
}

// TasksOn is the inverse of Cores: it returns how many tasks fit on the given CPUs.
func (t *TaskSize) TasksOn(cpus, threads int) int {
	tasks := t.UsableCPUs(cpus, threads) / t.Footprint(threads)
	if t.TasksPerCore > 0 {
		tasks = min(tasks, ceilDiv(cpus, threads)*int(t.TasksPerCore))
	}
	return tasks
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

// Threads returns how many CPUs the share has on each of its cores, at least 1.
func (s *Share) Threads() int {
	if cores := s.Cores.Len(); cores > 0 {
		return max(1, ceilDiv(int(s.CPUs), cores))
	}
	return 1
}

// UsableCPUs returns how many CPUs of one of its shares the job's tasks may use, as in SLURM_JOB_CPUS_PER_NODE.
func (a *Allocation) UsableCPUs(s *Share) uint32 {
	return uint32(a.Task.UsableCPUs(int(s.CPUs), s.Threads()))
}

// Slots returns the entry of a share in SLURM_TASKS_PER_NODE, from which mpirun takes its number of ranks. If the request
// has no task count, that is how many tasks fit, unless the CPUs merely came with the job's GPUs.
func (a *Allocation) Slots(q *Request, s *Share) uint32 {
	if z := &q.Size; z.Tasks > 0 || z.TasksPerNode > 0 || z.TasksPerGPU > 0 || a.Task.HasGPUCores {
		return max(1, s.Tasks)
	}
	return uint32(max(1, a.Task.TasksOn(int(s.CPUs), s.Threads())))
}
