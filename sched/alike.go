package sched

import (
	"iter"
	"math/bits"

	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// Most jobs of several nodes take the same of each. Whether a node can be one of them follows from the least
// that it has free while the job runs. So the nodes for a later start of such a job are chosen on the set of those that
// are open, and only those that it gets are made candidates.

// takesAlike tells whether a job of a trial is placed so: whoever has t.min free on a node can be there.
func (t *trial) takesAlike() bool {
	n := t.need
	if !t.anywhere || t.uneven || !t.spreads() || t.inBlocks() || n.Tasks > 0 || n.Overcommit || n.WholeNodes || n.Isolated || t.part.MaxCPUsPerNode > 0 ||
		len(n.GRES.Task) > 0 || len(n.GRES.Node) > 1 || len(n.GRES.Node) == 1 && n.GRES.Node[0].Name != "gpu" {
		return false
	}
	for h := range t.hosts {
		if len(n.GRES.Node) > 0 && (len(h.GPUs) > 1 || h.ShardKind() >= 0) {
			return false // it may be of one kind, or booked for shards
		}
	}
	return true
}

// placeAlike is placeByGrid for such a job, for a later stretch of time.
func (f *finder) placeAlike(t *trial, from, to job.Time) ([]placement.Assignment, bool) {
	if !f.findAble(t, from, to) {
		return nil, false
	}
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
func (f *finder) findAble(t *trial, from, to job.Time) bool {
	f.able = roomFor(f.able, t.high-t.low+1)
	nodes := 0
	for w := range f.able {
		f.able[w] = f.openIn(t, t.low+w, from, to)
		nodes += bits.OnesCount64(f.able[w])
	}
	return nodes >= t.least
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
			has = f.view.Nodes[node].Host.CountGPUs(&t.room) > 0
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
	take, near := n.tree.Select(partition.TopologyRequest{Nodes: t.least}, n.free)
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
