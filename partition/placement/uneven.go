package placement

import (
	"cmp"
	"slices"

	"muster/gres"
)

// mostSplits bounds the work of unevenly: candidates times the job's most nodes times its GPUs.
const mostSplits = 1 << 16

// split is a way to deal some of a job's GPUs to some nodes: what the last of them gets, and the split of the rest.
type split struct {
	cand, gpus int
	room       int // tasks that the node can take with these GPUs
	tasks      int // that all nodes can
	rest       *split
}

// unevenly places a job with --gpus and --gres-flags=enforce-binding for which an even split has too few cores:
// how many a node can give depends on how many GPUs it gets. It is a knapsack problem, solved by dynamic
// programming over the candidates of pl.order until they suffice.
func (pl *Placer) unevenly(n *Requirements, cands []Candidate, low, high int) ([]Placed, bool) {
	list := n.Gres.Job
	if len(list) != 1 || list[0].Name != "gpu" || list[0].Count == 0 || list[0].Count > mostSplits || n.Tasks == 0 || n.TasksPerGPU > 0 || n.Overcommit {
		return nil, false
	}
	pl.picks = append(pl.picks[:0], pl.order...)
	if !pl.enoughDevices(n) {
		return nil, false
	}
	gpus := int(list[0].Count)
	high = min(cmp.Or(high, gpus), gpus, n.Tasks, len(pl.order))
	best := [][]*split{make([]*split, gpus+1)} // by nodes and GPUs: the split with room for the most tasks
	best[0][0] = &split{}
	for k, i := range pl.order[:min(len(pl.order), mostSplits/(high*gpus))] {
		if len(best) <= high {
			best = append(best, make([]*split, gpus+1))
		}
		extendSplits(best, i, pl.tasksByGPUs(n, cands, i), cands[i].Required)
		if k+1 < len(pl.order) && cands[pl.order[k+1]].Required { // these come first
			continue
		}
		for nodes := low; nodes < len(best); nodes++ {
			if s := best[nodes][gpus]; s != nil && s.tasks >= n.Tasks {
				if placed, ok := pl.dealSplit(n, cands, s); ok {
					return placed, true
				}
			}
		}
	}
	return nil, false
}

// tasksByGPUs is how many tasks a candidate can take with 0, 1, 2, … of the job's GPUs.
func (pl *Placer) tasksByGPUs(n *Requirements, cands []Candidate, i int) []int {
	c := &cands[i]
	share := slices.Clone(n.Gres.Job)
	most := n.Capacity(c.Host, &c.Free, n.Tasks, &pl.cost)
	room := make([]int, pl.devicesOf(n, i)[0]+1)
	for gpus := 1; gpus < len(room); gpus++ {
		share[0].Count = uint64(gpus)
		room[gpus] = most
		for room[gpus] > 0 && !pl.gives(n, c, share, room[gpus], &pl.cost) {
			room[gpus]--
		}
	}
	return room
}

// extendSplits betters the best splits by one more candidate. If that is required, those without it are dropped.
func extendSplits(best [][]*split, cand int, room []int, required bool) {
	for nodes, row := range slices.Backward(best) {
		if required {
			clear(row)
		}
		for sum := range row {
			for gpus := 1; nodes > 0 && gpus <= sum && gpus < len(room); gpus++ {
				rest := best[nodes-1][sum-gpus]
				if rest != nil && room[gpus] > 0 && (row[sum] == nil || rest.tasks+room[gpus] > row[sum].tasks) {
					row[sum] = &split{cand: cand, gpus: gpus, room: room[gpus], tasks: rest.tasks + room[gpus], rest: rest}
				}
			}
		}
	}
}

// dealSplit places a job on the nodes of a split.
func (pl *Placer) dealSplit(n *Requirements, cands []Candidate, s *split) ([]Placed, bool) {
	var nodes []*split
	for ; s.rest != nil; s = s.rest {
		nodes = append(nodes, s)
	}
	slices.SortFunc(nodes, func(a, b *split) int { return cmp.Compare(cands[a.cand].Place, cands[b.cand].Place) })
	pl.picks = pl.picks[:0]
	pl.room = pl.room[:0]
	var shares []gres.Spec
	for _, x := range nodes {
		share := slices.Clone(n.Gres.Job)
		share[0].Count = uint64(x.gpus)
		pl.picks = append(pl.picks, x.cand)
		pl.room = append(pl.room, x.room)
		shares = append(shares, share)
	}
	return pl.dealTasks(n, cands, shares)
}
