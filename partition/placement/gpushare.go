package placement

import (
	"cmp"
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
)

// GPUShare says which resources a job gets in proportion to its GPUs (def_share_per_gpu).
//
// The user has not asked for them, so a job fits wherever half of its share, or the reserve of its GPUs, is free, and is
// enlarged once its nodes are chosen. Whether it fits thus depends on fixed amounts, which the scheduler's searches rely on.
type GPUShare struct {
	Cores, Memory bool            // see partition.Policy.GPUShareFor
	Max           job.GPUDefaults // see job.GRESRequest.MaxShare
	AcceptsFewer  bool            // the job fits with less than half of the cores
}

// IsSet reports whether the job gets any resource that way.
func (s *GPUShare) IsSet() bool { return s.Cores || s.Memory }

// InstalledGPUs returns the number of the host's GPUs, including those that are out of service.
func (h *Host) InstalledGPUs() (count int64) {
	for _, k := range h.GPUs {
		count += int64(h.Kinds[k].Total)
		if h.IsDegraded() {
			count += int64(h.blocked[k].Len())
		}
	}
	return count
}

// coresOfGPUs returns the cores that go with the GPUs of a share, within the limits that the job would then violate.
func (req *Requirements) coresOfGPUs(h *Host, share *NodeShare) int {
	cores := h.Cores
	for _, s := range h.Sockets {
		if req.EnforceBinding && !slices.ContainsFunc(s.GPUs, func(gpus *bitset.Set) bool { return !gpus.Empty() }) {
			cores -= s.Cores.Len()
		}
	}
	gpus := int(h.CountGPUs(&share.Resources))
	cores = cores * gpus / int(max(1, h.InstalledGPUs()))
	if limit := req.Share.Max; limit != (job.GPUDefaults{}) {
		cores = min(cores, gpus*int(limit.CPUs)/h.Threads)
	}
	if req.LimitsCPUs() {
		cores = min(cores, req.maxCores(h, share))
	}
	return cores
}

// leastCoresOfGPUs returns the part of coresOfGPUs without which the job does not start.
func (req *Requirements) leastCoresOfGPUs(h *Host, share *NodeShare) int {
	cores := req.coresOfGPUs(h, share) / 2
	if reserve := req.GPUReserve(h); reserve.Cores > 0 {
		return min(cores, reserve.Times(h.CountGPUs(&share.Resources)).Cores)
	}
	return cores
}

// memoryOfGPUs is like coresOfGPUs for memory, in MB.
func (req *Requirements) memoryOfGPUs(h *Host, share *NodeShare) int64 {
	gpus := h.CountGPUs(&share.Resources)
	mb := h.MemoryForGPUs(req.HasReserves && !req.WholeNodes, req.SmallJobMemoryPerCPU) * gpus / max(1, h.InstalledGPUs())
	return min(mb, cmp.Or(gpus*int64(req.Share.Max.MemoryMB), mb), cmp.Or(req.MaxMemory, req.MaxMemoryPerCPU*int64(share.CPUs), mb))
}

// Enlarge raises a share that fits on a candidate toward the cores and memory of its GPUs. It leaves the other free GPUs
// their part of what is free, so that the last of them stays usable.
func (req *Requirements) Enlarge(c *Candidate, share *NodeShare) {
	h := c.Host
	partOf := func(amount int64) int64 { return h.partOf(amount, &c.Free, share) }
	unreserved := req.unreservedFor(h, &c.Free, share)
	if req.HasReserves && !req.Isolated {
		unreserved.Cores -= h.coresForSmallJob()
	}
	if req.Share.Cores {
		cores := min(req.coresOfGPUs(h, share), int(partOf(int64(c.Free.Cores))), req.UsableCores(h, &c.Free, share), unreserved.Cores)
		for ; cores*h.Threads > share.CPUs; cores-- {
			larger := *share
			larger.CPUs = cores * h.Threads
			larger.Cores = max(cores, share.Cores)
			if req.FitsSockets(h, c.Free.Sockets, &larger) {
				*share = larger
			}
		}
	}
	if req.Share.Memory {
		mb := req.memoryOfGPUs(h, share)
		if req.TrackMemory {
			mb = min(mb, partOf(c.Free.MemoryMB), unreserved.MemoryMB)
		}
		share.MemoryMB = max(share.MemoryMB, mb)
	}
}

// partOf returns the part of a free amount that falls to a share if the free GPUs divide it.
func (h *Host) partOf(amount int64, free *Resources, share *NodeShare) int64 {
	return min(amount, amount*h.CountGPUs(&share.Resources)/max(1, h.CountGPUs(free)))
}

// WholeShare returns a share as it would be on the idle host.
func (req *Requirements) WholeShare(h *Host, share NodeShare) NodeShare {
	idle := Candidate{Host: h, Free: h.Total()}
	if req.LimitsCPUs() {
		idle.Free.Cores = req.maxCores(h, &share)
	}
	req.Enlarge(&idle, &share)
	return share
}

// Shortfall holds the whole amounts of those resources of which a share has much less. The others are 0.
type Shortfall struct {
	WholeCPUs     int
	WholeMemoryMB int64
}

// IsSet reports whether any resource is short.
func (s Shortfall) IsSet() bool { return s != Shortfall{} }

// ShortfallOf compares an enlarged share with the whole one. free returns what the host has free without the share; it is
// rarely called.
func (req *Requirements) ShortfallOf(h *Host, share *NodeShare, free func() *Resources) (short Shortfall) {
	if !req.Share.IsSet() {
		return short
	}
	whole := req.WholeShare(h, *share)
	isEnough := func(cpus int) bool { return 100*cpus >= gres.EnoughCPUsPercent*whole.CPUs }
	hasEnoughCPUs := isEnough(share.CPUs) || req.Share.AcceptsFewer
	if !hasEnoughCPUs && req.HasReserves && isEnough(share.CPUs+h.coresForSmallJob()*h.Threads) {
		// The last GPU of every node leaves room for a small job. No other job is to blame for that.
		left := free()
		hasEnoughCPUs = isEnough(int(h.partOf(int64(left.Cores), left, share)) * h.Threads)
	}
	if hasEnoughCPUs {
		whole.MemoryMB = min(whole.MemoryMB, req.memoryOfGPUs(h, share)) // MaxMemPerCPU ties it to the CPUs
	} else {
		short.WholeCPUs = whole.CPUs
	}
	if 100*share.MemoryMB < gres.EnoughMemoryPercent*whole.MemoryMB {
		short.WholeMemoryMB = whole.MemoryMB
	}
	return short
}
