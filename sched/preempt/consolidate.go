package preempt

import (
	"cmp"
	"slices"

	"muster/gres"
	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/quota"
	"muster/sched/view"
)

// Covered jobs can be scattered so that no node or rack is free, even without borrowers. As a last
// resort, a job with a full claim has smaller jobs requeued that can restart elsewhere at once. They keep
// their guarantee, and follow it in the queue (sched/order.go).

// maxStuckJobs is the number of jobs without another place after which one search gives up.
const maxStuckJobs = 16

// withMoves adds the jobs that may be moved to the victims of the search, and returns it.
func (s *evictionSearch) withMoves() *evictionSearch {
	s.preemptor.spent.resorts += len(s.preemptor.allVictims())
	size := s.preemptor.sizeIn(s.job.Queries, s.cycle.IdleSlots(s.job.Queries, s.cycle.Now))
	mayMove := func(v *victim) bool {
		return v.byGuarantee && s.preemptor.moveObstacle(s.job, size, v) == job.NoObstacle
	}
	s.borrowers = s.sets[0].subset(func(v *victim) bool { return !v.suspends && v.job.Account != s.job.Account() })
	for i, base := range s.sets {
		set := newVictimSet(victimRule{key: base.rule.key, mayMove: mayMove})
		for _, v := range s.preemptor.allVictims() {
			isMovableTwin := v.twin != nil && mayMove(v.twin)
			isCandidate := !v.gone && !v.suspends && !isMovableTwin
			if isCandidate && (mayMove(v) || s.preemptor.isListed(base.rule.key, v)) {
				s.preemptor.addTo(set, v)
			}
		}
		s.sets[i] = set
	}
	return s
}

// noteCovered records what a move must keep of a reclaimable elastic job: all but the nodes that it has borrowed or grown
// into. Otherwise those would protect its minimum from the move.
func (v *victim) noteCovered(parts map[view.Part]*victim) {
	j := v.job
	if !v.byGuarantee || v.isPart() || !j.IsResizable() {
		return
	}
	v.covered = j.OnShares(true, func(s *job.Share) bool {
		part := parts[view.Part{Job: j.ID, Index: j.PartOf(s)}]
		isCovered := part == nil || !part.isPart() || part.tenure != job.Grown && part.standing.Strength == quota.FullClaim
		return isCovered && !s.IsReturning()
	})
}

// moveObstacle returns what forbids moving a reclaimable job for a pending one of the given size.
func (pr *Preemptor) moveObstacle(j *cycle.Candidate, size uint64, v *victim) job.Obstacle {
	record := v.job
	wanted := &j.Pending.Job.Request.Placement
	switch {
	case v.noRequeue || v.isPart() || record.State != job.Running || record.Hold.IsHeld() || record.Het.Leader != 0:
		return job.ObstacleWouldNotRestart
	case pr.sizeOf(cmp.Or(v.covered, record).Alloc) >= size:
		return job.ObstacleNotSmaller
	case len(record.Request.Placement.Nodes) >= len(record.Alloc.Nodes):
		return job.ObstacleNamesItsNodes
	case record.MovedFor() != 0 && len(wanted.Nodes)+len(wanted.Exclude) > 0: // it could be chased for ever
		return job.ObstacleMovedBefore
	}
	return job.NoObstacle
}

// withRestarts finds new places for the victims of e that their guarantees cannot spare. If one has
// none, it chooses other victims. It returns nil if that fails too, or if e is nil.
func (s *evictionSearch) withRestarts(e *eviction, start job.Time, queries []*fit.Query) *eviction {
	retry := *s
	retry.sets = slices.Clone(s.sets)
	for tries := 0; e != nil && tries < maxStuckJobs; tries++ {
		stuck := retry.placeMoved(e)
		if stuck == nil {
			return e
		}
		s.preemptor.spent.resorts += len(retry.sets[0].list)
		if tries > 0 && s.preemptor.spent.resorts >= maxResortWork {
			break
		}
		for i, set := range retry.sets {
			mayMove := set.rule.mayMove
			retry.sets[i] = set.clone()
			retry.sets[i].takesAny = true
			retry.sets[i].rule.mayMove = func(v *victim) bool { return v.job != stuck.job && mayMove(v) }
		}
		e = retry.chooseVictims(start, queries)
	}
	return nil
}

// placeMoved sets e.moved and e.restarts, and adds the borrowers that must go for those. It returns a
// victim that cannot restart when the job starts, or nil.
func (s *evictionSearch) placeMoved(e *eviction) (stuck *victim) {
	c := s.cycle
	pr := s.preemptor
	at := c.Now
	if e.isLater {
		at = e.start()
	}
	var undo func()
	e.moved, undo = pr.take(&s.sets[0].rule, at, e.victims)
	undo()
	slices.SortFunc(e.moved, func(a, b *victim) int { return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.job.ID, b.job.ID)) })

	defer pr.assume(e.victims, e.slots, e.moved...)()
	for _, v := range e.moved {
		q := pr.restartQuery(v)
		if q == nil || !s.sets[0].rule.mayMove(v) || c.View.MissesDeadline(v.job, q.Target.Partition, e.start()) {
			return v
		}
		var more []*victim
		slot, ok := c.Finder.At(q, e.start())
		if !ok {
			borrowers := s.borrowers.subset(func(b *victim) bool { return e.isLater || b.exemptUntil <= c.Now })
			more, slot, ok = pr.findVictimsAt(e.start(), q, borrowers)
		}
		if !ok || slot.Ready > slot.Start || c.Limits.CheckInstead(c.RunOf(v.job, q, &slot)).IsSet() {
			return v
		}
		defer pr.assume(more, []fit.Slot{slot})()
		e.victims = append(slices.Clip(e.victims), more...)
		e.restarts = append(e.restarts, slot)
	}
	return nil
}

// restartQuery returns the query of a moved job's next attempt, or nil if that could not start. If
// guarantees name types, the job stays on its type, where it is known to be covered.
func (pr *Preemptor) restartQuery(v *victim) *fit.Query {
	q, reason := pr.cycle.RequeueQuery(cmp.Or(v.covered, v.job))
	if reason.IsSet() {
		return nil
	}
	if v.covered != nil { // it can grow later
		q = pr.finder.WithMaxNodes(q, q.MinNodes)
	}
	held := v.job.Alloc.Nodes[0].GRES
	at := slices.IndexFunc(held, func(d job.GRESShare) bool { return gres.IsAccelerator(d.Name) })
	if at < 0 || !pr.ledger.HasTypes() {
		return q.WithoutGrid()
	}
	return cmp.Or(pr.finder.WithGRESType(q, held[at].Name, held[at].Type), q.WithoutGrid())
}
