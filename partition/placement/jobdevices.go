package placement

import (
	"slices"
	"sort"

	"muster/gres"
)

// This file deals out devices that are asked for by job (--gpus=6) over its nodes.

// onHost is how many devices of an item a candidate could give beyond what the
// job needs there anyway.
func onHost(it gres.Item, c *Candidate) int64 {
	var sum int64
	for i := range c.Host.Kinds {
		if it.Accepts(&c.Host.Kinds[i]) {
			sum += c.Free.Devices[i]
		}
	}
	return max(0, sum)
}

// measureDevices notes how many of each item of the job a candidate can give, with the CPUs and
// memory that go with them, and returns how many of some tasks it can take then. That is none
// unless it can give one of each item, which each node of such a job must.
func (pl *Placer) measureDevices(n *Requirements, c *Candidate, tasks int) int {
	pl.share = append(pl.share[:0], n.Gres.Job...)
	for i := range pl.share {
		pl.share[i].Count = min(1, pl.share[i].Count)
	}
	for i, it := range n.Gres.Job {
		most := int(min(uint64(onHost(it, c)), it.Count))
		perGPU := 0
		if it.Name == "gpu" && n.Tasks > 0 {
			perGPU = n.TasksPerGPU
		}
		if perGPU > 0 && uint64(n.Tasks) >= it.Count*uint64(perGPU) { // each GPU has all of its tasks
			most = min(most, tasks/perGPU)
		}
		most = sort.Search(most, func(less int) bool {
			pl.share[i].Count = uint64(less + 1)
			return tasks == 0 || !pl.gives(n, c, pl.share, 1, &pl.cost)
		})
		if n.CoresNear && it.Name == "gpu" && most > 0 && n.Tasks > 0 && !n.Overcommit {
			tasks = pl.tasksNear(n, c, i, most, tasks)
		}
		pl.share[i].Count = min(1, it.Count)
		pl.devices = append(pl.devices, most)
		if it.Count > 0 && (most == 0 || perGPU > 0) {
			tasks = min(tasks, most*perGPU)
		}
	}
	return tasks
}

// tasksNear lowers the tasks of a candidate to those that have cores on the sockets of its even
// share of the job's GPUs, which are an item of which it can give so many at most.
func (pl *Placer) tasksNear(n *Requirements, c *Candidate, item, most, tasks int) int {
	with := func(gpus uint64) int {
		pl.share[item].Count = min(max(1, gpus), uint64(most))
		fit := tasks
		for fit > 0 && !pl.gives(n, c, pl.share, fit, &pl.cost) {
			fit--
		}
		return fit
	}
	gpus := n.Gres.Job[item].Count
	nodes := max(1, n.MinNodes)
	if fit := with(gpus / uint64(nodes)); fit*nodes >= n.Tasks || gpus%uint64(nodes) == 0 {
		return fit
	}
	return with(gpus/uint64(nodes) + 1)
}

// evenShare is how many of the devices that are left of an item the k-th picked node gets, so that
// it and those after it have about the same.
func (pl *Placer) evenShare(n *Requirements, k, item int, left uint64) uint64 {
	nodes := uint64(len(pl.picks) - k)
	others := uint64(0)
	for _, i := range pl.picks[k+1:] {
		others += uint64(pl.devicesOf(n, i)[item])
	}
	return max((left+nodes-1)/nodes, left-min(left, others))
}

// devicesOf is what measureDevices has noted of a candidate, by item.
func (pl *Placer) devicesOf(n *Requirements, cand int) []int {
	return pl.devices[cand*len(n.Gres.Job):][:len(n.Gres.Job)]
}

// gives tells whether a candidate has room for so many tasks with a share of the job's devices,
// and sets k to what they take.
func (pl *Placer) gives(n *Requirements, c *Candidate, share gres.Spec, tasks int, k *NodeShare) bool {
	pl.extra = pl.extra[:0]
	if !zero(share) {
		pl.extra = append(pl.extra, make([]int64, len(c.Host.Kinds))...)
	}
	return share.Match(c.Host.Kinds, c.Free.Devices, pl.extra) && n.Cost(c.Host, &c.Free, tasks, pl.extra, k) && n.Inside(k, &c.Free)
}

// enoughDevices tells whether the picked nodes can give all devices of the job.
func (pl *Placer) enoughDevices(n *Requirements) bool {
	for item, it := range n.Gres.Job {
		sum := 0
		for _, i := range pl.picks {
			sum += pl.devicesOf(n, i)[item]
		}
		if uint64(sum) < it.Count {
			return false
		}
	}
	return true
}

// dealDevices gives each picked node as many of each item as it can give while one is left for
// each node after it. It is nil for a job that asks for none.
func (pl *Placer) dealDevices(n *Requirements) []gres.Spec {
	if zero(n.Gres.Job) {
		return nil
	}
	left := slices.Clone(n.Gres.Job)
	shares := make([]gres.Spec, len(pl.picks))
	for k, i := range pl.picks {
		shares[k] = slices.Clone(left)
		after := uint64(len(pl.picks) - k - 1)
		for item, most := range pl.devicesOf(n, i) {
			count := min(uint64(most), left[item].Count-min(after, left[item].Count))
			if n.CoresNear { // the GPUs of a node decide how many of its cores the job can have
				count = min(count, pl.evenShare(n, k, item, left[item].Count))
			}
			shares[k][item].Count = count
			left[item].Count -= count
		}
	}
	return shares
}

// partOf is how much of a job a candidate can take, in thousandths: of its tasks or of its devices,
// whichever is less.
func (pl *Placer) partOf(n *Requirements, cand int) int64 {
	part := int64(1000 * pl.caps[cand] / max(1, n.Tasks))
	for item, most := range pl.devicesOf(n, cand) {
		if count := n.Gres.Job[item].Count; count > 0 {
			part = min(part, int64(1000*uint64(most)/count))
		}
	}
	return part
}
