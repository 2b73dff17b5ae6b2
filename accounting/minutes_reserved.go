package accounting

import "fmt"

// pastUsage returns used, halved if the request asks for the situation one half-life from now and
// the level's usage decays.
func (c *limitCheck) pastUsage(l *Level, used TRESSeconds) TRESSeconds {
	decays := c.rules.Decays && (l.QOS == nil || !l.QOS.Flags.Has(NoDecay))
	if c.req.AfterHalfLife && decays {
		return used.MulThousandths(500)
	}
	return used
}

// CheckBudgetReservation refuses start if it would leave too little of a shared limit
// on past usage (a budget, GrpTRESMins or GrpWall) for the pending job. It applies only with safe limits; without them, jobs
// of any size may start until the budget is exhausted.
func (r *Rules) CheckBudgetReservation(inUse InUseSource, start, pending *LimitRequest) Refusal {
	c := r.newLimitCheck(inUse, start)
	other := r.newLimitCheck(inUse, pending)
	if !r.Safe || c.isUncharged() || other.isUncharged() {
		return Refusal{}
	}
	for l := range other.levels.each {
		for own := range c.levels.each {
			if own.QOS != l.QOS || own.Assoc != l.Assoc {
				continue
			}
			if refusal := c.checkBudgetReservation(other, &l, &own.Limits); refusal.Refused() {
				return refusal
			}
		}
	}
	return Refusal{}
}

// checkBudgetReservation implements CheckBudgetReservation for one level l of the other (pending)
// job. own holds the limits of that level that also apply to the starting job.
func (c *limitCheck) checkBudgetReservation(other *limitCheck, l *Level, own *Limits) Refusal {
	for u := range l.Limits.usageCaps {
		wants := c.projectedUsage(u.Name)
		needs := other.charged(other.projectedUsage(u.Name))
		if _, bound := own.GrpTRESMins.Get(u.Name); !bound && !u.isBudget || wants.IsZero() || needs.IsZero() {
			continue
		}
		use := c.levelUse(l)
		if c.exceedsLimit(c.capUsage(l, u), use.RemainingAt(u.Name, c.req.Now).Add(needs), wants, u.limit()) {
			return Refusal{u.reason(l), fmt.Sprintf("%s; %s are reserved for a pending job", c.describeCap(l, u), u.describe(needs))}
		}
	}
	if n, ok := l.Limits.GrpWall.Get(); ok && own.GrpWall != 0 {
		have := c.levelUsage(l).Wall
		needs := other.charged(NewTRESSeconds(uint64(other.req.Wall), 60))
		if c.exceedsLimit(have, needs, NewTRESSeconds(uint64(c.req.Wall), 60), NewTRESSeconds(n, 60)) {
			return Refusal{minuteReasons("")[l.pickKind(qosWall, assocWall)],
				fmt.Sprintf("%s: %d of %d minutes used (GrpWall), %d reserved for a pending job", l, have.Seconds()/60, n, needs.Seconds()/60)}
		}
	}
	return Refusal{}
}
