package steps

import (
	"slices"

	"muster/api"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
)

// assignGRES chooses the step's GRES on a node: those it requests, or else all that the job has
// there. As in Slurm, GRES that the job holds only because it has the node exclusively go only to
// steps that request them.
func (l *stepLayout) assignGRES(j *job.Job, n *stepNode) error {
	if l.req.NoGRES {
		return nil
	}
	want, requested := l.requestedGRES(n, n.part.Tasks)
	if g := &j.Request.GRES; !requested && len(g.PerNode)+len(g.PerJob)+len(g.PerSocket)+len(g.PerTask) == 0 {
		return nil
	}
	free := n.unused.Devices
	for k := range n.share.GRES {
		d := &n.share.GRES[k]
		if !requested {
			n.part.GRES = append(n.part.GRES, *d)
			continue
		}
		at := slices.IndexFunc(want, func(it gres.Item) bool { return it.Name == d.Name && (it.Type == "" || it.Type == d.Type) })
		if at < 0 || want[at].Count == 0 {
			continue
		}
		take := min(want[at].Count, d.Count)
		want[at].Count -= take
		n.part.GRES = append(n.part.GRES, pickDevices(d, take, free[d.Name]))
	}
	for _, it := range want {
		if it.Count > 0 && len(l.req.GRES.PerTask) > 0 && slices.ContainsFunc(n.share.GRES, func(d job.GRESShare) bool { return d.Name == it.Name }) {
			return tooLargeError("the job has too few %s on node %s", it.Name, n.share.Name)
		}
		if it.Count > 0 {
			return &api.Error{Kind: api.ErrInvalid, Text: textStepGRES, Hint: "the job has too few " + it.Name + " on node " + n.share.Name}
		}
	}
	return nil
}

// requestedGRES returns the GRES that the given number of tasks need on n, and whether the step
// requests any. If n is nil, per-step counts are left out. It also sets l.perTask.
func (l *stepLayout) requestedGRES(n *stepNode, tasks uint32) (want gres.Spec, requested bool) {
	q := &l.req.GRES
	l.perTask = nil
	for _, it := range q.PerTask {
		l.perTask = append(l.perTask, job.GRESShare{Name: it.Name, Type: it.Type, Count: it.Count})
		it.Count *= uint64(tasks)
		want = append(want, it)
	}
	// For each GRES, a per-task count overrides a per-node count, which overrides a per-step
	// count.
	for _, it := range q.PerNode {
		if q.PerTask.Count(it.Name) == 0 {
			want = append(want, it)
		}
	}
	for _, it := range q.PerJob {
		if n != nil && q.PerTask.Count(it.Name)+q.PerNode.Count(it.Name) == 0 {
			it.Count = l.gresOnNode(it, n)
			want = append(want, it)
		}
	}
	return want, len(want) > 0
}

// countGRES returns how many devices of the given name, and type if set, a job's share of a node
// holds.
func countGRES(s *job.Share, kind gres.Item) uint64 {
	has := uint64(0)
	for _, d := range s.GRES {
		if d.Name == kind.Name && (kind.Type == "" || d.Type == kind.Type) {
			has += d.Count
		}
	}
	return has
}

// gresOnNode returns the part of a per-step GRES count that falls on n.
func (l *stepLayout) gresOnNode(want gres.Item, n *stepNode) uint64 {
	if l.jobGPUs {
		return countGRES(n.share, want)
	}
	if l.gresByNode[want] == nil {
		l.gresByNode[want] = l.distributeGRES(want)
	}
	i, _ := slices.BinarySearchFunc(l.nodes, n.index, func(o stepNode, at int) int { return o.index - at })
	return l.gresByNode[want][i]
}

// distributeGRES spreads a per-step GRES count round-robin over the nodes that have such devices,
// using free devices first. Any shortfall is assigned to the last node.
func (l *stepLayout) distributeGRES(want gres.Item) []uint64 {
	has := make([]uint64, len(l.nodes))
	free := make([]uint64, len(l.nodes))
	for i := range l.nodes {
		has[i] = countGRES(l.nodes[i].share, want)
		free[i] = has[i]
		if set := l.nodes[i].unused.Devices[want.Name]; set != nil && !l.req.Overlap {
			free[i] = min(has[i], uint64(max(1, set.Len()))) // every node should get at least one
		}
	}
	part := make([]uint64, len(l.nodes))
	left := want.Count
	for _, limit := range [][]uint64{free, has} {
		for before := left + 1; left > 0 && left < before; {
			before = left
			for i := range part {
				if left > 0 && part[i] < limit[i] {
					part[i]++
					left--
				}
			}
		}
	}
	part[len(part)-1] += left
	return part
}

// pickDevices takes count devices from d, free ones first.
func pickDevices(d *job.GRESShare, count uint64, free *bitset.Set) job.GRESShare {
	out := job.GRESShare{Name: d.Name, Type: d.Type, Count: count}
	if d.Index == nil {
		return out
	}
	out.Index = bitset.Of()
	for _, freeOnly := range []bool{true, false} {
		for x := range d.Index.All {
			eligible := !out.Index.Has(x) && (!freeOnly || free.Has(x))
			if eligible && uint64(out.Index.Len()) < count {
				out.Index.Add(x)
			}
		}
	}
	return out
}
