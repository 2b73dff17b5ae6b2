package fit

import (
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/profile"
)

// Most multi-node jobs take the same share of every node. For a later start of such a job, every
// node that the grid finds open is usable. Its nodes can be chosen on that set, and only the chosen
// ones need to become candidates.

// takesUniformShares reports whether every node with q.perNode free can be one of the job's nodes.
func (q *Query) takesUniformShares() bool {
	need := q.Need
	byTopology := q.interchangeable && q.spansNetwork() && !q.usesBlocks()
	fixedShare := !q.uneven && need.Tasks == 0 && !need.Overcommit && !need.WholeNodes && !need.Isolated
	if !byTopology || !fixedShare || q.LimitsCores() || q.needsReserve || len(need.GRES.Task) > 0 {
		return false
	}
	if len(need.GRES.Node) == 0 {
		return true
	}
	if len(need.GRES.Node) > 1 || need.GRES.Node[0].Name != gres.GPU {
		return false
	}
	for h := range q.set.hosts {
		if len(h.GPUs) > 1 || h.ShardKind() >= 0 {
			return false // the grid's count may include GPUs of another type, or shared ones
		}
	}
	return true
}

func (f *Finder) placeUniform(q *Query, open profile.Mask, from, to job.Time) ([]placement.Assignment, bool) {
	if open.Len() < q.MinNodes {
		return nil, false
	}
	n := q.network
	end := f.preferredEnd(q, open, from, to)
	clear(n.usableInLeaf)
	for node := range open.Range(0, end) {
		if leaf := n.leafOf[node]; leaf >= 0 {
			n.usableInLeaf[leaf]++
		}
	}
	take, nearby := n.tree.Select(partition.TopologyRequest{Nodes: q.MinNodes}, n.usableInLeaf)

	f.candidates = f.candidates[:0]
	for node := range open.Range(0, end) {
		if nearby {
			leaf := n.leafOf[node]
			if leaf < 0 || take[leaf] == 0 {
				continue
			}
			take[leaf]--
		}
		f.profile.Steps++
		f.addCandidate(q, node, false, from, to)
		if len(f.candidates) == q.MinNodes {
			break
		}
	}
	nodes, ok := f.selector.distribute(q.Need, f.candidates)
	return n.sortByLeaf(nodes), ok
}

// preferredEnd returns the lowest preference boundary, as a node index, with enough open nodes
// below it. It is the equivalent of preferenceBoundaries.
func (f *Finder) preferredEnd(q *Query, open profile.Mask, from, to job.Time) int {
	for k := range f.cluster.rankStarts {
		first, end := f.cluster.rankRange(k)
		if open.Count(0, end) < q.MinNodes {
			continue
		}
		if q.perNode.GPUs == 0 && f.cluster.hasGPUs {
			if boundary := f.freeGPUsBoundary(open, first, end, from, to); open.Count(0, boundary) >= q.MinNodes {
				return boundary
			}
		}
		return end
	}
	return len(f.view.Nodes)
}

// freeGPUsBoundary returns the first open node in [first, end) with a free GPU, provided that all
// later ones have one too. Otherwise it returns end.
func (f *Finder) freeGPUsBoundary(open profile.Mask, first, end int, from, to job.Time) int {
	boundary := end
	for node := range open.Range(first, end) {
		hasGPU := false
		if h := f.host(node); len(h.GPUs) > 0 {
			f.profile.Node(node).MinFree(from, to, &f.free)
			hasGPU = h.CountGPUs(&f.free) > 0
		}
		switch {
		case hasGPU:
			boundary = min(boundary, node)
		case boundary < end:
			return end
		}
	}
	return boundary
}
