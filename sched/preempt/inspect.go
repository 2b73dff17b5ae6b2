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
		if v.suspended || v.suspends && !v.signalled && v.endsBy(v.end) {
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
func (pr *Preemptor) Obstacles(j *cycle.Candidate, inTheWay []*view.NodeAlloc, nodes *bitset.Set, due job.Time) map[job.ID][]job.Obstacle {
	found := map[job.ID][]job.Obstacle{}
	isReclaimable := map[job.ID]bool{}
	for _, a := range inTheWay {
		if o := pr.fixedObstacle(a); o != job.NoObstacle {
			found[a.Leader()] = []job.Obstacle{o}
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

	rule := &pr.victimsOf(j.Pending.Job, j.Claim.Claim, j.Queries[0], false).rule
	refused, undo := pr.take(rule, max(pr.now, j.Claim.From), victims)
	undo()
	size := pr.sizeIn(j.Queries, pr.cycle.IdleSlots(j.Queries, pr.now))
	var restarts cycle.UndoLog
	defer restarts.Undo()
	for _, v := range victims {
		cover := job.ObstacleCovered
		if pr.mayReclaim(rule.key, v) {
			cover = job.ObstacleCoveredTogether
		}
		isRefused := slices.Contains(refused, v)
		var stays job.Obstacle
		if isRefused {
			if stays = pr.moveObstacle(j, size, v); stays == job.NoObstacle {
				stays = pr.reserveRestart(v, nodes, due, &restarts)
			}
		}
		switch {
		case stays != job.NoObstacle:
			found[v.job.ID] = []job.Obstacle{cover, stays}
		case isRefused && !pr.hasLastResort(j): // its claim is too weak to move jobs
			found[v.job.ID] = []job.Obstacle{cover}
		case v.earliestEnd(pr.now) > due:
			found[v.job.ID] = []job.Obstacle{job.ObstacleLongerTerms}
		}
	}
	return found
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
