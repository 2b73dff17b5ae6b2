package sched

import (
	"iter"
	"math/bits"

	"muster/job"
	"muster/partition"
)

// Most jobs of several nodes take the same of each. Whether a node can be one of them follows from the least
// that it has free while the job runs, and that the sets of the grid tell of most nodes. So a later start of
// such a job is found on sets, and the lines are looked at of the nodes that it gets.

// takesAlike tells whether a job of a trial is placed so: whoever has t.min free on a node can be there.
func (t *trial) takesAlike() bool {
	n := t.need
	if !t.anywhere || t.uneven || !t.spreads() || t.inBlocks() || n.Tasks > 0 || n.Overcommit || n.Whole || n.Alone || t.part.MaxCPUsNode > 0 ||
		len(n.Gres.Task) > 0 || len(n.Gres.Node) > 1 || len(n.Gres.Node) == 1 && n.Gres.Node[0].Name != "gpu" {
		return false
	}
	for h := range t.hosts {
		if len(n.Gres.Node) > 0 && (len(h.GPUs) > 1 || h.ShardKind() >= 0) {
			return false // it may be of one kind, or booked for shards
		}
	}
	return true
}

// enoughRows lists the lowest rows of which each node has all that a trial needs; nil if there are none.
func (g *grid) enoughRows(t *trial) []int {
	known := true
	least := func(steps []int64, amount int64) int {
		n := step(steps, amount)
		if n == 0 || steps[n-1] < amount {
			n++
		}
		known = known && n <= len(steps)
		return n
	}
	l := level{cores: least(g.cores, t.min.cores)}
	if t.need.Track {
		l.memory = least(g.memory, t.min.memory)
	}
	if t.min.gpus > 0 {
		l.gpus = least(g.gpus, t.min.gpus)
	}
	if !known {
		return nil
	}
	return g.rowsOf(l, t.need.Track)
}

// placeAlike is placeByGrid for such a job, in a window of columns.
func (f *finder) placeAlike(t *trial, from, to job.Time, first, end int) ([]partition.Placed, bool) {
	if !f.findAble(t, from, to, first, end) {
		return nil, false
	}
	f.nextColumn = 0
	f.cands = f.cands[:0]
	for _, node := range f.nearOnes(t, f.preferredAble(t, from, to)) {
		f.steps++
		f.addCandidate(t, node, false, from, to)
	}
	placed, ok := f.put(t.need, f.cands)
	return t.network.order(placed), ok
}

// findAble sets f.able to the nodes that can be among those of a job, by word from t.low on. It is false if they
// are too few.
func (f *finder) findAble(t *trial, from, to job.Time, first, end int) bool {
	if f.open != nil { // these were counted, and found on the lines
		f.able = append(f.able[:0], f.open[t.low:t.high+1]...)
		return true
	}
	g := f.grid
	g.draw(f, t.partAt)
	f.able = roomFor(f.able, t.high-t.low+1)
	left := 0
	for w := range f.able {
		set, next := f.inWord(t, t.low+w, first, end, to == endOf(from, t.limit))
		f.able[w], f.nextColumn = set, min(f.nextColumn, next)
		left += bits.OnesCount64(set)
	}
	for w := 0; w < len(f.able) && left >= t.least; w++ {
		unsure := f.able[w]
		if t.enough != nil && unsure != 0 {
			sure, _ := g.pick(t.low+w, unsure&^f.asideBits[t.low+w]&^g.dips[t.low+w], t.enough, first, end)
			unsure &^= sure
		}
		for unsure != 0 {
			if bit := lowest(&unsure); !f.stays(t, (t.low+w)*64+bit, from, to) {
				f.able[w] &^= 1 << bit
				left--
			}
		}
	}
	return left >= t.least
}

// preferredAble is a place in view.Nodes up to which there are enough able nodes, all of them preferred to those
// behind: see preferred.
func (f *finder) preferredAble(t *trial, from, to job.Time) int {
	nodes := 0
	for k, start := range f.weights {
		stop := f.weightEnd(k)
		more := f.countAble(t, start, stop)
		if nodes += more; nodes < t.least {
			continue
		}
		if t.min.gpus == 0 && f.gpus {
			if first := f.firstWithGPU(t, start, stop, from, to); nodes-f.countAble(t, first, stop) >= t.least {
				return first
			}
		}
		return stop
	}
	return len(f.view.Nodes)
}

// countAble counts the able nodes between two places in view.Nodes.
func (f *finder) countAble(t *trial, first, end int) int {
	n := 0
	for w, set := range f.able {
		n += bits.OnesCount64(set & members(first-(t.low+w)*64, end-(t.low+w)*64))
	}
	return n
}

// firstWithGPU is the place of the first able node between two places that has a GPU free while a job runs, if all
// behind it have, too; else it is the end.
func (f *finder) firstWithGPU(t *trial, start, end int, from, to job.Time) int {
	first := end
	for node := range f.eachAble(t, start, end) {
		has := false
		if len(f.grid.own[node].gpus) > 0 {
			f.line(node).least(from, to, &t.room)
			has = f.view.Nodes[node].Host.GPUsIn(&t.room) > 0
		}
		switch {
		case has:
			first = min(first, node)
		case first < end:
			return end
		}
	}
	return first
}

// nearOnes chooses as many able nodes as a job needs, of those before a place in view.Nodes, near each other where
// that is possible. The next call overwrites the list.
func (f *finder) nearOnes(t *trial, before int) []int {
	n := t.network
	clear(n.free)
	for node := range f.eachAble(t, 0, before) {
		if leaf := n.leaf[node]; leaf >= 0 {
			n.free[leaf]++
		}
	}
	take, near := n.tree.Nearest(partition.Spread{Nodes: t.least}, n.free)
	f.chosen = f.chosen[:0]
	for node := range f.eachAble(t, 0, before) {
		if near {
			if leaf := n.leaf[node]; leaf < 0 || take[leaf] == 0 {
				continue
			} else {
				take[leaf]--
			}
		}
		if f.chosen = append(f.chosen, node); len(f.chosen) == t.least {
			break
		}
	}
	return f.chosen
}

// eachAble goes through the able nodes between two places in view.Nodes.
func (f *finder) eachAble(t *trial, first, end int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for w, set := range f.able {
			for set &= members(first-(t.low+w)*64, end-(t.low+w)*64); set != 0; {
				if !yield((t.low+w)*64 + lowest(&set)) {
					return
				}
			}
		}
	}
}
