package limits

import (
	"math"
	"slices"

	"muster/accounting"
	"muster/job"
)

// MinUsage is a compact lower bound on a job's usage, for QuickCheck.
type MinUsage struct {
	CPUs, Nodes uint32
	// Largest count of any GRES or license; unrepresentable if memory or billing count.
	Others uint32
}

// NewMinUsage returns the compact form of a usage.
func NewMinUsage(usage *accounting.InUse) MinUsage {
	others := uint64(0)
	if usage.MemoryMB+usage.Billing > 0 {
		others = unrepresentable
	}
	for _, a := range usage.Others {
		others = max(others, a.Count)
	}
	return MinUsage{CPUs: saturate(usage.CPUs), Nodes: saturate(usage.Nodes), Others: saturate(others)}
}

// unrepresentable marks a MinUsage field whose value does not fit. QuickCheck then fails.
const unrepresentable = math.MaxUint32

func saturate(n uint64) uint32 { return uint32(min(n, unrepresentable)) }

// headroom caches the allowance of a numbered subject. Almost every job in a long queue needs
// less.
type headroom struct {
	allowance
	starts int // 1 + the number of starts when it was computed; 0 if never
}

// allowance is an amount that a subject can certainly start. To stay conservative, all starts of
// the cycle are charged against it, whichever subject they belong to.
type allowance struct {
	upTo amount           // bound on Tracker.sum
	wall accounting.Bound // bound on each job's time limit
}

// amount is a compact total of the usage of several jobs.
type amount struct{ jobs, cpus, nodes, others uint64 }

func (a *amount) add(use *accounting.InUse) {
	a.jobs += use.Jobs
	a.cpus += use.CPUs
	a.nodes += use.Nodes
	for _, o := range use.Others {
		a.others += o.Count
	}
}

func (a amount) plus(b amount) amount {
	return amount{a.jobs + b.jobs, a.cpus + b.cpus, a.nodes + b.nodes, a.others + b.others}
}

func (a amount) min(b amount) amount {
	return amount{min(a.jobs, b.jobs), min(a.cpus, b.cpus), min(a.nodes, b.nodes), min(a.others, b.others)}
}

// QuickCheck reports whether a job of a numbered subject certainly passes the limits at its
// minimum usage. If it returns false, call CheckMinimum for the exact answer.
func (l *Tracker) QuickCheck(in Scope, subject uint32, want *MinUsage, limit job.Minutes) bool {
	s := slot(slot(&l.headrooms, int(in)), int(subject))
	if s.covers(&l.sum, want, limit) {
		return true
	}
	if s.starts > l.starts {
		return false
	}
	c := slot(&l.cache.byNumber[in], int(subject)).subjectLimits
	if c == nil || !c.onlyLimits() || c.billing || !c.exact && l.checks[c] == nil {
		return false
	}
	*s = headroom{l.computeAllowance(c), l.starts + 1}
	return s.covers(&l.sum, want, limit)
}

// covers reports whether a job fits into the allowance on top of the jobs already started.
func (a *allowance) covers(started *amount, want *MinUsage, limit job.Minutes) bool {
	fitsJobs := started.jobs < a.upTo.jobs
	fitsCPUs := started.cpus+uint64(want.CPUs) <= a.upTo.cpus
	fitsNodes := started.nodes+uint64(want.Nodes) <= a.upTo.nodes
	fitsOthers := want.Others == 0 || started.others+uint64(want.Others) <= a.upTo.others
	fits := fitsJobs && fitsCPUs && fitsNodes && fitsOthers
	return fits && withinWall(a.wall, limit) && max(want.CPUs, want.Nodes, want.Others) != unrepresentable
}

// computeAllowance returns what a subject's limits leave after the starts so far.
func (l *Tracker) computeAllowance(c *subjectLimits) allowance {
	a := amount{unbounded, unbounded, unbounded, unbounded}
	for i := range c.list {
		x := &c.list[i]
		held := l.usageAt(x.bucket)
		a = a.min(amount{remaining(x.jobs, held.Jobs), remaining(x.cpus, held.CPUs), remaining(x.nodes, held.Nodes), unbounded})
		for _, o := range x.others {
			a.others = min(a.others, remaining(accounting.AtMost(o.Count), held.Get(o.Name)))
		}
	}
	if c.exact {
		return allowance{l.sum.plus(a), c.wall}
	}
	ample := &l.checks[c].budget
	return allowance{l.sum.plus(a).min(ample.upTo), tighter(c.wall, ample.wall)}
}

// tighter returns the lower of two bounds, either of which may be unset.
func tighter(a, b accounting.Bound) accounting.Bound {
	if n, set := b.Get(); set && !a.ExceededBy(n) {
		return b
	}
	return a
}

// unbounded is larger than the total demand of all jobs.
const unbounded = 1 << 62

// remaining returns how much can be added to held under a bound.
func remaining(b accounting.Bound, held uint64) uint64 {
	limit, bounded := b.Get()
	switch {
	case !bounded:
		return unbounded
	case held >= limit:
		return 0
	}
	return limit - held
}

// Demand is the summed usage of a job's runs, prepared for comparison with many other jobs.
type Demand struct {
	Runs     []Run
	sum      accounting.InUse
	counters *counters // nil if counters cannot decide on their own
}

// NewDemand returns the Demand of a job's runs.
func (l *Tracker) NewDemand(runs []Run) *Demand {
	w := &Demand{Runs: runs}
	for _, r := range runs {
		use := accounting.AllocationInUse(r.Alloc)
		w.sum.Add(&use)
	}
	k := l.jobRequest(runs[0].Job, runs[0].Alloc.Partition, 0)
	if c := &l.limitsForRequest(&k).counters; c.exact && len(runs) == 1 {
		w.counters = c
	}
	return w
}

// AllowsAfter reports whether the limits would still let the Feasible job w start now after other
// has started.
func (l *Tracker) AllowsAfter(w, other *Demand) bool {
	exceeded := func(x counter) bool {
		return x.bucket != perJobBucket && x.exceededBy(l.usageAt(x.bucket), &w.sum, &other.sum)
	}
	if w.counters != nil && !slices.ContainsFunc(w.counters.list, exceeded) {
		return true
	}
	t := l.tallyNow(w.Runs)
	for _, r := range other.Runs {
		t = t.with(r, l.now)
	}
	return !t.check(w.Runs, l.now).Refused()
}

// exceededBy reports whether held, a and b together exceed the counter's limits.
func (x *counter) exceededBy(held, a, b *accounting.InUse) bool {
	return x.jobs.ExceededBy(held.Jobs+a.Jobs+b.Jobs) || x.cpus.ExceededBy(held.CPUs+a.CPUs+b.CPUs) || x.nodes.ExceededBy(held.Nodes+a.Nodes+b.Nodes) ||
		slices.ContainsFunc(x.others, func(o accounting.TRESCount) bool { return held.Get(o.Name)+a.Get(o.Name)+b.Get(o.Name) > o.Count })
}
