package reshape

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/view"
)

// A job that saves checkpoints is asked to leave a degraded node only once its next place is ready. Every
// cycle then sets that place aside until the job has saved; see job.Job.MoveDeadline.

// serveMoves finds places for the jobs that should leave degraded nodes.
//
// Example: a job runs on n[1-2], and n2 degrades. While no other node is available, the job runs on. The cycle that finds
// n3 free holds it and lists the job in Moves. Later cycles only hold n3, until the job has saved.
func (p *Planner) serveMoves() {
	for _, need := range p.view.Needs {
		if need.Purpose != view.Move || p.preemptor.IsVictim(need.Job.ID) {
			continue
		}
		isSaving := need.Job.IsMoving(p.now)
		if need.NeedsWarning || isSaving {
			p.serveMove(need)
		}
	}
}

// serveMove sets a job's next place aside. If that is ready, the job is warned unless it has been already.
func (p *Planner) serveMove(need view.Need) {
	j := need.Job
	var isPlaceReady bool
	if need.InPlace {
		isPlaceReady = p.holdInPlace(j, need.Leave)
	} else {
		isPlaceReady = p.holdForRequeue(j)
	}
	isWaitExplained := p.Waits[j.ID] != nil
	switch {
	case isPlaceReady && need.NeedsWarning:
		p.Moves = append(p.Moves, j.ID)
	case !isPlaceReady && !isWaitExplained:
		p.note(j, job.ReasonResources.With("no suitable node is free, or jobs of a higher priority are waiting for it"))
	}
	p.cycle.Alarm.Set(j.MoveDeadline)
}

// promisedAhead returns the nodes on which a move would delay a job of a higher tier or priority. A job that is
// already saving keeps its place regardless.
func (p *Planner) promisedAhead(j *job.Job) *bitset.Set {
	nodes := &bitset.Set{}
	if j.IsMoving(p.now) {
		return nodes
	}
	tierOf := func(name string) int { return p.view.Tier(p.view.PartitionIndex(name)) }
	for i := range p.view.Pending {
		other := &p.view.Pending[i].Summary
		promise := p.cycle.Promises.ByJob[other.ID]
		if promise == nil || promise.Old.Start >= view.OrNever(j.Times.LimitEnd) {
			continue
		}
		rank := cmp.Or(cmp.Compare(tierOf(promise.Old.Partition), tierOf(j.Alloc.Partition)), cmp.Compare(other.Priority, j.Alloc.Priority))
		if rank > 0 || promise.Old.HasPreempted {
			nodes.Union(p.cycle.Promises.NodesOf(promise.Old))
		}
	}
	return nodes
}

// holdForRequeue sets aside the place in which a running job would start again if it were requeued now, and
// reports whether that place is ready. The job's own resources count as free.
func (p *Planner) holdForRequeue(j *job.Job) bool {
	c := p.cycle
	q, reason := c.RequeueQuery(j)
	if reason.IsSet() {
		p.note(j, reason)
		return false
	}
	s := p.preemptor.NewRoomSearch(j, p.now)
	r, ok := s.FindInstead(q, p.promisedAhead(j))
	if !ok || p.view.MissesDeadline(j, q.Target.Partition, r.Slot.Start) {
		return false
	}
	if reason := c.Limits.CheckInstead(c.RunOf(j, q, &r.Slot)); reason.IsSet() {
		p.note(j, reason)
		return false
	}
	p.note(j, s.Clear(&r))
	p.finder.Hold(&r.Slot)
	p.preemptor.CloseAllSurplus()
	for _, id := range p.view.NodeIDs(r.Slot.Nodes) {
		if j.Alloc.ShareIndex(id) < 0 {
			c.Held[id] = j.ID
		}
	}
	return r.Slot.Start <= p.now
}

// holdInPlace sets nodes aside for a job that will restart in place without the given nodes, and reports whether all of
// them are ready now.
func (p *Planner) holdInPlace(j *job.Job, leaving []job.NodeID) bool {
	trial := withFailedNodes(j, leaving, job.Recovery{Phase: job.RecoveryRestarting, Deadline: p.now + 1})
	r := request{job: trial, purpose: view.Move, avoid: p.promisedAhead(j)}
	matches := p.match(r)
	if nodes := nodesToGiveUp(j, matches); nodes != nil {
		p.take(trial, slices.DeleteFunc(matches, func(m match) bool { return slices.Contains(nodes, m.failed.Node) }))
		return true
	}
	p.makeRoom(r, matches, true)
	if slices.ContainsFunc(matches, isUnmatched) && !j.IsMoving(p.now) {
		return false
	}
	ready, _ := p.take(trial, matches)
	return len(ready.Join) == len(matches) && !p.awaitsHealth(r, matches)
}

// withFailedNodes returns a copy of a running job as it would be in a recovery from the loss of some nodes.
func withFailedNodes(j *job.Job, nodes []job.NodeID, recovery job.Recovery) *job.Job {
	alloc := *j.Alloc
	alloc.Recovery = &recovery
	alloc.Nodes = slices.Clone(alloc.Nodes)
	for i := range alloc.Nodes {
		share := &alloc.Nodes[i]
		share.AssumeFenced(slices.Contains(nodes, share.Node))
	}
	trial := *j
	trial.Alloc = &alloc
	return &trial
}
