package placement

import (
	"muster/gres"
	"muster/internal/bitset"
)

// Three settings keep a job off free cores, so that jobs with GPUs find some (slurm.conf(5)): the
// partition's MaxCPUsPerNode and MaxCPUsPerSocket, and the node's RestrictedCoresPerGPU.

// findRestrictedCores returns the lowest cores near each GPU, as many as the node restricts per GPU, or nil
// if there are none. A GPU that has too few of its own, or whose place is unknown, gets the lowest others.
func (h *Host) findRestrictedCores() *bitset.Set {
	perGPU := int(h.Size.RestrictedCoresPerGPU)
	if perGPU == 0 || len(h.GPUs) == 0 {
		return nil
	}
	restricted := &bitset.Set{}
	restrict := func(from *bitset.Set, count int) {
		for core := from.Next(0); core >= 0 && core < h.Cores && count > 0; core = from.Next(core + 1) {
			if !restricted.Has(core) {
				restricted.Add(core)
				count--
			}
		}
	}
	for _, k := range h.GPUs {
		for gpu := range h.Kinds[k].Index.All {
			var near bitset.Set
			h.Kinds[k].Layout.AddNearbyCores(bitset.Of(gpu), &near)
			restrict(&near, perGPU)
		}
	}
	restrict(bitset.Range(0, h.Cores), perGPU*int(h.CountGPUs(&h.total))-restricted.Len())
	return restricted
}

// SocketCores returns those cores of a socket that jobs may use.
func (h *Host) SocketCores(socket int) *bitset.Set {
	perSocket := int(h.Size.CoresPerSocket)
	return bitset.Range(min(h.Cores, socket*perSocket), min(h.Cores, (socket+1)*perSocket))
}

// LimitsCPUs reports whether the job's partition limits the CPUs of a node or a socket.
func (req *Requirements) LimitsCPUs() bool {
	return req.MaxCPUsPerNode != nil || req.MaxCPUsPerSocket != nil
}

// maxCores returns how many cores of an idle host the job's partition may use for a share.
func (req *Requirements) maxCores(h *Host, share *NodeShare) int {
	cores := h.Cores
	if limit := req.MaxCPUsPerSocket; limit != nil {
		all, ordinary := 0, 0
		for socket := range int(h.Size.Sockets) {
			onSocket := h.SocketCores(socket)
			all += min(onSocket.Len(), int(*limit)/h.Threads)
			onSocket.Subtract(h.Restricted)
			ordinary += min(onSocket.Len(), int(*limit)/h.Threads)
		}
		cores = min(all, ordinary+req.RestrictedAllowance(h, share))
	}
	if limit := req.MaxCPUsPerNode; limit != nil {
		cores = min(cores, int(*limit)/h.Threads)
	}
	return cores
}

// RestrictedAllowance returns how many of a host's restricted cores a share may have: those that belong
// to its number of GPUs. A job with shards or with the whole node may have all.
func (req *Requirements) RestrictedAllowance(h *Host, share *NodeShare) int {
	if req.WholeNodes || req.WantsShards() {
		return h.total.RestrictedCores
	}
	return req.expectedGPUs(h, share) * int(h.Size.RestrictedCoresPerGPU)
}

// expectedGPUs returns the GPUs of a share. Those of --gpus are divided after the tasks, so until then it assumes an
// equal part.
func (req *Requirements) expectedGPUs(h *Host, share *NodeShare) int {
	equalPart := (min(req.GRES.Job.Count(gres.GPU), 1<<30) + uint64(req.MinNodes) - 1) / uint64(req.MinNodes)
	return max(int(h.CountGPUs(&share.Resources)), int(equalPart))
}

// UsableCores returns how many of the free cores a share may have.
func (req *Requirements) UsableCores(h *Host, free *Resources, share *NodeShare) int {
	if free.RestrictedCores == 0 {
		return free.Cores
	}
	return free.Cores - max(0, free.RestrictedCores-req.RestrictedAllowance(h, share))
}

// withinCoreLimits reports whether a share respects the three settings.
func (req *Requirements) withinCoreLimits(h *Host, free *Resources, share *NodeShare) bool {
	cores := max(share.Cores, (req.MinCPUs+h.Threads-1)/h.Threads)
	if req.LimitsCPUs() && cores > req.maxCores(h, share) {
		return false
	}
	return free.RestrictedCores == 0 || cores <= req.UsableCores(h, free, share)
}
