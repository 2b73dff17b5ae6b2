package sched

import (
	"slices"

	"muster/job"
	"muster/partition/placement"
	"muster/sched/limits"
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
		return known && slices.ContainsFunc(c.view.Nodes[at].Allocs, NodeAlloc.isPreempted)
	})
}

// followsVictims tells whether a spot begins when preempted jobs have left it. Its job looks no further: they would
// have gone in vain.
func (c *cycle) followsVictims(s *spot) bool {
	return s != nil && c.view.preempts() && slices.ContainsFunc(s.placed, func(p placement.Assignment) bool {
		return slices.ContainsFunc(c.view.Nodes[p.Candidate].Allocs, func(h NodeAlloc) bool {
			gone := holdEnd(h.Until, c.now)
			return gone <= s.start && s.start <= gone+overdue && h.isPreempted()
		})
	})
}

// isCleared tells whether a job has preempted for a start no sooner than this one. It does not preempt again: when
// its victims are gone it may still wait for jobs that were to end within their grace time anyway.
func (c *cycle) isCleared(id job.ID, start job.Time) bool {
	if c.promises == nil || !c.view.preempts() {
		return false
	}
	old := c.promises.find(id)
	return old != nil && old.Cleared && start <= old.Start
}

func (h NodeAlloc) isPreempted() bool {
	return h.Of != nil && h.Of.Cancel != nil && h.Of.Cancel.FinalState == job.Preempted
}

// hasSuspended tells whether the promise of a job is due on cores of suspended ones, which is why it has no pin.
func (c *cycle) hasSuspended(id job.ID, p *pin) bool {
	if c.view.PreemptSuspended == 0 || p != nil || c.promises == nil {
		return false
	}
	old := c.promises.find(id)
	return old != nil && !old.started && old.Start <= c.presently() && slices.ContainsFunc(old.Nodes, func(n PromisedNode) bool {
		at, known := c.placeOf(n.Node)
		return known && slices.ContainsFunc(c.view.Nodes[at].Allocs, func(h NodeAlloc) bool { return h.PreemptSuspended })
	})
}

// presently is when jobs that should have ended are expected to be gone.
func (f *finder) presently() job.Time { return holdEnd(f.now, f.now) }

// roomOverParked is makeRoom among suspended jobs: first among those on the nodes that a job was promised.
func (pr *preemptor) roomOverParked(j *job.Job, t *trial) ([]*victim, spot, bool) {
	all := pr.preemptableFor(j, t, true)
	if own := pr.onPromisedNodes(j.ID, all); own != nil {
		search := pr.makeRoomInTurn
		if pr.hasSuspended(j.ID, nil) { // that was asked before they were suspended
			search = pr.makeRoom
		}
		if chosen, s, ok := search(pr.withinPromise(j.ID, t), own, never); ok {
			return chosen, s, true
		}
	}
	return pr.makeRoomInTurn(t, all, never)
}

// withinPromise narrows a trial to the nodes of a job's promise; nil if it has none.
func (pr *preemptor) withinPromise(id job.ID, t *trial) *trial {
	if pr.promises == nil || pr.promises.find(id) == nil {
		return nil
	}
	var nodes []yielding
	for _, n := range pr.promises.find(id).Nodes {
		if at, known := pr.placeOf(n.Node); known && t.mayUse(at) {
			nodes = append(nodes, yielding{node: at})
		}
	}
	return t.onYielding(nodes)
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

// upcoming is a planned start as the limits of accounts and QOS will count it.
type upcoming struct {
	limits.Run
	start job.Time
	at    int32 // place in view.Waiting; -1 for a task that others of its array come behind
}

// noteUpcoming notes a planned start of the job that is looked at, or of a component, in place of an earlier one.
func (pr *preemptor) noteUpcoming(id job.ID, t *trial, s *spot) {
	if pr.ledger == nil || !pr.view.preempts() {
		return
	}
	e := pr.balancing.looking
	w := &pr.view.Pending[e.at]
	j := w.Job
	if i := slices.IndexFunc(w.Parts, func(p Part) bool { return p.Job.ID == id }); i >= 0 {
		j = w.Parts[i].Job
	}
	if e.state != nil || len(w.Parts) > 0 {
		pr.upcoming = slices.DeleteFunc(pr.upcoming, func(u upcoming) bool { return u.Job == j })
	}
	pr.upcoming = append(pr.upcoming, upcoming{pr.runOf(j, t, s), s.start, e.at})
	if pr.hasPreempted(w.Job.ID) || pr.isCleared(w.Job.ID, s.start) {
		pr.cleared = append(slices.DeleteFunc(pr.cleared, func(u upcoming) bool { return u.Job == j }), pr.upcoming[len(pr.upcoming)-1])
	}
}

// startingBy lists the jobs ahead that are to start by some time, or when their victims are gone. They count
// against the limits of a job that would preempt: else all jobs under a limit would preempt, though few may start.
func (pr *preemptor) startingBy(start job.Time) (runs []limits.Run) {
	for _, u := range pr.upcoming {
		if u.start <= max(start, pr.lastGone) && u.at != pr.balancing.looking.at {
			runs = append(runs, u.Run)
		}
	}
	return runs
}

// mostPreemptingTasks is for how many tasks of an array room is made at a time.
const mostPreemptingTasks = 128

// preemptForTasks makes room for the tasks of an array behind the first one, which is planned.
func (pr *preemptor) preemptForTasks(w waiter, first *spot) {
	if w.tasks < 2 || !w.job.IsArrayMeta() || !pr.mayGain(w.job.QOS, w.trial) {
		return
	}
	mark := len(pr.upcoming)
	pr.noteTask(w, first)
	for i := range min(w.tasks, mostPreemptingTasks) - 1 {
		var planned *spot
		if i < len(pr.further) {
			planned = &pr.further[i]
		}
		if s, ok := pr.preemptFor(w, planned); ok && planned != nil {
			*planned = s
		} else if ok {
			planned = &s
		}
		if planned == nil {
			break
		}
		pr.noteTask(w, planned)
	}
	if len(pr.upcoming) > mark {
		pr.upcoming = slices.Delete(pr.upcoming, mark, mark+1) // the first is noted with its promise
	}
}

// noteTask is noteUpcoming for a task of an array.
func (pr *preemptor) noteTask(w waiter, s *spot) {
	if pr.ledger != nil {
		pr.upcoming = append(pr.upcoming, upcoming{pr.runOf(w.job, w.trial, s), s.start, -1})
	}
}

// hasPreempted tells whether this plan makes room for a job.
func (c *cycle) hasPreempted(id job.ID) bool {
	for pr := &c.preemptor; pr.indexed < len(c.plan.Preempt); pr.indexed++ {
		put(&pr.roomFor, c.plan.Preempt[pr.indexed].For, true)
	}
	return c.preemptor.roomFor[id]
}

// takesLimitOfCleared is the reason of a job that does not fit under its limits beside all those ahead that wait for
// their victims. Turns under limits do not see to that: not each of these has one, and each is judged alone.
func (pr *preemptor) takesLimitOfCleared(runs []limits.Run) PendingReason {
	var ahead []limits.Run
	for _, u := range pr.cleared {
		if u.at != pr.balancing.looking.at && u.start < endOf(pr.now, runs[0].Limit) {
			ahead = append(ahead, u.Run)
		}
	}
	if ahead == nil {
		return PendingReason{}
	}
	no := pr.ledger.CheckStartsAfter(ahead, runs)
	if !no.Refused() {
		return PendingReason{}
	}
	return PendingReason{no.Reason, "higher-priority jobs under the same limit have preempted others and are about to start (including them: " + no.Detail + ")"}
}
