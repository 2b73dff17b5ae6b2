package steps

import (
	"fmt"
	"slices"
	"strings"

	"muster/internal/bitset"
	"muster/noded/host/inventory"
	"muster/noded/host/processors"
	"muster/noded/shepherd"
	"muster/noded/steps/bind"
	"muster/slurm"
)

// bindTasks computes the CPU and memory bindings of the step's tasks on this node. If the step has
// none of the machine's CPUs (see cpus), tasks are not bound to CPUs, and a step that
// requested binding gets a warning.
func (st *step) bindTasks() error {
	s := st.start
	requested, err := slurm.ParseCPUBind(s.CPUBind)
	if err != nil {
		return fmt.Errorf("invalid --cpu-bind: %w", err)
	}
	sets := make([]*bitset.Set, len(st.nodeGrant.Tasks))
	warnings := []string(nil)
	cpus := st.cpus()
	if len(cpus) > 0 {
		sets, warnings = bind.Choose(cpus, bind.Request{
			Bind: requested, Tasks: len(sets), Task: st.grant.Task, Dist: s.Dist,
		})
	} else if requested.Kind != "" && requested.Kind != "none" {
		warnings = []string{"--cpu-bind: node " + st.runner.cfg.Node + " lacks the step's CPUs, or only simulates or shares them; tasks are not bound"}
	}
	st.bindings = make([]binding, len(sets))
	for i, set := range sets {
		b := &st.bindings[i]
		if set == nil && st.nodeGrant.Cores != nil { // confine a step to its share of the job's cores
			set = processors.IDs(cpus)
		}
		for cpu := range set.All {
			b.cpus = append(b.cpus, uint32(cpu))
		}
		if st.grant.GPUBind != "" || len(st.nodeGrant.PerTask) > 0 && len(b.cpus) > 0 {
			b.cores = st.taskCores(uint32(i))
		}
		if requested.Verbose {
			b.report = st.cpuBindReport(i, &requested, set)
		}
	}
	if err := st.bindMemory(); err != nil {
		return err
	}
	if len(warnings) > 0 && len(st.bindings) > 0 {
		st.bindings[0].report = "slurmstepd: error: " + strings.Join(slices.Compact(warnings), "\nslurmstepd: error: ") + "\n" + st.bindings[0].report
	}
	return nil
}

// binding holds a task's CPU and memory binding.
type binding struct {
	cpus   []uint32
	cores  *bitset.Set // see taskCores; set only if needed to choose the task's GPUs
	memory shepherd.MemoryPolicy
	report string // verbose output and warnings for the task's stderr
}

// cpus returns the machine CPUs allocated to the step, or nil if the node's CPUs are simulated or its
// layout lacks one of the step's cores.
func (st *step) cpus() []processors.CPU {
	cpus, _ := st.runner.cfg.Inventory().Layout.Select(st.cores()) // bindTasks warns
	return cpus
}

// cores returns the node's cores that are allocated to the step.
func (st *step) cores() *bitset.Set {
	if st.nodeGrant.Cores != nil {
		return st.nodeGrant.Cores
	}
	return inventory.AllocatedCores(st.job.Launch.GetResources())
}

// taskCores returns the cores that a task is bound to, or all of the step's cores if it is
// unbound.
func (st *step) taskCores(local uint32) *bitset.Set {
	if len(st.bindings[local].cpus) == 0 {
		return st.cores()
	}
	return st.runner.cfg.Inventory().Layout.Cores(processors.IDs(st.taskCPUs(int(local))))
}

// taskCPUs returns the CPUs that a task is bound to, or all of the step's if it is unbound.
func (st *step) taskCPUs(local int) []processors.CPU {
	bound := st.bindings[local].cpus
	return slices.DeleteFunc(st.cpus(), func(c processors.CPU) bool { return len(bound) > 0 && !slices.Contains(bound, uint32(c.ID)) })
}

// cpuBindReport returns the --cpu-bind=verbose line in the format of Slurm's task/affinity plugin.
func (st *step) cpuBindReport(local int, requested *slurm.CPUBind, set *bitset.Set) string {
	kind, suffix := "MASK", " set"
	switch {
	case requested.Kind == "none" || set.Empty():
		kind = "NONE"
		suffix = ""
	case requested.Kind == "map_cpu":
		kind = "MAP"
	case requested.Kind == "rank_ldom":
		kind = "LDRANK"
	case requested.Kind == "map_ldom":
		kind = "LDMAP"
	case requested.Kind == "mask_ldom":
		kind = "LDMASK"
	}
	if set.Empty() {
		set = processors.IDs(st.cpus())
	}
	return fmt.Sprintf("cpu-bind=%s - %s, task %2d %2d [%s]: mask %s%s\n", kind, st.runner.cfg.Node,
		st.start.TaskOffset+st.nodeGrant.Tasks[local], local, shepherd.PIDPlaceholder, bind.Mask(set), suffix)
}
