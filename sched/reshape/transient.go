package reshape

import (
	"slices"

	"muster/job"
	"muster/sched/view"
)

// transientWait is how long a recovery waits beyond its deadline for transient health conditions to clear.
const transientWait = 3 * view.Minute

// awaitsHealth reports whether a recovery must wait for transient conditions to clear: on a node that would
// reject the restart of the script, or on enough nodes to fill the remaining vacancies.
func (p *Planner) awaitsHealth(r request, matches []match) bool {
	j := r.job
	if p.now >= j.Alloc.Recovery.Deadline+transientWait {
		return false
	}
	blocked := p.blockedReplacements(j, matches)
	if j.Alloc.Recovery.StopsAllNodes() && (blocked != nil || r.isMetBy(matches)) {
		blocked = append(blocked, p.blockedShares(j, (*job.Share).IsWorking)...)
	}
	if blocked != nil {
		p.note(j, job.ReasonReqNodeNotAvail.Withf("a daemon restart or a health condition that may soon clear blocks %s", p.view.FormatNodes(blocked)))
	}
	return blocked != nil
}

// giveUpSuspects returns the job.Recovery.Suspects that a job should leave: those that will not be fit in time or, if
// it can set replacements aside for them, all that are still unfit.
//
// Example: a transient condition on n2 has crashed a job. If n3 is idle, the job leaves n2 for it. If no node is
// available, the job keeps n2 and its data there, until the condition clears or the wait is over.
func (p *Planner) giveUpSuspects(j *job.Job) []job.NodeID {
	r := j.Alloc.Recovery
	mayWait := p.now < r.Deadline+transientWait
	var blocked, lost []job.NodeID
	for _, id := range r.Suspects {
		at := j.Alloc.ShareIndex(id)
		node, ok := p.finder.NodeIndex(id)
		if !ok || at < 0 {
			continue
		}
		n, share := p.node(node), &j.Alloc.Nodes[at]
		switch {
		case !share.IsWorking(): // already given up
		case n.IsFitFor(share): // the condition has cleared
		case n.IsBrieflyUnfitFor(share) && mayWait:
			blocked = append(blocked, id)
		default:
			lost = append(lost, id)
		}
	}
	if lost != nil || blocked == nil {
		return lost
	}
	leaving := slices.Clone(blocked)
	for _, at := range j.Alloc.Vacancies() {
		leaving = append(leaving, j.Alloc.Nodes[at].Node)
	}
	move := request{job: withFailedNodes(j, leaving, *r), purpose: view.Move}
	matches := p.match(move)
	p.makeRoom(move, matches, r.Fenced)
	if slices.ContainsFunc(matches, isUnmatched) {
		return nil
	}
	p.take(move.job, matches)
	return blocked
}

// blockedShares returns the nodes of those shares that pass keep and that only a transient condition
// makes unusable.
func (p *Planner) blockedShares(j *job.Job, keep func(*job.Share) bool) []int {
	var nodes []int
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		if node, ok := p.finder.NodeIndex(share.Node); ok && keep(share) && p.node(node).IsBrieflyUnfitFor(share) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// blockedReplacements returns the nodes that may fill a job's unmatched vacancies once their transient
// conditions have cleared, or nil if they are too few.
func (p *Planner) blockedReplacements(j *job.Job, matches []match) []int {
	unmatched := slices.DeleteFunc(slices.Clone(matches), func(m match) bool { return m.found })
	if len(unmatched) == 0 {
		return nil
	}
	mayReturn := j.CanReuseNodes()
	nodes := p.blockedShares(j, func(s *job.Share) bool { return s.IsStandby() || mayReturn && s.HasRank() && s.HasFailed() })
	if v := unmatched[0].vacancy; v != nil && len(nodes) < len(unmatched) {
		for _, node := range v.UnavailableNodes() {
			n := p.node(node)
			mayHaveRoom := len(p.view.Nodes[node].Allocs) == 0 || p.view.MayPreempt()
			isInReach := slices.ContainsFunc(unmatched, func(m match) bool {
				_, ok := m.vacancy.Distance(node)
				return ok
			})
			if mayHaveRoom && isInReach && j.Alloc.ShareIndex(n.ID) < 0 && n.IsBrieflyUnfitFor(unmatched[0].failed) {
				nodes = append(nodes, node)
			}
		}
	}
	if len(nodes) < len(unmatched) {
		return nil
	}
	return nodes
}

// holdBlockedNodes keeps pending jobs off the failed nodes to which a job may return. A condition of one
// GPU leaves the rest of its node in service.
func (p *Planner) holdBlockedNodes(j *job.Job) {
	for _, node := range p.blockedShares(j, func(s *job.Share) bool { return s.HasFailed() && j.CanReuseNodes() }) {
		p.finder.HoldNode(node, view.AllocEnd(j.Times.LimitEnd, p.now))
		p.cycle.Held[p.node(node).ID] = j.ID
	}
}
