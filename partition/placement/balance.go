package placement

import (
	"cmp"
	"slices"
	"sort"

	"muster/gres"
)

// This file chooses nodes for a job that requests a total of GPUs (--gpus, or --gpus-per-task with
// --ntasks). Launchers of distributed training assume the same number of GPUs on each node, and
// links within a node are faster than the network. Such a job therefore gets the fewest nodes, and
// shares that are as equal as those allow.

// SplitsGRES reports whether the placement decides how many of the job's GRES each node provides.
func (req *Requirements) SplitsGRES() bool {
	perTask := req.Tasks > 1 && !isEmpty(req.GRES.Task)
	perJob := len(req.GRES.Job) == 1 && req.GRES.Job.Count(gres.GPU) > 0
	return req.MaxNodes != 1 && (perJob || perTask && isEmpty(req.GRES.Job))
}

// placeBalanced places a job that splits its GRES on low to high of the candidates in pl.order; a
// high of 0 means no limit. It uses candidates of a later tier only if the earlier ones do not
// suffice. It may fail for a job whose tasks cannot be divided in proportion to its GPUs.
func (pl *Placer) placeBalanced(req *Requirements, cands []Candidate, low, high int) ([]Assignment, bool) {
	high = cmp.Or(high, len(pl.order))
	if req.PrefersMoreNodes() {
		low = max(low, min(high, len(pl.order)))
	}
	total, room := pl.measureUnits(req)
	required := 0
	var tierEnds []int
	for k, i := range pl.order {
		if cands[i].Required {
			required++
		}
		isLast := k+1 == len(pl.order)
		if isLast || !cands[pl.order[k+1]].Required && !cands[i].sameTier(&cands[pl.order[k+1]]) {
			tierEnds = append(tierEnds, k+1)
		}
	}
	var shares []int // of the fewest tiers that suffice
	sort.Search(len(tierEnds), func(tier int) bool {
		found := balancedShares(total, room[:tierEnds[tier]], required, low, high)
		if found != nil {
			shares = found
		}
		return found != nil
	})
	if shares == nil {
		return nil, false
	}

	// The shares descend, so giving each to the first candidate with room leaves enough for the rest.
	pl.picks = append(pl.picks[:0], pl.order[:required]...)
	next := 0
	for k := required; k < len(shares); k++ {
		if k == required || shares[k] < shares[k-1] {
			next = required
		}
		for room[next] < shares[k] {
			next++
		}
		room[next] = 0
		pl.picks = append(pl.picks, pl.order[next])
	}
	slices.SortFunc(pl.picks, func(a, b int) int { return cmp.Compare(cands[a].Position, cands[b].Position) })
	return pl.distribute(req, cands)
}

// measureUnits returns the number of units into which a job is split, and how many of them each
// candidate in pl.order has room for. A unit is a task with its GPUs or, with --gpus, a GPU with its
// part of the tasks.
func (pl *Placer) measureUnits(req *Requirements) (total int, room []int) {
	room = make([]int, len(pl.order))
	if isEmpty(req.GRES.Job) {
		for k, i := range pl.order {
			room[k] = pl.capacity[i]
		}
		return req.Tasks, room
	}
	total = int(min(req.GRES.Job[0].Count, 1<<30))
	for k, i := range pl.order {
		room[k] = pl.jobGRESCapacity(req, i)[0]
		if req.Tasks > 0 {
			room[k] = min(room[k], max(1, pl.capacity[i]*total/req.Tasks))
		}
	}
	return total, room
}

// balancedShares divides total units as equally as possible over the fewest of low to high nodes,
// given the room on each. The first required nodes must be used. It returns their shares, followed
// by those of the other nodes in descending order, or nil if the room does not suffice.
func balancedShares(total int, room []int, required, low, high int) []int {
	largest := slices.Clone(room)
	slices.SortFunc(largest[required:], func(a, b int) int { return cmp.Compare(b, a) })
	sum := 0
	for k, units := range largest[:min(high, len(largest))] {
		sum += units
		if nodes := k + 1; sum >= total && nodes >= max(low, required) {
			return spreadEvenly(total, largest[:nodes])
		}
	}
	return nil
}

// spreadEvenly deals total units round-robin, giving each node at most its capacity.
func spreadEvenly(total int, capacities []int) []int {
	out := make([]int, len(capacities))
	rest := total
	for before := rest + 1; rest > 0 && rest < before; {
		before = rest
		rounds := max(1, rest/max(1, len(out))) // many rounds at once: --overcommit allows billions of tasks
		for k, capacity := range capacities {
			more := max(0, min(rounds, rest, capacity-out[k]))
			out[k] += more
			rest -= more
		}
	}
	return out
}
