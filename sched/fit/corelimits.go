package fit

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/view"
)

// The profile counts the free cores of a node. This file narrows them to those that a job may have, given
// its partition's MaxCPUsPerNode and MaxCPUsPerSocket and the node's RestrictedCoresPerGPU.

// LimitsCores reports whether a job may be denied cores that the profile counts as free. An isolated job
// starts on idle nodes, for which its requirements already account.
func (q *Query) LimitsCores() bool {
	return !q.Need.Isolated && (q.Need.LimitsCPUs() || q.set.restrictsCores)
}

// limitCores lowers free.Cores to what the query's partition may still use of a node, and sets
// free.RestrictedCores. The partition's limits count the jobs that run now, whatever from is.
func (f *Finder) limitCores(q *Query, node int, from, to job.Time, free *placement.Resources) {
	free.RestrictedCores = 0
	if !q.LimitsCores() {
		return
	}
	h := f.host(node)
	unrestricted := free.Cores - f.restrictedAmongFree(node, from, to)
	if limit := q.Need.MaxCPUsPerNode; limit != nil {
		free.Cores = min(free.Cores, max(0, int(*limit)/h.Threads-f.allocator.coresOfPartition(node, q).Len()))
	}
	if quota := f.allocator.socketQuota(node, q); quota != nil {
		held, _ := f.allocator.inUseAt(node, from)
		open := bitset.Range(0, h.Cores)
		open.Subtract(held)
		if q.extraCores != nil {
			for _, c := range q.extraCores(node) {
				open.Add(c.core)
			}
		}
		free.Cores = min(free.Cores, quota.count(h, open))
		open.Subtract(h.Restricted)
		unrestricted = min(unrestricted, quota.count(h, open))
	}
	free.RestrictedCores = max(0, free.Cores-max(0, unrestricted))
}

// markReserved sets free.Reserved to what a node's idle GPUs keep during [from, to). It counts the planned jobs, so that
// a backfilled job cannot leave them only reserved resources. The cores of an advance reservation are its jobs' own.
func (f *Finder) markReserved(q *Query, node int, from, to job.Time, free *placement.Resources) {
	free.Reserved = placement.Reserve{}
	if !q.needsReserve || q.extraCores != nil || f.poolOf(q).hasCores() {
		return
	}
	h := f.host(node)
	perGPU := q.Need.GPUReserve(h)
	unreserved := f.profile.Node(node).MinUnreserved(from, to, perGPU, h.GPUs)
	if perGPU.Cores > 0 {
		free.Reserved.Cores = max(0, free.Cores-unreserved.Cores)
	}
	if perGPU.MemoryMB > 0 {
		free.Reserved.MemoryMB = max(0, free.MemoryMB-unreserved.MemoryMB)
	}
}

// SpareGPUReserve lowers the amounts of a slot at the horizon, which overlaps running jobs, so that they leave the idle
// GPUs their reserve. The job will not get that anyway, unless it is too large to do without.
func (f *Finder) SpareGPUReserve(q *Query, s *Slot) {
	if !q.needsReserve {
		return
	}
	s.Nodes = slices.Clone(s.Nodes)
	for i := range s.Nodes {
		a := &s.Nodes[i]
		h := f.host(a.Candidate)
		q.Need.LimitToUnreserved(h, f.profile.Node(a.Candidate).MinUnreserved(s.Start, s.End, q.Need.GPUReserve(h), h.GPUs), &a.NodeShare)
	}
}

// mayNeedReserve reports whether idle GPUs can keep the query's job off free resources; see placement.Reserve.
func (q *Query) mayNeedReserve(share *placement.NodeShare) bool {
	need := q.Need
	isFixed := len(need.GRES.Job) == 0 && (need.Tasks == 0 || need.MaxNodes == 1) && !need.Share.IsSet()
	for h := range q.set.hosts {
		total := h.Total()
		switch {
		case need.GPUReserve(h) == placement.Reserve{}:
		case !isFixed, !need.ComputeShare(h, &total, need.MinTasksPerNode(), nil, share), need.MayNeedReserve(h, share):
			return true
		}
	}
	return false
}

// restrictedAmongFree returns how many of the cores that a node has free throughout [from, to) must count as
// restricted. Planned jobs are assumed to take ordinary cores, or else backfilled jobs would take those from them.
func (f *Finder) restrictedAmongFree(node int, from, to job.Time) int {
	restricted := f.host(node).Restricted
	if restricted == nil {
		return 0
	}
	timeline := f.profile.Node(node)
	ordinaryFrom := func(at job.Time) int {
		held, _ := f.allocator.inUseAt(node, at)
		held.Intersect(restricted)
		return timeline.MinCores(at, to) - (restricted.Len() - held.Len())
	}
	ordinary := ordinaryFrom(from)
	for a := range f.allocator.allocs(node) {
		if end := view.AllocEnd(a.Until, f.now); from < end && end < to && a.Share.Cores.Overlaps(restricted) {
			ordinary = min(ordinary, ordinaryFrom(end))
		}
	}
	return timeline.MinCores(from, to) - ordinary
}

// coresOfPartition returns the cores of a node that jobs of the query's partition hold.
func (al *allocator) coresOfPartition(node int, q *Query) *bitset.Set {
	cores := &bitset.Set{}
	for a := range al.allocs(node) {
		if holds, _ := al.stillHolds(a, al.now); holds && a.Partition == q.Partition.Name && !a.PreemptSuspended {
			cores.Union(a.Share.Cores)
		}
	}
	return cores
}

// socketQuota holds how many more cores of each socket a partition may use. Nil means no limit.
type socketQuota []int

func (al *allocator) socketQuota(node int, q *Query) socketQuota {
	limit := q.Need.MaxCPUsPerSocket
	if limit == nil {
		return nil
	}
	h := al.view.Nodes[node].Host
	quota := make(socketQuota, h.Size.Sockets)
	for socket := range quota {
		quota[socket] = int(*limit) / h.Threads
	}
	for core := range al.coresOfPartition(node, q).All {
		quota.take(h, core)
	}
	return quota
}

// take uses up the quota for one core, and reports whether any was left.
func (s socketQuota) take(h *placement.Host, core int) bool {
	if s == nil {
		return true
	}
	socket := core / int(h.Size.CoresPerSocket)
	if socket >= len(s) || s[socket] == 0 {
		return false
	}
	s[socket]--
	return true
}

// count returns how many of the cores the quota admits.
func (s socketQuota) count(h *placement.Host, cores *bitset.Set) int {
	sum := 0
	for socket, left := range s {
		onSocket := h.SocketCores(socket)
		onSocket.Intersect(cores)
		sum += min(left, onSocket.Len())
	}
	return sum
}

// permittedCores returns those of the open cores that a share may have. A job with GPUs gets its restricted
// cores first, and only as many others as it needs, so that it leaves the rest to jobs without GPUs.
func (al *allocator) permittedCores(q *Query, a *placement.Assignment, open, near *bitset.Set) *bitset.Set {
	h := al.view.Nodes[a.Candidate].Host
	quota := al.socketQuota(a.Candidate, q)
	if quota == nil && h.Restricted == nil || q.Need.WholeNodes {
		return open
	}
	permitted := &bitset.Set{}
	permit := func(restricted bool, upTo int) {
		for core := range preferredFirst(open, near) {
			if permitted.Len() < upTo && h.Restricted.Has(core) == restricted && !permitted.Has(core) && quota.take(h, core) {
				permitted.Add(core)
			}
		}
	}
	count := a.Cores
	if q.Need.Isolated {
		count = ceilDiv(a.CPUs, h.Threads)
	}
	permit(true, min(q.Need.RestrictedAllowance(h, &a.NodeShare), count))
	if permitted.Empty() || q.Need.SocketBound() {
		permit(false, h.Cores)
	} else {
		permit(false, count)
	}
	if q.WantsGRES() { // placement may have counted on a larger part of the job's GPUs
		permit(true, count)
	}
	return permitted
}
