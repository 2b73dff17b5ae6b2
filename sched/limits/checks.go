package limits

import (
	"muster/accounting"
	"muster/job"
	"strings"
)

// payerKey names the jobs that the same limits hold for.
type payerKey struct {
	account, user, qos, partition string
	granted                       bool
}

// checks remember what a plan has found out about the limits of one payer's jobs, so
// that not each of them is judged by all limits. Nearly each limit bounds one resource,
// or the time, by itself (of those on their product a job may pass here that is held
// when it is placed); so what passed for one job with more of everything
// passes, and what did not pass for one with less does not. Starts only take away:
// a refusal stays true, and what passed is counted down by all starts since.
type checks struct {
	passed  accounting.InUse // this much, and as many jobs, passed
	wall    job.Minutes
	since   accounting.InUse // what had been started when it passed
	starts  int              // how many that were
	valid   bool
	narrow  bool             // much more than a job wants did not pass
	refused accounting.InUse // this much did not
	refWall job.Minutes
	why     accounting.Refusal
	strange accounting.Refusal // none of these jobs belongs, or its user has used too much
	ample   allowance          // see ampleFor
	*compiled
}

// bars judges a job by what was found out first, then by the limits.
func (l *Tracker) bars(c *checks, k *accounting.LimitRequest) accounting.Refusal {
	if c.strange.Is() {
		return c.strange
	}
	if c.why.Is() && covers(&k.Want, &c.refused) && k.Wall >= c.refWall {
		return c.why
	}
	if c.counters.exact {
		if c.counters.pass(l, &k.Want, k.Wall) {
			return accounting.Refusal{}
		}
		return c.refuse(k, l.Rules.LimitsAtLeast(l, k))
	}
	if c.valid && k.Wall <= c.wall {
		if c.starts == l.starts {
			if covers(&c.passed, &k.Want) {
				return accounting.Refusal{}
			}
		} else {
			want := k.Want.Plus(&l.total)
			have := c.passed.Plus(&c.since)
			if covers(&have, &want) {
				return accounting.Refusal{}
			}
		}
	}
	if !c.narrow {
		wide := *k
		wide.Want = widened(&k.Want)
		wide.Wall = job.Unlimited
		if !l.Rules.LimitsAtLeast(l, &wide).Is() {
			c.pass(&wide, l)
			return accounting.Refusal{}
		}
		c.narrow = true
	}
	why := l.Rules.LimitsAtLeast(l, k)
	if !why.Is() {
		c.pass(k, l)
		return why
	}
	return c.refuse(k, why)
}

// refuse notes that an ask did not pass, if it is the first or the least that did not.
func (c *checks) refuse(k *accounting.LimitRequest, why accounting.Refusal) accounting.Refusal {
	if why.Is() && (!c.why.Is() || covers(&c.refused, &k.Want) && k.Wall <= c.refWall) {
		c.refused = k.Want
		c.refWall = k.Wall
		c.why = why
	}
	return why
}

// pass notes that an ask passed after some starts. What passed before them, for
// another job, still does if there were no starts since.
func (c *checks) pass(k *accounting.LimitRequest, l *Tracker) {
	if c.valid && c.starts == l.starts {
		c.passed = most(&c.passed, &k.Want)
		c.wall = max(c.wall, k.Wall)
		return
	}
	c.passed = k.Want
	c.wall = k.Wall
	c.since = l.total
	c.starts = l.starts
	c.valid = true
}

// most is the greater of two amounts of everything.
func most(a, b *accounting.InUse) accounting.InUse {
	out := accounting.InUse{Jobs: max(a.Jobs, b.Jobs), CPUs: max(a.CPUs, b.CPUs), Nodes: max(a.Nodes, b.Nodes),
		MemoryMB: max(a.MemoryMB, b.MemoryMB), Billing: max(a.Billing, b.Billing), Others: a.Others}
	for _, x := range b.Others {
		if n, _ := out.Others.Get(x.Name); n < x.Count {
			out.Others = out.Others.With(x.Name, x.Count)
		}
	}
	return out
}

// checksOf finds or begins the checks of the jobs that are like that of an ask.
func (l *Tracker) checksOf(of *compiled, k *accounting.LimitRequest) *checks {
	c := l.checks[of]
	if c == nil {
		c = &checks{compiled: of, strange: of.stranger}
		if of.threshold && !c.strange.Is() {
			c.strange = l.Rules.Worthy(k)
		}
		if !of.exact && of.admits() {
			c.ample = l.ampleFor(of, *k)
		}
		l.checks[of] = c
	}
	return c
}

// ampleFor finds an allowance that the limits on minutes of an ask's payer leave; it may be empty. Most budgets are far
// from spent, and then a few questions serve for all jobs.
func (l *Tracker) ampleFor(of *compiled, k accounting.LimitRequest) allowance {
	const day = 24 * 60
	for _, try := range [...]struct{ each, minutes uint64 }{{1 << 16, 14 * day}, {1 << 13, 4 * day}, {1 << 10, 2 * day}} {
		a := amount{try.each, try.each, try.each / 8, try.each / 8}
		k.Wall = job.Minutes(try.minutes)
		k.Want = accounting.InUse{Jobs: 1, CPUs: a.cpus, Nodes: a.nodes}
		for _, name := range of.timed {
			if strings.Contains(name, "/") { // a gres or a licence
				k.Want.Others = k.Want.Others.With(name, a.others)
			}
		}
		if !l.Rules.MinutesAtLeast(l, &k).Is() {
			return allowance{l.sum.plus(a), accounting.AtMost(try.minutes)}
		}
	}
	return allowance{}
}

// widened is a good deal more of everything that is wanted.
func widened(u *accounting.InUse) accounting.InUse {
	out := accounting.InUse{Jobs: u.Jobs + 64, CPUs: 4*u.CPUs + 1024, Nodes: 4*u.Nodes + 64, MemoryMB: u.MemoryMB, Billing: u.Billing}
	for _, a := range u.Others {
		out.Others = out.Others.With(a.Name, 4*a.Count+32)
	}
	return out
}

// covers tells whether a is at least b in everything.
func covers(a, b *accounting.InUse) bool {
	if a.Jobs < b.Jobs || a.CPUs < b.CPUs || a.Nodes < b.Nodes || a.MemoryMB < b.MemoryMB || a.Billing < b.Billing {
		return false
	}
	for _, x := range b.Others {
		if n, _ := a.Others.Get(x.Name); n < x.Count {
			return false
		}
	}
	return true
}
