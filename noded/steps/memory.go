package steps

import (
	"fmt"
	"strconv"
	"strings"

	"muster/noded/host/processors"
	"muster/noded/shepherd"
	"muster/slurm"
)

// bindMemory computes the tasks' NUMA memory policies (srun(1), --mem-bind) and their verbose
// output.
func (st *step) bindMemory() error {
	requested, err := slurm.ParseMemBind(st.start.MemBind)
	if err != nil {
		return fmt.Errorf("invalid --mem-bind: %w", err)
	}
	for i := range st.bindings {
		b := &st.bindings[i]
		b.memory = shepherd.MemoryPolicy{Nodes: numaMask(&requested, i), Prefer: requested.Prefer}
		if requested.Kind == "local" {
			b.memory.Nodes = localMask(st.taskCPUs(i))
		}
		if requested.Verbose {
			b.report += st.memBindReport(i, &requested, b.memory)
		}
	}
	return nil
}

// localMask returns the mask of the NUMA nodes of some CPUs, or 0 if a mask cannot hold them.
func localMask(cpus []processors.CPU) uint64 {
	if words := processors.NUMANodes(cpus).Words(); len(words) == 1 {
		return words[0]
	}
	return 0
}

// numaMask returns the NUMA node mask for the task with the given local index. 0 selects the
// kernel's default, which places memory near the CPU that first touches it.
func numaMask(requested *slurm.MemBind, local int) uint64 {
	switch requested.Kind {
	case "rank":
		return 1 << (local % 64)
	case "map_mem":
		n, err := strconv.ParseUint(requested.List[local%len(requested.List)], 0, 6)
		if err != nil {
			return 0
		}
		return 1 << n
	case "mask_mem":
		n, _ := strconv.ParseUint(strings.TrimPrefix(requested.List[local%len(requested.List)], "0x"), 16, 64)
		return n
	}
	return 0
}

// memBindReport returns the --mem-bind=verbose line in the format of Slurm's task/affinity plugin.
func (st *step) memBindReport(local int, requested *slurm.MemBind, m shepherd.MemoryPolicy) string {
	kind := map[string]string{"rank": "RANK", "map_mem": "MAP", "mask_mem": "MASK", "local": "LOC"}[requested.Kind]
	suffix := " set"
	mode := "="
	switch {
	case requested.Kind == "none":
		kind = "NONE"
	case kind == "":
		kind = "NULL"
	case requested.Prefer:
		mode = " PREFER "
	}
	if m.Nodes == 0 { // the default policy allows all NUMA nodes
		m.Nodes = localMask(st.runner.cfg.Inventory().Machine)
		suffix = ""
	}
	return fmt.Sprintf("mem-bind%s%s - %s, task %2d %2d [%s]: mask 0x%X%s\n", mode, kind, st.runner.cfg.Node,
		st.start.TaskOffset+st.nodeGrant.Tasks[local], local, shepherd.PIDPlaceholder, m.Nodes, suffix)
}
