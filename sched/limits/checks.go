package limits

import (
	"muster/accounting"
	"muster/job"
	"strings"
)

// subjectKey identifies the jobs to which the same limits apply.
type payerKey struct {
	account, user, qos, partition string
	granted                       bool
}

// checkCache holds the results of limit checks for one subject during a cycle, so that most jobs
// need no full evaluation.
//
// Almost every limit bounds a single resource or the wall time. A job therefore passes if a larger
// one passed, and fails if a smaller one failed. (A limit on resource-minutes may let a job pass
// here; it is checked again with the allocation.) Starts only consume: a refusal stays valid, and
// the amount that passed is reduced by all later starts.
type checks struct {
	passed  accounting.InUse // largest request known to pass
	wall    job.Minutes      // its time limit
	since   accounting.InUse // total usage of all starts at that time
	starts  int              // number of starts at that time
	valid   bool
	narrow  bool             // the widened request failed, so do not try it again
	refused accounting.InUse // smallest request known to fail
	refWall job.Minutes
	why     accounting.Refusal
	strange accounting.Refusal // refusal for all jobs: no association, or usage above the threshold
	ample   allowance          // see budgetAllowance
	*compiled
}

// checkCached evaluates a request from the cache if possible, and otherwise against the limits.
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

// recordRefusal caches a refusal if it is the first or is for a smaller request than the cached
// one.
func (c *checks) refuse(k *accounting.LimitRequest, why accounting.Refusal) accounting.Refusal {
	if why.Is() && (!c.why.Is() || covers(&c.refused, &k.Want) && k.Wall <= c.refWall) {
		c.refused = k.Want
		c.refWall = k.Wall
		c.why = why
	}
	return why
}

// recordPass caches a request that passed. It is merged with the cached one if no job has started
// in between.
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

// maxUsage returns the element-wise maximum of two usages.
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

// cacheFor returns the check cache of a subject's limits, creating it if necessary.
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

// budgetAllowance returns a generous allowance that the subject's limits on resource-minutes
// permit, or an empty one. Most budgets are far from exhausted, so a few probes cover all jobs.
func (l *Tracker) ampleFor(of *compiled, k accounting.LimitRequest) allowance {
	const day = 24 * 60
	for _, try := range [...]struct{ each, minutes uint64 }{{1 << 16, 14 * day}, {1 << 13, 4 * day}, {1 << 10, 2 * day}} {
		a := amount{try.each, try.each, try.each / 8, try.each / 8}
		k.Wall = job.Minutes(try.minutes)
		k.Want = accounting.InUse{Jobs: 1, CPUs: a.cpus, Nodes: a.nodes}
		for _, name := range of.timed {
			if strings.Contains(name, "/") { // a GRES or license
				k.Want.Others = k.Want.Others.With(name, a.others)
			}
		}
		if !l.Rules.MinutesAtLeast(l, &k).Is() {
			return allowance{l.sum.plus(a), accounting.AtMost(try.minutes)}
		}
	}
	return allowance{}
}

// widen returns a much larger request, whose success covers many similar jobs.
func widened(u *accounting.InUse) accounting.InUse {
	out := accounting.InUse{Jobs: u.Jobs + 64, CPUs: 4*u.CPUs + 1024, Nodes: 4*u.Nodes + 64, MemoryMB: u.MemoryMB, Billing: u.Billing}
	for _, a := range u.Others {
		out.Others = out.Others.With(a.Name, 4*a.Count+32)
	}
	return out
}

// covers reports whether a is at least b in every resource.
func covers(a, b *accounting.InUse) bool {
	if a.Jobs < b.Jobs || a.CPUs < b.CPUs || a.Nodes < b.Nodes {
		return false
	}
	if a.MemoryMB < b.MemoryMB || a.Billing < b.Billing {
		return false
	}
	for _, x := range b.Others {
		if n, _ := a.Others.Get(x.Name); n < x.Count {
			return false
		}
	}
	return true
}
