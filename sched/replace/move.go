package replace

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
)

// Move sets nodes aside for a running job that will restart in place without the given nodes, and reports
// whether all of them are ready now. It uses no node whose index is in avoid, which may be nil.
func (p *Plan) Move(j *job.Job, leaving []job.NodeID, avoid *bitset.Set) bool {
	c := *p.chooser
	c.isMove = true
	c.avoid = avoid
	trial := withFailedNodes(j, leaving, job.Recovery{Phase: job.RecoveryRestarting, Deadline: c.now + 1})
	matches := c.match(trial)
	if nodes := nodesToGiveUp(j, matches); nodes != nil {
		c.take(trial, slices.DeleteFunc(matches, func(m match) bool { return slices.Contains(nodes, m.failed.Node) }))
		return true
	}
	c.makeRoom(trial, matches, true)
	if slices.ContainsFunc(matches, isUnmatched) && !j.IsMoving(c.now) {
		return false
	}
	replacements, _ := c.take(trial, matches)
	return len(replacements) == len(matches) && !c.awaitsHealth(trial, matches)
}

// withFailedNodes returns a copy of a running job as it would be in a recovery from the loss of some nodes.
func withFailedNodes(j *job.Job, nodes []job.NodeID, recovery job.Recovery) *job.Job {
	alloc := *j.Alloc
	alloc.Recovery = &recovery
	alloc.Nodes = slices.Clone(alloc.Nodes)
	for i := range alloc.Nodes {
		share := &alloc.Nodes[i]
		share.Failed = slices.Contains(nodes, share.Node)
		share.Released = share.Released || share.Failed
	}
	trial := *j
	trial.Alloc = &alloc
	return &trial
}
