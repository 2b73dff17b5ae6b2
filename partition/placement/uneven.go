package placement

import (
	"cmp"
	"slices"

	"muster/gres"
)

// maxSplitWork bounds the work of placeUnevenly: candidates times nodes times GPUs.
const maxSplitWork = 1 << 16

// gpuSplit is an assignment of some of a job's GPUs to nodes, as a linked list with the last node
// first.
type gpuSplit struct {
	cand, gpus int
	capacity   int // tasks that this node can run with its GPUs
	tasks      int // tasks that all nodes of the list can run
	rest       *gpuSplit
}

// placeUnevenly places a job with --gpus and --gres-flags=enforce-binding when an even split of
// the GPUs yields too few cores. The cores that a node can provide depend on how many GPUs it
// gets, which makes this a knapsack problem. It is solved by dynamic programming over the
// candidates in pl.order, stopping as soon as they suffice.
func (pl *Placer) placeUnevenly(req *Requirements, cands []Candidate, low, high int) ([]Assignment, bool) {
	list := req.GRES.Job
	onlyGPUs := len(list) == 1 && list[0].Name == gres.GPU && list[0].Count > 0
	fixedTasks := req.Tasks != 0 && req.TasksPerGPU <= 0 && !req.Overcommit
	if !onlyGPUs || !fixedTasks || list[0].Count > maxSplitWork {
		return nil, false
	}
	pl.picks = append(pl.picks[:0], pl.order...)
	if !pl.hasEnoughJobGRES(req) {
		return nil, false
	}
	gpus := int(list[0].Count)
	high = min(cmp.Or(high, gpus), gpus, req.Tasks, len(pl.order))
	best := [][]*gpuSplit{make([]*gpuSplit, gpus+1)} // best[nodes][gpus] is the split that runs the most tasks
	best[0][0] = &gpuSplit{}
	for k, i := range pl.order[:min(len(pl.order), maxSplitWork/(high*gpus))] {
		if len(best) <= high {
			best = append(best, make([]*gpuSplit, gpus+1))
		}
		extendSplits(best, i, pl.tasksByGPUs(req, cands, i), cands[i].Required)
		if k+1 < len(pl.order) && cands[pl.order[k+1]].Required { // required candidates come first; include them all
			continue
		}
		for nodes := low; nodes < len(best); nodes++ {
			if s := best[nodes][gpus]; s != nil && s.tasks >= req.Tasks {
				if placed, ok := pl.placeSplit(req, cands, s); ok {
					return placed, true
				}
			}
		}
	}
	return nil, false
}

// tasksByGPUs returns how many tasks a candidate can run, indexed by the number of GPUs that it
// provides.
func (pl *Placer) tasksByGPUs(req *Requirements, cands []Candidate, i int) []int {
	c := &cands[i]
	share := slices.Clone(req.GRES.Job)
	limit := req.Capacity(c.Host, &c.Free, req.Tasks, &pl.scratch)
	capacity := make([]int, pl.jobGRESCapacity(req, i)[0]+1)
	for gpus := 1; gpus < len(capacity); gpus++ {
		share[0].Count = uint64(gpus)
		capacity[gpus] = limit
		for capacity[gpus] > 0 && !pl.canHost(req, c, share, capacity[gpus], &pl.scratch) {
			capacity[gpus]--
		}
	}
	return capacity
}

// extendSplits updates the table of best splits with one more candidate. If the candidate is
// required, splits without it are dropped.
func extendSplits(best [][]*gpuSplit, cand int, capacity []int, required bool) {
	for nodes, row := range slices.Backward(best) {
		if required {
			clear(row)
		}
		for sum := range row {
			for gpus := 1; nodes > 0 && gpus <= sum && gpus < len(capacity); gpus++ {
				rest := best[nodes-1][sum-gpus]
				if rest == nil || capacity[gpus] <= 0 {
					continue
				}
				if row[sum] == nil || rest.tasks+capacity[gpus] > row[sum].tasks {
					row[sum] = &gpuSplit{cand: cand, gpus: gpus, capacity: capacity[gpus], tasks: rest.tasks + capacity[gpus], rest: rest}
				}
			}
		}
	}
}

// placeSplit places the job on the nodes of a split.
func (pl *Placer) placeSplit(req *Requirements, cands []Candidate, s *gpuSplit) ([]Assignment, bool) {
	var nodes []*gpuSplit
	for ; s.rest != nil; s = s.rest {
		nodes = append(nodes, s)
	}
	slices.SortFunc(nodes, func(a, b *gpuSplit) int { return cmp.Compare(cands[a.cand].Position, cands[b.cand].Position) })
	pl.picks = pl.picks[:0]
	pl.pickedCapacity = pl.pickedCapacity[:0]
	var shares []gres.Spec
	for _, x := range nodes {
		share := slices.Clone(req.GRES.Job)
		share[0].Count = uint64(x.gpus)
		pl.picks = append(pl.picks, x.cand)
		pl.pickedCapacity = append(pl.pickedCapacity, x.capacity)
		shares = append(shares, share)
	}
	return pl.distributeTasks(req, cands, shares)
}
