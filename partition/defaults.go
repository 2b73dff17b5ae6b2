package partition

import (
	"cmp"

	"muster/gres"
	"muster/job"
)

// GPUDefaultsFor returns the per-GPU defaults that apply to a request in partition p, which may be
// nil. The partition's values override the cluster's. As in Slurm, the CPU default yields to
// --cpus-per-task, --cpus-per-gpu and --ntasks-per-gpu, and the memory default to any memory option.
func (pol *Policy) GPUDefaultsFor(r *job.Request, p *Partition) job.GPUDefaults {
	d := pol.GPUDefaults
	if p != nil {
		d.CPUs = cmp.Or(p.GPUDefaults.CPUs, d.CPUs)
		d.MemoryMB = cmp.Or(p.GPUDefaults.MemoryMB, d.MemoryMB)
	}
	if d == (job.GPUDefaults{}) || !r.GRES.HasGPUs() {
		return job.GPUDefaults{}
	}
	if r.Size.CPUsPerTask > 0 || r.GRES.CPUsPerGPU > 0 || r.Size.TasksPerGPU > 0 {
		d.CPUs = 0
	}
	if r.Memory.Normalized().Per != job.MemoryUnset {
		d.MemoryMB = 0
	}
	return d
}

// GPUShareFor reports whether a request in partition p, which may be nil, gets its GPUs' share of each node's cores,
// and of its memory. A job with --mem-per-cpu gets no further CPUs, which would multiply its memory.
func (pol *Policy) GPUShareFor(r *job.Request, p *Partition) (cores, memory bool) {
	if !pol.SharePerGPU || !r.GRES.HasGPUs() {
		return false, false
	}
	unit := r.Memory.Normalized().Per
	namesCPUs := r.Size.CPUsPerTask > 0 || r.Size.MinCPUsPerNode > 0 || r.Size.Overcommit || pol.CPUsPerGPUFor(r, p) > 0
	return !namesCPUs && unit != job.MemoryPerCPU, unit == job.MemoryUnset && pol.GPUDefaultsFor(r, p).MemoryMB == 0
}

// GPUDefaultsOf is like GPUDefaultsFor, and adds the memory that its GPUs' share has given a job or, until
// it starts, can give it.
func (pol *Policy) GPUDefaultsOf(j *job.Job, p *Partition) job.GPUDefaults {
	d := pol.GPUDefaultsFor(j.Request, p)
	if _, memory := pol.GPUShareFor(j.Request, p); memory && j.Alloc != nil {
		d.MemoryMB = j.Alloc.MemoryMB / max(1, j.Request.CountGRESOn(gres.GPU, uint32(len(j.Alloc.Nodes))))
	} else if memory {
		d.MemoryMB = j.Request.GRES.MaxShare.MemoryMB
	}
	return d
}

// CPUsPerGPUFor returns the CPUs per GPU of a request in partition p, which may be nil, or 0 if it
// has neither --cpus-per-gpu nor a default.
func (pol *Policy) CPUsPerGPUFor(r *job.Request, p *Partition) uint16 {
	return cmp.Or(r.GRES.CPUsPerGPU, pol.GPUDefaultsFor(r, p).CPUs)
}

// MemoryFor returns the memory of a request in partition p, which may be nil: the requested amount,
// else the default per GPU, else the partition's default, else the cluster's. The result is unset
// if there is none.
func (pol *Policy) MemoryFor(r *job.Request, p *Partition) job.Memory {
	if mb := pol.GPUDefaultsFor(r, p).MemoryMB; mb > 0 {
		return job.Memory{Per: job.MemoryPerGPU, MB: mb}
	}
	m := r.Memory.Normalized()
	if p != nil {
		m = cmp.Or(m, p.DefMemory.Normalized())
	}
	if m.Per == job.MemoryUnset && pol.DefMemoryCeiling > 0 && p != nil {
		return pol.recommendedMemory(r, p)
	}
	return cmp.Or(m, pol.DefMemory.Normalized())
}

// SmallJobMemoryPerCPU returns the MB per CPU that gpu_node_reserves leaves for a small job, where its usual room has less. It is 0
// unless the default memory is the recommended one, so that a cluster with a default of its own keeps the shares of its GPUs.
func (pol *Policy) SmallJobMemoryPerCPU() int64 {
	if !pol.GPUNodeReserves || pol.DefMemoryCeiling == 0 {
		return 0
	}
	return int64(pol.DefMemory.MB)
}

// recommendedMemory returns the recommended default per CPU, as far as the limit of partition p allows. A default of the
// site's own would instead add CPUs to the job, or have it refused. The result is unset for a job that gets all that the
// limit per node allows.
func (pol *Policy) recommendedMemory(r *job.Request, p *Partition) job.Memory {
	m, limit := pol.DefMemory, pol.MaxMemoryFor(p)
	if limit.MB == 0 {
		return m
	}
	if limit.Per == job.MemoryPerCPU {
		m.MB = min(m.MB, limit.MB)
		return m
	}
	s := &r.Size
	tasks := cmp.Or(tasksPerNode(s), uint64(s.Tasks/max(1, s.MinNodes)+1))
	cpus := max(tasks*uint64(max(1, s.CPUsPerTask)), uint64(s.MinCPUsPerNode))
	const mostThreads = 2 // whole cores may add CPUs
	if p.AllocatesWholeNodes(r) || pol.CPUsPerGPUFor(r, p) > 0 || (cpus+mostThreads-1)/mostThreads*mostThreads*m.MB > limit.MB {
		return job.Memory{}
	}
	return m
}

// SystemMemoryMB returns the memory that mem_spec_percent keeps from the jobs of a node. The recommended percentage leaves
// room for StatedMemory: with def_mem_per_cpu = 1000, a node with 4 CPUs and 4100 MB keeps 100 MB instead of 205.
func (pol *Policy) SystemMemoryMB(h Hardware, inventory *gres.Inventory) uint64 {
	kept := h.MemoryMB * uint64(pol.MemSpecPercent) / 100
	for _, m := range pol.StatedMemory {
		count := uint64(1)
		switch m.Per {
		case job.MemoryPerCPU:
			count = uint64(h.EffectiveCPUs())
		case job.MemoryPerGPU:
			count = inventory.Totals().Count(gres.GPU)
		}
		if count*m.MB > h.MemoryMB { // not all of them ever fit, but one may
			count = 1
		}
		if count*m.MB <= h.MemoryMB {
			kept = min(kept, h.MemoryMB-count*m.MB)
		}
	}
	return kept
}

// GrantsAllMemory reports whether a request in partition p, which may be nil, gets all memory of its
// nodes: with --mem=0, or if memory is tracked and there is no default.
func (pol *Policy) GrantsAllMemory(r *job.Request, p *Partition) bool {
	m := pol.MemoryFor(r, p)
	_, isShare := pol.GPUShareFor(r, p)
	return !isShare && m.MB == 0 && (m.Per != job.MemoryUnset || pol.TrackMemory)
}

// MaxMemoryFor returns the limit on a job's memory in partition p, per node or per CPU. It is unset if there is none.
func (pol *Policy) MaxMemoryFor(p *Partition) job.Memory { return cmp.Or(p.MaxMemory, pol.MaxMemory) }

// maxAddedCPUs bounds the CPUs that MaxMemPerCPU adds to a task or a node. No node has that many.
const maxAddedCPUs = 1 << 16

// TaskSizeFor resolves what each task of a request needs in partition p, after the site's defaults and limits.
//
// A job that exceeds MaxMemPerCPU gets more CPUs instead (slurm.conf(5)). With --mem, it needs minCPUs on each node, which
// its tasks divide if their number on a node is known. A job whose tasks bring enough CPUs has a minCPUs of 0.
func (pol *Policy) TaskSizeFor(r *job.Request, p *Partition) (t job.TaskSize, minCPUs int) {
	var defaults job.TaskSize
	if pol.OneTaskPerCore {
		defaults.TasksPerCore = 1
	}
	t = r.TaskSize().WithCoreRules(defaults, r.Size.Overcommit)
	t.CPUsPerGPU = pol.CPUsPerGPUFor(r, p)
	t.HasGPUCores, t.HasGPUMemory = pol.GPUShareFor(r, p)
	t.Memory = cmp.Or(pol.MemoryFor(r, p), job.Memory{Per: job.MemoryPerCPU})
	if pol.GrantsAllMemory(r, p) {
		t.Memory = job.Memory{Per: job.MemoryPerNode}
	}

	limit := pol.MaxMemoryFor(p)
	if limit.Per != job.MemoryPerCPU || limit.MB == 0 || t.Memory.Per == job.MemoryPerGPU || t.Memory.MB <= limit.MB {
		return t, 0
	}
	factor := min((t.Memory.MB-1)/limit.MB+1, maxAddedCPUs)
	if t.Memory.Per == job.MemoryPerCPU {
		t.CPUs = uint32(min(uint64(t.CPUCount())*factor, maxAddedCPUs))
		t.Memory.MB = (t.Memory.MB-1)/factor + 1
		if r.Size.Overcommit { // its tasks bring no CPUs
			return t, int(factor)
		}
		return t, 0
	}
	if tasks := tasksPerNode(&r.Size); tasks > 0 && t.CPUsPerGPU == 0 && !p.AllocatesWholeNodes(r) {
		t.CPUs = max(t.CPUs, uint32((factor+tasks-1)/tasks))
	}
	return t, int(factor)
}

// tasksPerNode returns a job's number of tasks on each node, or 0 if it depends on the placement.
func tasksPerNode(s *job.Size) uint64 {
	switch {
	case s.TasksPerNode > 0:
		return uint64(s.TasksPerNode)
	case s.Tasks == 1, s.Tasks == 0 && s.TasksPerGPU == 0:
		return 1
	case s.MinNodes > 0 && s.Tasks%s.MinNodes == 0:
		return uint64(s.Tasks / s.MinNodes)
	}
	return 0
}
