package placement

import (
	"slices"
	"sort"

	"muster/gres"
)

// This file distributes GRES requested per job (--gpus=6) over the job's nodes.

// freeMatching returns how many free devices of a candidate match a GRES item.
func freeMatching(it gres.Item, c *Candidate) int64 {
	var sum int64
	for i := range c.Host.Kinds {
		if it.Accepts(&c.Host.Kinds[i]) {
			sum += c.Free.Devices[i]
		}
	}
	return max(0, sum)
}

// measureJobGRES records how many of each per-job GRES item a candidate can provide, along with
// the CPUs and memory that they require, and returns how many of the given tasks it can then run.
// It returns 0 unless the candidate can provide at least one of every item, as each node of such a
// job must.
func (pl *Placer) measureJobGRES(req *Requirements, c *Candidate, tasks int) int {
	pl.share = append(pl.share[:0], req.GRES.Job...)
	for i := range pl.share {
		pl.share[i].Count = min(1, pl.share[i].Count)
	}
	for i, it := range req.GRES.Job {
		limit := int(min(uint64(freeMatching(it, c)), it.Count))
		perGPU := 0
		if it.Name == gres.GPU && req.Tasks > 0 {
			perGPU = req.TasksPerGPU
		}
		if perGPU > 0 && uint64(req.Tasks) >= it.Count*uint64(perGPU) { // every GPU gets its full number of tasks
			limit = min(limit, tasks/perGPU)
		}
		limit = sort.Search(limit, func(less int) bool {
			pl.share[i].Count = uint64(less + 1)
			return tasks == 0 || !pl.canHost(req, c, pl.share, 1, &pl.scratch)
		})
		bindsCores := req.EnforceBinding && it.Name == gres.GPU && !req.Overcommit
		if bindsCores && limit > 0 && req.Tasks > 0 {
			tasks = pl.tasksNearGPUs(req, c, i, limit, tasks)
		}
		pl.share[i].Count = min(1, it.Count)
		pl.devices = append(pl.devices, limit)
		if it.Count > 0 && (limit == 0 || perGPU > 0) {
			tasks = min(tasks, limit*perGPU)
		}
	}
	return tasks
}

// tasksNearGPUs returns how many of the given tasks find cores on the sockets of the candidate's
// GPUs, assuming that the job's GPUs are split evenly over its nodes. item indexes GRES.Job, and
// the candidate can provide at most limit of it.
func (pl *Placer) tasksNearGPUs(req *Requirements, c *Candidate, item, limit, tasks int) int {
	with := func(gpus uint64) int {
		pl.share[item].Count = min(max(1, gpus), uint64(limit))
		fit := tasks
		for fit > 0 && !pl.canHost(req, c, pl.share, fit, &pl.scratch) {
			fit--
		}
		return fit
	}
	gpus := req.GRES.Job[item].Count
	nodes := max(1, req.MinNodes)
	if fit := with(gpus / uint64(nodes)); fit*nodes >= req.Tasks || gpus%uint64(nodes) == 0 {
		return fit
	}
	return with(gpus/uint64(nodes) + 1)
}

// jobGRESCapacity returns the counts that measureJobGRES recorded for a candidate, indexed like
// GRES.Job.
func (pl *Placer) jobGRESCapacity(req *Requirements, cand int) []int {
	return pl.devices[cand*len(req.GRES.Job):][:len(req.GRES.Job)]
}

// canHost reports whether a candidate can run the given number of tasks with a share of the
// per-job GRES, and stores the resources that they need in k.
func (pl *Placer) canHost(req *Requirements, c *Candidate, share gres.Spec, tasks int, k *NodeShare) bool {
	pl.extra = pl.extra[:0]
	if !isEmpty(share) {
		pl.extra = append(pl.extra, make([]int64, len(c.Host.Kinds))...)
	}
	return share.Match(c.Host.Kinds, c.Free.Devices, pl.extra) && req.ComputeShare(c.Host, &c.Free, tasks, pl.extra, k) && req.FitsIn(k, &c.Free)
}

// hasEnoughJobGRES reports whether the picked nodes together can provide all per-job GRES.
func (pl *Placer) hasEnoughJobGRES(req *Requirements) bool {
	for item, it := range req.GRES.Job {
		sum := 0
		for _, i := range pl.picks {
			sum += pl.jobGRESCapacity(req, i)[item]
		}
		if uint64(sum) < it.Count {
			return false
		}
	}
	return true
}

// distributeJobGRES divides each per-job GRES item as equally as the picked nodes allow. It returns
// nil if the job requests none.
func (pl *Placer) distributeJobGRES(req *Requirements) []gres.Spec {
	if isEmpty(req.GRES.Job) {
		return nil
	}
	shares := make([]gres.Spec, len(pl.picks))
	for k := range shares {
		shares[k] = slices.Clone(req.GRES.Job)
	}
	capacities := make([]int, len(pl.picks))
	for item, it := range req.GRES.Job {
		for k, i := range pl.picks {
			capacities[k] = pl.jobGRESCapacity(req, i)[item]
		}
		for k, count := range spreadEvenly(int(it.Count), capacities) {
			shares[k][item].Count = uint64(count)
		}
	}
	return shares
}

// jobFraction returns the fraction of the job, in thousandths, that a candidate can hold: the
// smaller of its fraction of the tasks and of each per-job GRES item.
func (pl *Placer) jobFraction(req *Requirements, cand int) int64 {
	part := int64(1000 * pl.capacity[cand] / max(1, req.Tasks))
	for item, limit := range pl.jobGRESCapacity(req, cand) {
		if count := req.GRES.Job[item].Count; count > 0 {
			part = min(part, int64(1000*uint64(limit)/count))
		}
	}
	return part
}
