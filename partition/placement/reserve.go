package placement

import "math"

// With gpu_node_reserves, jobs with and without GPUs leave each other room on a node. Each idle GPU keeps the least
// with which a job that names only GPUs starts, and the default shares of the GPUs leave room for a small job.

// Reserve is an amount of a node's cores and memory.
type Reserve struct {
	Cores    int
	MemoryMB int64
}

// smallJobFraction is the inverse of the part of a node that the default shares leave. It is at least one core.
const smallJobFraction = 32

// fewCores is the number of cores below which a small job's core comes with less than its part of the memory.
const fewCores = smallJobFraction / 2

// coresForSmallJob returns the cores that the default shares of a host's GPUs leave to other jobs.
func (h *Host) coresForSmallJob() int {
	if int64(h.Cores) <= h.InstalledGPUs() {
		return 0
	}
	return max(1, h.Cores/smallJobFraction)
}

// memoryForSmallJob is like coresForSmallJob for memory, in MB. On a host with few cores, it is raised to perCPU for each CPU
// of a core, as far as that core's part of the memory goes, or a job that names no memory could not use the core.
func (h *Host) memoryForSmallJob(perCPU int64) int64 {
	cores := h.coresForSmallJob()
	if cores == 0 {
		return 0
	}
	part := h.total.MemoryMB / int64(h.Cores/cores)
	return min(part, max(h.total.MemoryMB/fewCores, perCPU*int64(h.Threads)))
}

// MemoryForGPUs returns the memory in MB that the default shares of the host's GPUs divide. perCPU is
// partition.Policy.SmallJobMemoryPerCPU.
func (h *Host) MemoryForGPUs(hasReserves bool, perCPU int64) int64 {
	if hasReserves {
		return h.total.MemoryMB - h.memoryForSmallJob(perCPU)
	}
	return h.total.MemoryMB
}

// findGPUReserve returns what each idle GPU keeps: a quarter of its cores, and half of its memory. Too few cores only
// slow a job down, whereas too little memory kills it. RestrictedCoresPerGPU replaces the cores.
func (h *Host) findGPUReserve(smallJobPerCPU int64) (r Reserve) {
	gpus := h.InstalledGPUs()
	if gpus == 0 {
		return r
	}
	if perGPU := h.Cores / int(gpus); perGPU > 0 && h.Restricted == nil {
		r.Cores = max(1, perGPU/4)
	}
	r.MemoryMB = (h.MemoryForGPUs(true, smallJobPerCPU) + 2*gpus - 1) / (2 * gpus)
	return r
}

// GPUReserve returns what the job must leave to each idle GPU of a host. It is zero if nothing.
func (req *Requirements) GPUReserve(h *Host) Reserve {
	if !req.HasReserves || req.WholeNodes || req.Isolated || req.IsHealthTest || req.WantsShards() {
		return Reserve{}
	}
	r := h.gpuReserve
	if req.SmallJobMemoryPerCPU > 0 && h.Cores < fewCores {
		r = h.findGPUReserve(req.SmallJobMemoryPerCPU)
	}
	if !req.TrackMemory {
		r.MemoryMB = 0
	}
	return r
}

// Times returns the reserve of a number of GPUs.
func (r Reserve) Times(gpus int64) Reserve {
	gpus = max(0, gpus)
	return Reserve{Cores: r.Cores * int(gpus), MemoryMB: r.MemoryMB * gpus}
}

// MayNeedReserve reports whether the idle GPUs of a host can keep a share off resources that are free.
func (req *Requirements) MayNeedReserve(h *Host, share *NodeShare) bool {
	each := req.GPUReserve(h)
	gpus := h.CountGPUs(&share.Resources)
	own := each.Times(gpus)
	exceeds := each.Cores > 0 && share.Cores > own.Cores || each.MemoryMB > 0 && share.MemoryMB > own.MemoryMB
	return exceeds && gpus < h.CountGPUs(&h.total)
}

// LeavesReserve reports whether a share leaves free.Reserved to the GPUs that stay idle. A share that is larger than
// what the reserve leaves of the idle node may take from the reserve, once all the rest is free. So every job that fits
// on the idle node can start, and a larger job never fits where a smaller one with as many GPUs does not.
//
// Example: a node has 32 cores and 4 GPUs, which keep 2 cores each, so 24 cores are unreserved. With 20 cores and all GPUs
// free, a job without GPUs can have 12. A job that wants 30 starts only when all 24 unreserved cores are free, and takes its
// other 6 from the reserve.
func (req *Requirements) LeavesReserve(h *Host, free *Resources, share *NodeShare) bool {
	if free.Reserved == (Reserve{}) {
		return true
	}
	each := req.GPUReserve(h)
	own, all := each.Times(int64(req.expectedGPUs(h, share))), each.Times(h.CountGPUs(&h.total))
	leaves := func(want, own, free, reserved, unreserved int64) bool {
		beyondOwnReserve := want - own
		mustBeUnreserved := min(beyondOwnReserve, unreserved) // the rest could never be had without the reserve
		return reserved == 0 || beyondOwnReserve <= 0 || mustBeUnreserved <= free-reserved
	}
	return leaves(int64(share.Cores), int64(own.Cores), int64(free.Cores), int64(free.Reserved.Cores), int64(h.Cores-all.Cores)) &&
		leaves(share.MemoryMB, own.MemoryMB, free.MemoryMB, free.Reserved.MemoryMB, h.total.MemoryMB-all.MemoryMB)
}

// LeastUnreserved returns how much must be unreserved on a host for LeavesReserve to accept a share of at least want, with at
// most the given GPUs. An amount is the lowest integer if any will do.
func (req *Requirements) LeastUnreserved(h *Host, want Reserve, gpus int64) Reserve {
	each := req.GPUReserve(h)
	own, all := each.Times(gpus), each.Times(h.CountGPUs(&h.total))
	least := Reserve{Cores: math.MinInt, MemoryMB: math.MinInt64}
	if each.Cores > 0 && want.Cores > own.Cores {
		least.Cores = min(want.Cores-own.Cores, h.Cores-all.Cores)
	}
	if each.MemoryMB > 0 && want.MemoryMB > own.MemoryMB {
		least.MemoryMB = min(want.MemoryMB-own.MemoryMB, h.total.MemoryMB-all.MemoryMB)
	}
	return least
}

// LimitToUnreserved lowers a share to what is unreserved on a host, plus the reserve of its own GPUs. It leaves the
// amounts that LeavesReserve lets take from the reserve of others.
func (req *Requirements) LimitToUnreserved(h *Host, unreserved Reserve, share *NodeShare) {
	each := req.GPUReserve(h)
	own, all := each.Times(h.CountGPUs(&share.Resources)), each.Times(h.CountGPUs(&h.total))
	if each.Cores > 0 && share.Cores-own.Cores <= h.Cores-all.Cores {
		share.Cores = min(share.Cores, own.Cores+max(0, unreserved.Cores))
	}
	if each.MemoryMB > 0 && share.MemoryMB-own.MemoryMB <= h.total.MemoryMB-all.MemoryMB {
		share.MemoryMB = min(share.MemoryMB, own.MemoryMB+max(0, unreserved.MemoryMB))
	}
}

// unreservedFor returns how much of the free resources a share can have without taking from the reserve of other GPUs.
func (req *Requirements) unreservedFor(h *Host, free *Resources, share *NodeShare) Reserve {
	own := req.GPUReserve(h).Times(h.CountGPUs(&share.Resources))
	return Reserve{
		Cores:    free.Cores - max(0, free.Reserved.Cores-own.Cores),
		MemoryMB: free.MemoryMB - max(0, free.Reserved.MemoryMB-own.MemoryMB),
	}
}
