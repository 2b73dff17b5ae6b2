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

// CheckBudgetReservation refuses start if it would leave too little of a shared budget
// (GrpTRESMins, GrpWall) for the pending job. It applies only with safe limits; without them, jobs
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
	for _, a := range l.Limits.GrpTRESMins {
		wants := c.projectedUsage(a.Name)
		needs := other.charged(other.projectedUsage(a.Name))
		if _, bound := own.GrpTRESMins.Get(a.Name); !bound || wants.IsZero() || needs.IsZero() {
			continue
		}
		have := c.levelUsage(l).Get(a.Name)
		use := c.levelUse(l)
		if c.exceedsBudget(have, use.RemainingAt(a.Name, c.req.Now).Add(needs), wants, NewTRESSeconds(a.Count, 60)) {
			return Refusal{minuteReasons(a.Name)[l.pickKind(qosMinutes, assocMinutes)],
				fmt.Sprintf("%s: %d of %d %s minutes used, %d reserved for a pending job", l, have.Seconds()/60, a.Count, a.Name, needs.Seconds()/60)}
		}
	}
	if n, ok := l.Limits.GrpWall.Get(); ok && own.GrpWall != 0 {
		have := c.levelUsage(l).Wall
		needs := other.charged(NewTRESSeconds(uint64(other.req.Wall), 60))
		if c.exceedsBudget(have, needs, NewTRESSeconds(uint64(c.req.Wall), 60), NewTRESSeconds(n, 60)) {
			return Refusal{minuteReasons("")[l.pickKind(qosWall, assocWall)],
				fmt.Sprintf("%s: %d of %d minutes used (GrpWall), %d reserved for a pending job", l, have.Seconds()/60, n, needs.Seconds()/60)}
		}
	}
	return Refusal{}
}
