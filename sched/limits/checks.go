package limits

import (
	"muster/accounting"
	"muster/job"
	"strings"
)

// subjectKey identifies the jobs to which the same limits apply.
type subjectKey struct {
	account, user, qos, partition string
	granted, isHealthTest         bool
}

// checkCache holds the results of limit checks for one subject during a cycle, so that most jobs
// need no full evaluation.
//
// Almost every limit bounds a single resource or the wall time. A job therefore passes if a larger
// one passed, and fails if a smaller one failed. (A limit on resource-minutes may let a job pass
// here; it is checked again with the allocation.) Starts only consume: a refusal stays valid, and
// the amount that passed is reduced by all later starts.
type checkCache struct {
	passed         accounting.InUse // largest request known to pass
	wall           job.Minutes      // its time limit
	since          accounting.InUse // total usage of all starts at that time
	starts         int              // number of starts at that time
	valid          bool
	wideFailed     bool             // the widened request failed, so do not try it again
	refused        accounting.InUse // smallest request known to fail
	refusedWall    job.Minutes
	refusal        accounting.Refusal
	blanketRefusal accounting.Refusal // refusal for all jobs: no association, or usage above the threshold
	budget         allowance          // see budgetAllowance
	*subjectLimits
}

// checkCached evaluates a request from the cache if possible, and otherwise against the limits.
func (l *Tracker) checkCached(c *checkCache, k *accounting.LimitRequest) accounting.Refusal {
	if c.blanketRefusal.Refused() {
		return c.blanketRefusal
	}
	if c.refusal.Refused() && covers(&k.Want, &c.refused) && k.Wall >= c.refusedWall {
		return c.refusal
	}
	if c.counters.exact {
		if c.counters.allow(l, &k.Want, k.Wall) {
			return accounting.Refusal{}
		}
		return c.recordRefusal(k, l.Rules.CheckLimitsUnplaced(l, k))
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
	if !c.wideFailed {
		wide := *k
		wide.Want = widen(&k.Want)
		wide.Wall = job.Unlimited
		if !l.Rules.CheckLimitsUnplaced(l, &wide).Refused() {
			c.recordPass(&wide, l)
			return accounting.Refusal{}
		}
		c.wideFailed = true
	}
	refusal := l.Rules.CheckLimitsUnplaced(l, k)
	if !refusal.Refused() {
		c.recordPass(k, l)
		return refusal
	}
	return c.recordRefusal(k, refusal)
}

// recordRefusal caches a refusal if it is the first or is for a smaller request than the cached
// one.
func (c *checkCache) recordRefusal(k *accounting.LimitRequest, refusal accounting.Refusal) accounting.Refusal {
	if refusal.Refused() && (!c.refusal.Refused() || covers(&c.refused, &k.Want) && k.Wall <= c.refusedWall) {
		c.refused = k.Want
		c.refusedWall = k.Wall
		c.refusal = refusal
	}
	return refusal
}

// recordPass caches a request that passed. It is merged with the cached one if no job has started
// in between.
func (c *checkCache) recordPass(k *accounting.LimitRequest, l *Tracker) {
	if c.valid && c.starts == l.starts {
		c.passed = maxUsage(&c.passed, &k.Want)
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
func maxUsage(a, b *accounting.InUse) accounting.InUse {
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
func (l *Tracker) cacheFor(limits *subjectLimits, k *accounting.LimitRequest) *checkCache {
	c := l.checks[limits]
	if c == nil {
		c = &checkCache{subjectLimits: limits, blanketRefusal: limits.noAssociation}
		if limits.threshold && !c.blanketRefusal.Refused() {
			c.blanketRefusal = l.Rules.CheckUsageThreshold(k)
		}
		if !limits.exact && limits.onlyLimits() {
			c.budget = l.budgetAllowance(limits, *k)
		}
		l.checks[limits] = c
	}
	return c
}

// budgetAllowance returns a generous allowance that the subject's limits on resource-minutes
// permit, or an empty one. Most budgets are far from exhausted, so a few probes cover all jobs.
func (l *Tracker) budgetAllowance(limits *subjectLimits, k accounting.LimitRequest) allowance {
	const day = 24 * 60
	for _, try := range [...]struct{ each, minutes uint64 }{{1 << 16, 14 * day}, {1 << 13, 4 * day}, {1 << 10, 2 * day}} {
		a := amount{try.each, try.each, try.each / 8, try.each / 8}
		k.Wall = job.Minutes(try.minutes)
		k.Want = accounting.InUse{Jobs: 1, CPUs: a.cpus, Nodes: a.nodes}
		for _, name := range limits.timed {
			if strings.Contains(name, "/") { // a GRES or license
				k.Want.Others = k.Want.Others.With(name, a.others)
			}
		}
		if !l.Rules.CheckMinutesUnplaced(l, &k).Refused() {
			return allowance{l.sum.plus(a), accounting.AtMost(try.minutes)}
		}
	}
	return allowance{}
}

// widen returns a much larger request, whose success covers many similar jobs.
func widen(u *accounting.InUse) accounting.InUse {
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
