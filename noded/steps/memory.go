package steps

import (
	"fmt"
	"strconv"
	"strings"

	"muster/api/slurm"
	"muster/noded/shepherd"
)

// bindMemory chooses the NUMA nodes of the tasks' memory (srun(1), --mem-bind), and what they say of it.
func (st *step) bindMemory() error {
	asked, err := slurm.ParseMemBind(st.start.MemBind)
	if err != nil {
		return fmt.Errorf("start of the step: %w", err)
	}
	for i := range st.bindings {
		b := &st.bindings[i]
		b.memory = shepherd.Memory{Nodes: numaNodes(&asked, i), Prefer: asked.Prefer}
		if asked.Verbose {
			b.report += st.memoryReport(i, &asked, b.memory)
		}
	}
	return nil
}

// numaNodes are those of a task, by its number on the node; 0: the kernel's own rule, which is that
// memory is near the CPU that touches it first.
func numaNodes(asked *slurm.MemBind, local int) uint64 {
	switch asked.Kind {
	case "rank":
		return 1 << (local % 64)
	case "map_mem":
		n, err := strconv.ParseUint(asked.List[local%len(asked.List)], 0, 6)
		if err != nil {
			return 0
		}
		return 1 << n
	case "mask_mem":
		n, _ := strconv.ParseUint(strings.TrimPrefix(asked.List[local%len(asked.List)], "0x"), 16, 64)
		return n
	}
	return 0
}

// memoryReport is the line of --mem-bind=verbose, as Slurm's task/affinity writes it.
func (st *step) memoryReport(local int, asked *slurm.MemBind, m shepherd.Memory) string {
	kind := map[string]string{"rank": "RANK", "map_mem": "MAP", "mask_mem": "MASK", "local": "LOC"}[asked.Kind]
	done := " set"
	mode := "="
	switch {
	case asked.Kind == "none":
		kind = "NONE"
		done = ""
	case kind == "":
		kind = "NULL"
		done = ""
	case asked.Prefer:
		mode = " PREFER "
	}
	if v := st.runner.cfg.Inventory(); m.Nodes == 0 && v.Cores != nil { // all that there are
		m.Nodes = 1<<((len(v.Cores)+int(v.CoresPerSocket)-1)/int(max(1, v.CoresPerSocket))) - 1
	}
	return fmt.Sprintf("mem-bind%s%s - %s, task %2d %2d [%s]: mask 0x%X%s\n", mode, kind, st.runner.cfg.Node,
		st.start.Before+st.part.Tasks[local], local, shepherd.PIDMark, m.Nodes, done)
}
