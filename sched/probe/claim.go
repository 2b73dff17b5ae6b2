package probe

import (
	"muster/internal/bitset"
	"muster/job"
	"muster/sched"
	"muster/sched/cycle"
	"muster/sched/explain"
	"muster/sched/limits"
	"muster/sched/preempt"
	"muster/sched/quota"
	"muster/sched/view"
)

// claimProber answers questions about the guarantee of a pending job. It has a cycle of its own, which has
// evaluated only the jobs with claims that are ahead of the job: that is the place which the job has with
// a claim, or would get with a smaller request, and there it has not yet taken any victims.
type claimProber struct {
	cycle         *cycle.State
	job           *cycle.Candidate
	preemptor     *preempt.Preemptor
	restoreBudget func()
	maxSteps      int // as in prober
}

// newClaimProber returns a prober for a pending job in the partition of its slots, or in its first if it
// has none. It returns nil if guarantees do not apply to the job.
func (cache *Cache) newClaimProber(v *view.View, now job.Time, b cycle.Budget, id job.ID, own []explain.Slot) *claimProber {
	if !v.HasGuarantees() {
		return nil
	}
	run := sched.Begin(&cache.claims, v, now, b)
	c := run.Cycle
	place, _ := entriesOf(run, id)
	entry := run.Queue[place]
	if len(own) == 1 {
		entry.Partition = int16(own[0].Partition)
	}
	j := &cycle.Candidate{}
	c.InitCandidate(j, &entry)
	if !c.Guarantees.ApplyTo(j) {
		return nil
	}
	for place > 0 && !run.Queue[place-1].Guaranteed {
		place--
	}
	run.Evaluate(run.Queue[:place])
	run.Approach(&entry)
	c.PrepareQueries(j)
	pr := run.Preemptor
	return &claimProber{cycle: c, job: j, maxSteps: probeStepLimit(c), preemptor: pr, restoreBudget: pr.SaveBudget(j)}
}

// begin returns the cycle, with budgets that earlier questions have not used up.
func (p *claimProber) begin() *cycle.State {
	p.restoreBudget()
	p.cycle.Guarantees.RenewBudget(p.job)
	return p.cycle
}

// describe sets the job's claim and describes it. It returns nil if the job is charged for nothing.
func (p *claimProber) describe() *explain.Guarantee {
	c := p.begin()
	j := p.job
	ledger := c.Guarantees.Ledger
	j.Claim = c.Guarantees.ClaimOf(j)
	charge := p.chargeNow()
	if charge == nil || len(ledger.Charges(charge)) == 0 {
		return nil
	}
	g := &explain.Guarantee{
		Claim:        job.Claim{Cover: j.Claim.Strength.Cover(), Displaces: j.Claim.Displaces, Needs: ledger.Needs(charge)},
		From:         max(c.Now, j.Claim.From),
		ReclaimTime:  c.ReclaimDeadline() - c.Now,
		AgainstClaim: ledger.HoldersAgainstClaim(charge),
		AgainstStart: ledger.HoldersAgainstStart(charge),
		ExceedsAlone: c.Guarantees.ExceedsAlone(j),
		Obstacles:    p.obstacles,
	}
	if ledger.IsOvercommitted(charge) {
		g.Circumstances = append(g.Circumstances, job.ObstacleOvercommitted)
	}
	for i, cp := range j.Classes {
		g.IsHeld = g.IsHeld || len(c.CheckRules(&j.Components[i], cp)) > 0
		if c.Limits.CheckMinimum(&j.Components[i], cp).IsSet() {
			g.Circumstances = append(g.Circumstances, job.ObstacleOwnLimits)
		}
	}
	return g
}

// chargeNow returns the job's charge if it started now, on the kind of nodes that suits its guarantee. It
// returns nil if the job fits on no nodes.
func (p *claimProber) chargeNow() *quota.Job {
	for _, start := range []job.Time{max(p.cycle.Now, p.job.Claim.From), limits.FarFuture} {
		if _, charge := p.begin().Guarantees.ClaimAt(p.job, start, 0); charge != nil {
			charge.Start, charge.End = p.cycle.Now, view.EndOf(p.cycle.Now, p.job.Classes[0].Limit)
			return charge
		}
	}
	return p.begin().Guarantees.ExpectedCharge(p.job, p.cycle.Now, cycle.AnyCharge)
}

// earliest is Prober.Earliest in one partition for a variation of the job, if that has a claim now.
func (p *claimProber) earliest(variant *view.PendingJob, partition int16, before job.Time) explain.Start {
	c := p.begin()
	j := c.CandidateFor(variant, partition)
	if !c.Guarantees.ApplyTo(j) {
		return explain.Start{At: view.Never}
	}
	if cl, _ := c.Guarantees.ClaimNow(j); !cl.Exists() || cl.Displaces || !c.Guarantees.MayUseClaim(j, cl) {
		return explain.Start{At: view.Never}
	}
	j.Entry.Guaranteed = true
	start := earliestFree(c, j, before, p.maxSteps)
	if start > c.Now && c.PrepareQueries(j) == nil {
		if sooner, reclaims := p.preemptor.Try(j, min(start, before)); sooner != view.Never {
			return explain.Start{At: sooner, Reclaims: reclaims}
		}
	}
	return explain.Start{At: start}
}

// obstacles implements explain.Guarantee.Obstacles.
func (p *claimProber) obstacles(inTheWay []*view.NodeAlloc, nodes *bitset.Set, due job.Time) map[job.ID][]job.Obstacle {
	p.begin()
	return p.preemptor.Obstacles(p.job, inTheWay, nodes, due)
}
