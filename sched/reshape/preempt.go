package reshape

import (
	"slices"

	"muster/internal/bitset"
	"muster/sched/fit"
)

// A job that has lost nodes has a vacancy for each, and a match pairs a vacancy with its best replacement so far. To make
// room is to preempt the jobs on a node, so that it can fill a vacancy. The spare pool is the set of nodes that a
// partition keeps for replacements, and lends to other jobs meanwhile.

// makeRoom improves the matches of a job by preemption, and reports whether it did. It clears nodes
// outside the spare pool only with anyNode, and only for vacancies that no other node is expected to fill.
//
// Example: a job of a fixed size lacks two nodes. If both can be cleared, their jobs are preempted. If only one can,
// nothing is preempted, because the job could not continue anyway.
func (p *Planner) makeRoom(r request, matches []match, anyNode bool) bool {
	j := r.job
	if !slices.ContainsFunc(matches, needsRoom) || p.preemptor.IsVictim(j.ID) {
		return false
	}
	queries := p.roomQueries(r, matches, anyNode)
	search := p.preemptor.NewRoomSearch(j, j.Alloc.Recovery.Deadline)
	rooms := search.FindEach(queries)
	improved := slices.Clone(matches)
	for i, room := range rooms {
		if room != nil {
			improved[i].found = true
			improved[i].option = option{node: room.Slot.Nodes[0].Candidate, source: clearedNode}
		}
	}
	if slices.Equal(improved, matches) || !r.isMetBy(improved) {
		return false
	}

	copy(matches, improved)
	for i, room := range rooms {
		if m := &matches[i]; room != nil {
			p.note(j, search.Clear(room))
			if m.share = p.takeNode(j, m); m.share == nil {
				p.finder.Hold(&room.Slot)
				p.cycle.Held[p.node(m.node).ID] = j.ID
			}
		}
	}
	p.preemptor.CloseAllSurplus()
	return true
}

// needsRoom reports whether a vacancy has neither a spare nor a free node.
func needsRoom(m match) bool { return m.vacancy != nil && (!m.found || m.source > freeNode) }

// roomQueries returns, for each match, a query for the nodes that may be cleared for it, or nil if it needs no room. At
// least one must need room.
//
// Example: a job has three vacancies. The first has a free node, and gets no query. The second has a node that is powering
// up in time, so only a node of the spare pool may be cleared for it. The third has nothing, and with anyNode any suitable
// node may be cleared. No query includes the nodes that the first two have already.
func (p *Planner) roomQueries(r request, matches []match, anyNode bool) []*fit.Query {
	first := slices.IndexFunc(matches, needsRoom)
	var allowed bitset.Set
	for _, o := range p.optionsFor(r, matches[first].vacancy.Substitution) {
		if o.source != ownSpare && o.source != offNode {
			allowed.Add(o.node)
		}
	}
	for _, m := range matches {
		if m.found {
			allowed.Remove(m.node)
		}
	}
	queries := make([]*fit.Query, len(matches))
	for i, m := range matches {
		if needsRoom(m) {
			bootsTooSlowly := m.source == offNode && isOverdue(r.job, p.now)
			willBeFilled := m.found && !bootsTooSlowly
			mayClearAnyNode := anyNode && !willBeFilled
			queries[i] = m.vacancy.Query(func(node int) bool {
				return allowed.Has(node) && (mayClearAnyNode || p.node(node).SparePool != "")
			})
		}
	}
	return queries
}

// isMetBy reports whether the job can continue with the matches that have been found.
func (r request) isMetBy(matches []match) bool {
	j := r.job
	next := *j.Alloc
	next.Nodes = slices.Clone(next.Nodes)
	isComplete := true
	for i, at := range j.Alloc.Vacancies() {
		if matches[i].found {
			next.Nodes[at].Acquire()
		} else {
			next.Nodes[at].Release()
			isComplete = false
		}
	}
	return isComplete || rightsOf[r.purpose].settlesForLess && j.MayShrinkTo(&next)
}
