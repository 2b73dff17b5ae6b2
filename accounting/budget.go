package accounting

import "fmt"

// past is what a level has used as the ask wants it counted.
func (c *check) past(l *Level, used Spent) Spent {
	if c.ask.AfterHalfLife && c.rules.Decays && (l.QOS == nil || !l.QOS.Flags.Has(NoDecay)) {
		return used.Thousandths(500)
	}
	return used
}

// Outspends tells of which budget (GrpTRESMins, GrpWall) a start would leave too little for a waiting job. Only
// safe limits ask how much is left; others let jobs of any size start until nothing is.
func (r *Rules) Outspends(uses Uses, start, waiting *LimitRequest) Refusal {
	c := r.check(uses, start)
	other := r.check(uses, waiting)
	if !r.Safe || c.free() || other.free() {
		return Refusal{}
	}
	for l := range other.levels.each {
		for own := range c.levels.each {
			if own.QOS != l.QOS || own.Assoc != l.Assoc {
				continue
			}
			if no := c.outspends(other, &l, &own.Limits); no.Is() {
				return no
			}
		}
	}
	return Refusal{}
}

// outspends is Outspends for one level of the other job, of whose limits own are those that hold for this one.
func (c *check) outspends(other *check, l *Level, own *Limits) Refusal {
	for _, a := range l.Limits.GrpTRESMins {
		wants := c.wouldUse(a.Name)
		needs := other.counted(other.wouldUse(a.Name))
		if _, bound := own.GrpTRESMins.Get(a.Name); !bound || wants.IsZero() || needs.IsZero() {
			continue
		}
		have := c.usedBy(l).Get(a.Name)
		use := c.useOf(l)
		if c.full(have, use.LeftAt(a.Name, c.ask.Now).Plus(needs), wants, Over(a.Count, 60)) {
			return Refusal{minuteReason(a.Name)[l.kind(qosMinutes, assocMinutes)],
				fmt.Sprintf("%s: %d of %d minutes of %s are used, and %d are saved up", l, have.Whole()/60, a.Count, a.Name, needs.Whole()/60)}
		}
	}
	if n, ok := l.Limits.GrpWall.Get(); ok && own.GrpWall != 0 {
		have := c.usedBy(l).Wall
		needs := other.counted(Over(uint64(other.ask.Wall), 60))
		if c.full(have, needs, Over(uint64(c.ask.Wall), 60), Over(n, 60)) {
			return Refusal{minuteReason("")[l.kind(qosWall, assocWall)],
				fmt.Sprintf("%s: %d of %d minutes are used (GrpWall), and %d are saved up", l, have.Whole()/60, n, needs.Whole()/60)}
		}
	}
	return Refusal{}
}
