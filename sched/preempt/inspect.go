package preempt

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/cycle"
	"muster/sched/quota"
	"muster/sched/view"
)

// This file serves explanations. Nothing in it takes resources.

// Target is a running job that is to be preempted.
type Target struct {
	Job     job.ID
	At      job.Time // when it will be signaled; 0 if in this cycle
	Moved   bool     // it restarts elsewhere
	Shrinks bool     // it is elastic, and gives up only some nodes
}

// Try returns when a job with a claim would start if it preempted, and whether that needs victims. The start is before the
// given time, or Never.
func (pr *Preemptor) Try(j *cycle.Candidate, before job.Time) (start job.Time, hasVictims bool) {
	if pr.MayHelp(j) {
		if e := pr.newRequest(j, SearchLater, before).find(); e != nil {
			return e.start(), len(e.victims) > 0
		}
	}
	return view.Never, false
}

// SaveBudget returns a function that gives back what searches use of the cycle's budgets from now on, and all that those
// of a job's account have used of its own.
func (pr *Preemptor) SaveBudget(j *cycle.Candidate) (restore func()) {
	spent := pr.spent
	return func() {
		pr.spent = spent
		pr.accounts[j.Account()] = accountBudget{leader: cmp.Or(pr.accounts[j.Account()].leader, j.ID())}
	}
}

// TargetsOf returns the running jobs that the cycle has chosen to preempt for a job.
func (pr *Preemptor) TargetsOf(id job.ID) []Target {
	var victims []Target
	for _, v := range pr.chosen[id] {
		endsBeforeSuspension := v.suspends && !v.signalled && v.endsBy(v.end)
		if v.suspended || endsBeforeSuspension {
			continue
		}
		described := Target{Job: v.job.ID, Moved: v.cause == job.PreemptedToMove, Shrinks: v.isPart()}
		if at := slices.IndexFunc(victims, func(o Target) bool { return o.Job == described.Job }); at >= 0 {
			victims[at].Shrinks = victims[at].Shrinks && described.Shrinks
			continue
		}
		switch {
		case v.signalled:
		case v.suspends:
			described.At = v.end
		default:
			described.At = max(v.end-v.grace-view.Overrun, v.exemptUntil)
		}
		victims = append(victims, described)
	}
	return victims
}

// Obstacles returns why the claim of a job does not remove the jobs that are in its way on some nodes by a time.
//
// Example: three jobs are in the way. One has --no-requeue, and gets ObstacleNoRequeue. One is within its guarantee and
// fits on no other node, and gets ObstacleCovered and ObstacleNoRoomElsewhere. The third borrows and can be gone in time,
// so it is not listed.
func (pr *Preemptor) Obstacles(j *cycle.Candidate, inTheWay []*view.NodeAlloc, nodes *bitset.Set, due job.Time) map[job.ID][]job.Obstacle {
	victims, found := pr.splitReclaimable(inTheWay)
	rule := &pr.victimsOf(j.Pending.Job, j.Claim.Claim, j.Queries[0], false).rule
	covered, undo := pr.take(rule, max(pr.now, j.Claim.From), victims) // their guarantees cannot spare them
	undo()

	size := pr.sizeIn(j.Queries, pr.cycle.IdleSlots(j.Queries, pr.now))
	var restarts cycle.UndoLog // two moved jobs must not count on the same place
	defer restarts.Undo()
	for _, v := range victims {
		mustMove := slices.Contains(covered, v)
		againstMove := job.NoObstacle
		if mustMove {
			againstMove = pr.moveObstacle(j, size, v)
			if againstMove == job.NoObstacle {
				againstMove = pr.reserveRestart(v, nodes, due, &restarts)
			}
		}
		switch {
		case againstMove != job.NoObstacle:
			found[v.job.ID] = []job.Obstacle{pr.coverObstacle(rule, v), againstMove}
		case mustMove && !pr.hasLastResort(j): // its claim is too weak to move jobs
			found[v.job.ID] = []job.Obstacle{pr.coverObstacle(rule, v)}
		case v.earliestEnd(pr.now) > due:
			found[v.job.ID] = []job.Obstacle{job.ObstacleLongerTerms}
		}
	}
	return found
}

// splitReclaimable divides running jobs into those that a claim could remove, and the others with their fixed obstacles.
func (pr *Preemptor) splitReclaimable(inTheWay []*view.NodeAlloc) ([]*victim, map[job.ID][]job.Obstacle) {
	fixed := map[job.ID][]job.Obstacle{}
	isReclaimable := map[job.ID]bool{}
	for _, a := range inTheWay {
		if o := pr.fixedObstacle(a); o != job.NoObstacle {
			fixed[a.Leader()] = []job.Obstacle{o}
		} else {
			isReclaimable[a.Leader()] = true
		}
	}
	var victims []*victim
	for _, v := range pr.allVictims() {
		if v.byGuarantee && isReclaimable[v.job.ID] {
			victims = append(victims, v)
		}
	}
	return victims, fixed
}

// coverObstacle says whether a guarantee covers a victim in any case, or only once the other victims are gone.
func (pr *Preemptor) coverObstacle(rule *victimRule, v *victim) job.Obstacle {
	if pr.mayReclaim(rule.key, v) {
		return job.ObstacleCoveredTogether
	}
	return job.ObstacleCovered
}

// fixedObstacle returns why no claim can make a running job end sooner.
func (pr *Preemptor) fixedObstacle(a *view.NodeAlloc) job.Obstacle {
	switch j := a.Record; {
	case a.IsPreempted():
		return job.ObstacleLongerTerms
	case pr.isReclaimable(a.Leader()) || !j.IsPreemptible():
		return job.NoObstacle
	case j.Alloc.Reservation != "" && pr.ledger.Running(a.Leader()) == nil:
		return job.ObstacleReservation
	case pr.ledger.Running(a.Leader()) == nil:
		return job.ObstacleNotCharged
	case j.Request.Interactive:
		return job.ObstacleInteractive
	case j.Alloc.Requeueable && !quota.IsReclaimable(pr.view, j, pr.view.PartitionIndex(a.Partition)):
		return job.ObstaclePreemptOff
	}
	return job.ObstacleNoRequeue
}

// reserveRestart tentatively reserves a new place for a victim outside of some nodes, or returns why it has none.
func (pr *Preemptor) reserveRestart(v *victim, taken *bitset.Set, start job.Time, log *cycle.UndoLog) job.Obstacle {
	q := pr.restartQuery(v)
	if q == nil || pr.view.MissesDeadline(v.job, q.Target.Partition, start) {
		return job.ObstacleWouldNotRestart
	}
	if start >= pr.profile.Horizon() {
		return job.NoObstacle
	}
	slot, ok := pr.finder.At(q.OnNodes(func(node int) bool { return !taken.Has(node) }), start)
	if !ok || slot.Ready > slot.Start {
		return job.ObstacleNoRoomElsewhere
	}
	pr.finder.Reserve(&slot)
	log.Add(func() { pr.finder.Release(&slot) })
	return job.NoObstacle
}
