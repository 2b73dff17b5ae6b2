package sched

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/explain"
	"muster/sched/limits"
	"muster/sched/queue"
	"muster/sched/quota"
	"muster/sched/view"
)

// claimProber answers questions about the guarantee of a pending job. It has a cycle of its own, which has
// evaluated only the jobs with claims that are ahead of the job: that is the place which the job has with
// a claim, or would get with a smaller request, and there it has not yet taken any victims.
type claimProber struct {
	cycle    *cycle
	job      *candidate
	spent    searchWork // by the jobs ahead
	maxSteps int        // as in prober
}

// searchWork is the part of a cycle's budgets for preemption that has been used.
type searchWork struct{ nodeProbes, setTrials, laterSearches, resorts int }

// newClaimProber returns a prober for a pending job in the partition of its slots, or in its first if it
// has none. It returns nil if guarantees do not apply to the job.
func (cache *Cache) newClaimProber(v *view.View, now job.Time, b Budget, id job.ID, own []explain.Slot) *claimProber {
	if !v.HasGuarantees() {
		return nil
	}
	cache.forClaims = cmp.Or(cache.forClaims, &Cache{})
	c := newCycle(cache.forClaims, v, now, b)
	place, _ := c.entriesOf(id)
	entry := c.queue[place]
	if len(own) == 1 {
		entry.Partition = int16(own[0].Partition)
	}
	j := &candidate{}
	c.initCandidate(j, &entry)
	if !c.isSubjectToGuarantees(j) {
		return nil
	}
	for place > 0 && !c.queue[place-1].Guaranteed {
		place--
	}
	c.run(c.queue[:place])
	c.closePeers(&entry)
	c.prepareQueries(j)
	pr := c.preemptor
	return &claimProber{cycle: c, job: j, maxSteps: c.probeStepLimit(), spent: searchWork{pr.nodeProbes, pr.setTrials, pr.laterSearches, c.guarantees.resortWork}}
}

// begin returns the cycle, with budgets that earlier questions have not used up.
func (p *claimProber) begin() *cycle {
	pr := p.cycle.preemptor
	pr.nodeProbes, pr.setTrials, pr.laterSearches = p.spent.nodeProbes, p.spent.setTrials, p.spent.laterSearches
	p.cycle.guarantees.resortWork = p.spent.resorts
	t := p.cycle.guarantees.teamOf(p.job)
	t.failedClaims, t.failedSteers, t.failedResorts, t.hasFailedUrgently = 0, 0, nil, false
	t.leader = cmp.Or(t.leader, p.job.id())
	return p.cycle
}

// describe sets the job's claim and describes it. It returns nil if the job is charged for nothing.
func (p *claimProber) describe() *explain.Guarantee {
	c := p.begin()
	j := p.job
	ledger := c.guarantees.ledger
	j.claim = c.claimOf(j)
	charge := p.chargeNow()
	if charge == nil || len(ledger.Charges(charge)) == 0 {
		return nil
	}
	g := &explain.Guarantee{
		Claim:        job.Claim{Cover: j.claim.Strength.Cover(), Displaces: j.claim.displaces, Needs: ledger.Needs(charge)},
		From:         max(c.now, j.claim.from),
		ReclaimTime:  c.reclaimDeadline() - c.now,
		AgainstClaim: ledger.HoldersAgainstClaim(charge),
		AgainstStart: ledger.HoldersAgainstStart(charge),
		ExceedsAlone: p.exceedsAlone(),
		Obstacles:    p.obstacles,
	}
	if ledger.IsOvercommitted(charge) {
		g.Circumstances = append(g.Circumstances, job.ObstacleOvercommitted)
	}
	for i, cp := range j.classes {
		g.IsHeld = g.IsHeld || len(c.checkRules(&j.components[i], cp)) > 0
		if c.limits.checkMinimum(&j.components[i], cp).IsSet() {
			g.Circumstances = append(g.Circumstances, job.ObstacleOwnLimits)
		}
	}
	return g
}

// chargeNow returns the job's charge if it started now, on the kind of nodes that suits its guarantee. It
// returns nil if the job fits on no nodes.
func (p *claimProber) chargeNow() *quota.Job {
	for _, start := range []job.Time{max(p.cycle.now, p.job.claim.from), limits.FarFuture} {
		if _, charge := p.begin().claimAt(p.job, start, 0); charge != nil {
			charge.Start, charge.End = p.cycle.now, view.EndOf(p.cycle.now, p.job.classes[0].limit)
			return charge
		}
	}
	return p.begin().expectedCharge(p.job, p.cycle.now, anyCharge)
}

// exceedsAlone reports whether guarantees would refuse the job even if no other job ran.
func (p *claimProber) exceedsAlone() bool {
	c := p.begin()
	idle := *c.view
	idle.Nodes, idle.Recovering = nil, nil
	defer func(g guarantees) { c.guarantees = g }(c.guarantees)
	c.guarantees = newGuarantees(&idle, c.now, c.finder)
	return c.checkBorrowing(p.job).IsSet()
}

// earliest is Prober.Earliest in one partition for a variation of the job, if that has a claim now.
func (p *claimProber) earliest(variant *view.PendingJob, partition int16, before job.Time) explain.Start {
	c := p.begin()
	j := c.candidateFor(variant, partition)
	if !c.isSubjectToGuarantees(j) {
		return explain.Start{At: view.Never}
	}
	if cl, _ := c.claimNow(j); !cl.exists() || cl.displaces || !c.mayUseClaim(j, cl) {
		return explain.Start{At: view.Never}
	}
	j.entry.Guaranteed = true
	start := c.earliestFree(j, before, p.maxSteps)
	if start > c.now && c.prepareQueries(j) == nil && c.mayGainByPreemption(j) {
		if e := c.findEviction(j, searchLater, min(start, before)); e != nil {
			return explain.Start{At: e.start(), Reclaims: len(e.victims) > 0}
		}
	}
	return explain.Start{At: start}
}

// candidateFor returns a candidate for a plain job that is not in the queue.
func (c *cycle) candidateFor(p *view.PendingJob, partition int16) *candidate {
	return &candidate{
		entry: &queue.Entry{Partition: partition}, pending: p, task: job.NoTask, tasks: 1,
		components: []view.PendingJob{*p}, classes: []*classPartition{c.classIn(p, partition)},
	}
}

// obstacles implements explain.Guarantee.Obstacles.
func (p *claimProber) obstacles(inTheWay []*view.NodeAlloc, nodes *bitset.Set, due job.Time) map[job.ID][]job.Obstacle {
	c := p.begin()
	pr := c.preemptor
	found := map[job.ID][]job.Obstacle{}
	isReclaimable := map[job.ID]bool{}
	for _, a := range inTheWay {
		if o := c.fixedObstacle(a); o != job.NoObstacle {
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

	rule := &pr.victimsOf(p.job.pending.Job, p.job.claim.Claim, p.job.queries[0], false).rule
	refused, undo := pr.take(rule, max(c.now, p.job.claim.from), victims)
	undo()
	size := c.sizeOf(p.job.queries, c.idleSlots(p.job.queries, c.now))
	var restarts undoLog
	defer restarts.undo()
	for _, v := range victims {
		cover := job.ObstacleCovered
		if pr.mayReclaim(rule.key, v) {
			cover = job.ObstacleCoveredTogether
		}
		isRefused := slices.Contains(refused, v)
		var stays job.Obstacle
		if isRefused {
			if stays = c.moveObstacle(p.job, size, v); stays == job.NoObstacle {
				stays = c.reserveRestart(v, nodes, due, &restarts)
			}
		}
		switch {
		case stays != job.NoObstacle:
			found[v.job.ID] = []job.Obstacle{cover, stays}
		case isRefused && !c.hasLastResort(p.job): // its claim is too weak to move jobs
			found[v.job.ID] = []job.Obstacle{cover}
		case v.earliestEnd(c.now) > due:
			found[v.job.ID] = []job.Obstacle{job.ObstacleLongerTerms}
		}
	}
	return found
}

// fixedObstacle returns why no claim can make a running job end sooner.
func (c *cycle) fixedObstacle(a *view.NodeAlloc) job.Obstacle {
	switch j := a.Record; {
	case a.IsPreempted():
		return job.ObstacleLongerTerms
	case c.preemptor.isReclaimable(a.Leader()) || !j.IsPreemptible():
		return job.NoObstacle
	case j.Alloc.Reservation != "" && c.guarantees.ledger.Running(a.Leader()) == nil:
		return job.ObstacleReservation
	case c.guarantees.ledger.Running(a.Leader()) == nil:
		return job.ObstacleNotCharged
	case j.Request.Interactive:
		return job.ObstacleInteractive
	case j.Alloc.Requeueable && !quota.IsReclaimable(c.view, j, c.view.PartitionIndex(a.Partition)):
		return job.ObstaclePreemptOff
	}
	return job.ObstacleNoRequeue
}

// reserveRestart tentatively reserves a new place for a victim outside of some nodes, or returns why it has none.
func (c *cycle) reserveRestart(v *victim, taken *bitset.Set, start job.Time, log *undoLog) job.Obstacle {
	q := c.restartQuery(v)
	if q == nil || c.view.MissesDeadline(v.job, q.Target.Partition, start) {
		return job.ObstacleWouldNotRestart
	}
	if start >= c.profile.Horizon() {
		return job.NoObstacle
	}
	slot, ok := c.finder.At(q.OnNodes(func(node int) bool { return !taken.Has(node) }), start)
	if !ok || slot.Ready > slot.Start {
		return job.ObstacleNoRoomElsewhere
	}
	c.finder.Reserve(&slot)
	log.add(func() { c.finder.Release(&slot) })
	return job.NoObstacle
}
