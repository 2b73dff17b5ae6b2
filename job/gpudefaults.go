package job

import (
	"strconv"
	"strings"

	"muster/gres"
)

// GPUDefaults holds the CPUs and memory that a job gets for each of its GPUs unless it requests
// them itself (slurm.conf(5), DefCpuPerGPU and DefMemPerGPU). A zero field is unset.
type GPUDefaults struct {
	CPUs     uint16 `wire:"1" toml:"policy.def_cpu_per_gpu" default:"0" doc:"CPUs for each GPU of a job that requests GPUs without --cpus-per-task, --cpus-per-gpu or --ntasks-per-gpu. 0 disables it (DefCpuPerGPU)."`
	MemoryMB uint64 `wire:"2" toml:"policy.def_mem_per_gpu" type:"megabytes" default:"0" doc:"Memory for each GPU of a job that requests GPUs but no memory. For such a job it takes precedence over def_mem_per_cpu and def_mem_per_node, even those of a partition. 0 disables it (DefMemPerGPU)."`
}

// String formats the defaults like Slurm's JobDefaults: DefCpuPerGPU=8,DefMemPerGPU=4000. It
// returns "" if none is set.
func (d GPUDefaults) String() string { return strings.Join(d.Items(), ",") }

// Items returns the defaults that are set, each as NAME=VALUE.
func (d GPUDefaults) Items() []string {
	var parts []string
	if d.CPUs > 0 {
		parts = append(parts, "DefCpuPerGPU="+strconv.Itoa(int(d.CPUs)))
	}
	if d.MemoryMB > 0 {
		parts = append(parts, "DefMemPerGPU="+strconv.FormatUint(d.MemoryMB, 10))
	}
	return parts
}

// HasGPUs reports whether g requests whole GPUs.
func (g *GRESRequest) HasGPUs() bool {
	return g.PerNode.Count(gres.GPU) > 0 || g.PerJob.Count(gres.GPU) > 0 || g.PerSocket.Count(gres.GPU) > 0 || g.PerTask.Count(gres.GPU) > 0
}
