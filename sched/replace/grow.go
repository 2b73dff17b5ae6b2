package replace

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/sched/fit"
)

// Extension is a node that could join an elastic job.
type Extension struct {
	Node    int
	Vacancy *fit.Vacancy
}

// Extensions returns at most want nodes on which an elastic job has room now, the best first and in whole segments. It prefers
// those with a later freeUntil, and takes no resources.
func (p *Plan) Extensions(j *job.Job, want int, freeUntil func(node int) job.Time) []Extension {
	c := p.chooser
	s := c.finder.NewSubstitution(j)
	at := slices.IndexFunc(j.Alloc.Nodes, func(s job.Share) bool { return s.IsWorking() })
	if s == nil || at < 0 {
		return nil
	}
	like := j.Alloc.Nodes[at]
	size := max(1, int(j.Request.Placement.Segment))
	nextSegment := func() *fit.Vacancy {
		if size > 1 {
			like.Segment++
		}
		return s.Vacancy(new(like))
	}
	for i := range j.Alloc.Nodes {
		like.Segment = max(like.Segment, j.Alloc.Nodes[i].Segment)
	}
	vacancy := nextSegment()

	nodes := slices.DeleteFunc(slices.Clone(s.Nodes()), func(node int) bool {
		n := c.node(node)
		isUnwanted := n.IsOff() || n.SparePool != "" || c.vacated.Has(int(n.ID)) || j.Alloc.IsStraggler(n.ID)
		return isUnwanted || !vacancy.HasRoom(node) || j.Alloc.ShareIndex(n.ID) >= 0
	})
	slices.SortStableFunc(nodes, func(a, b int) int {
		return cmp.Or(
			cmp.Compare(freeUntil(b), freeUntil(a)),
			compareBools(!s.IsPreferred(a), !s.IsPreferred(b)),
			cmp.Compare(c.node(a).Health.Risk(c.now), c.node(b).Health.Risk(c.now)),
		)
	})
	var list []Extension
	for i, node := range s.Extend(nodes, want) {
		if i > 0 && size > 1 && i%size == 0 {
			vacancy = nextSegment()
		}
		list = append(list, Extension{Node: node, Vacancy: vacancy})
	}
	return list
}

// nodesToGiveUp returns the nodes of the matches without a free replacement if an elastic job can do without them. It
// then neither waits nor preempts, because it can grow back. A mere risk is no reason to shrink.
func nodesToGiveUp(j *job.Job, matches []match) []job.NodeID {
	var nodes []job.NodeID
	for _, m := range matches {
		if !m.found || m.source == offNode {
			nodes = append(nodes, m.failed.Node)
		}
	}
	if j.SharesToReturn(nodes) == nil {
		return nil
	}
	return nodes
}

// shrink gives up some of a job's failed nodes, and holds the replacements of the others. Only after the fence is it known
// whether a failed node can serve again.
func (c *chooser) shrink(j *job.Job, nodes []job.NodeID, matches []match) {
	c.take(j, slices.DeleteFunc(matches, func(m match) bool { return slices.Contains(nodes, m.failed.Node) }))
	cause := job.ResizeFailure
	if j.Attempt.Ending.Cause == job.CauseDrain {
		cause = job.ResizeDrain
	}
	if j.Alloc.Recovery.Fenced {
		c.plan.Shrinks = append(c.plan.Shrinks, Shrink{Job: j.ID, Attempt: j.Attempt.Number, Nodes: nodes, Cause: cause})
	}
}
