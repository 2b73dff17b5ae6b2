package sched

import (
	"slices"

	"muster/job"
)

// A job stays with the room that was made for it. If several that have preempted were placed anew, small ones would
// take parts of what large ones were to get, and these would preempt again.

// victimsAreLate tells whether a promise is due while jobs that were preempted still hold some of its nodes.
func (c *cycle) victimsAreLate(p *Promise) bool { return p.Start < c.presently() && c.awaitsVictims(p) }

// keepsItsRoom tells whether a job keeps its planned start though it is no head: it has preempted for it.
func (c *cycle) keepsItsRoom(w *waiter) bool {
	return w.pin != nil && c.awaitsVictims(c.promises.find(w.job.ID).Promise) && c.preemptor.mayGain(w.job.QOS, w.trial)
}

// awaitsVictims tells whether jobs that were preempted still hold some nodes of a promise.
func (c *cycle) awaitsVictims(p *Promise) bool {
	if !c.view.preempts() {
		return false
	}
	return slices.ContainsFunc(p.Nodes, func(n PromisedNode) bool {
		at, known := c.placeOf(n.Node)
		return known && slices.ContainsFunc(c.view.Nodes[at].Holds, func(h Hold) bool {
			return h.Of != nil && h.Of.Cancel != nil && h.Of.Cancel.To == job.Preempted
		})
	})
}

// presently is when jobs that should have ended are expected to be gone.
func (f *finder) presently() job.Time { return holdEnd(f.now, f.now) }

// roomOverParked is makeRoom among suspended jobs: first among those on the nodes that a job was promised.
func (pr *preemptor) roomOverParked(j *job.Job, t *trial) ([]*victim, spot, bool) {
	all := pr.preemptableFor(j, t, true)
	if own := pr.onPromisedNodes(j.ID, all); own != nil {
		try := *t // what is in vain there may not be so elsewhere
		if chosen, s, ok := pr.makeRoom(&try, own, never); ok {
			return chosen, s, true
		}
	}
	return pr.makeRoom(t, all, never)
}

// onPromisedNodes narrows victims to those on the nodes of a job's promise; nil if there are none.
func (pr *preemptor) onPromisedNodes(id job.ID, all *preemptable) *preemptable {
	if all.left == 0 || pr.promises == nil || pr.promises.find(id) == nil {
		return nil
	}
	promised := map[job.NodeID]bool{}
	for _, n := range pr.promises.find(id).Nodes {
		promised[n.Node] = true
	}
	own := &preemptable{soonest: all.soonest}
	for _, v := range all.list {
		if !v.gone && slices.ContainsFunc(v.holds, func(h taken) bool { return promised[pr.ids[h.node]] }) {
			own.list = append(own.list, v)
		}
	}
	if own.left = len(own.list); own.left == 0 {
		return nil
	}
	return own
}
