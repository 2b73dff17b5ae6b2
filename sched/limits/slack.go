package limits

import (
	"math"
	"slices"

	"muster/accounting"
	"muster/job"
)

// MinUsage is the least that a job comes to, as one look takes it in.
type MinUsage struct {
	CPUs, Nodes uint32
	Others      uint32 // the most that it wants of any gres or licence; untold if it wants something else, too
}

// GlanceOf sums up what a job comes to.
func GlanceOf(least *accounting.InUse) MinUsage {
	others := uint64(0)
	if least.MemoryMB+least.Billing > 0 {
		others = untold
	}
	for _, a := range least.Others {
		others = max(others, a.Count)
	}
	return MinUsage{CPUs: narrow(least.CPUs), Nodes: narrow(least.Nodes), Others: narrow(others)}
}

// untold is more than a glance can tell.
const untold = math.MaxUint32

func narrow(n uint64) uint32 { return uint32(min(n, untold)) }

// slack is what all counters of a numbered payer leave together. Nearly each job of a long queue
// wants less than that.
type slack struct {
	allowance
	starts int // one more than there were when it was worked out; 0: it was not
}

// allowance is what a payer may surely start. All starts of the plan since it was worked out count as the payer's own.
type allowance struct {
	upTo amount           // with the starts before
	wall accounting.Bound // on the time limit of each job
}

// amount is a sum of starts.
type amount struct{ jobs, cpus, nodes, others uint64 }

func (a *amount) add(use *accounting.InUse) {
	a.jobs = a.jobs + use.Jobs
	a.cpus = a.cpus + use.CPUs
	a.nodes = a.nodes + use.Nodes
	for _, o := range use.Others {
		a.others += o.Count
	}
}

func (a amount) plus(b amount) amount {
	return amount{a.jobs + b.jobs, a.cpus + b.cpus, a.nodes + b.nodes, a.others + b.others}
}

func (a amount) least(b amount) amount {
	return amount{min(a.jobs, b.jobs), min(a.cpus, b.cpus), min(a.nodes, b.nodes), min(a.others, b.others)}
}

// Lets tells whether limits surely let a job of a numbered payer start that comes to at least so much. If
// not, Bars has the last word.
func (l *Tracker) Lets(in Scope, payer uint32, want *MinUsage, limit job.Minutes) bool {
	s := at(at(&l.slacks, int(in)), int(payer))
	if s.covers(&l.sum, want, limit) {
		return true
	}
	if s.starts > l.starts {
		return false
	}
	c := at(&l.compiled.payers[in], int(payer)).compiled
	if c == nil || !c.admits() || !c.exact && l.checks[c] == nil {
		return false
	}
	*s = slack{l.allowanceOf(c), l.starts + 1}
	return s.covers(&l.sum, want, limit)
}

// covers tells whether a job fits on top of what has been started.
func (a *allowance) covers(started *amount, want *MinUsage, limit job.Minutes) bool {
	return started.jobs < a.upTo.jobs && started.cpus+uint64(want.CPUs) <= a.upTo.cpus && started.nodes+uint64(want.Nodes) <= a.upTo.nodes &&
		(want.Others == 0 || started.others+uint64(want.Others) <= a.upTo.others) && mayLast(a.wall, limit) && max(want.CPUs, want.Nodes, want.Others) != untold
}

// allowanceOf works out what is left to a payer after the starts so far.
func (l *Tracker) allowanceOf(c *compiled) allowance {
	a := amount{plenty, plenty, plenty, plenty}
	for i := range c.list {
		x := &c.list[i]
		held := l.heldOf(x.count)
		a = a.least(amount{left(x.jobs, held.Jobs), left(x.cpus, held.CPUs), left(x.nodes, held.Nodes), plenty})
		for _, o := range x.others {
			a.others = min(a.others, left(accounting.AtMost(o.Count), held.Get(o.Name)))
		}
	}
	if c.exact {
		return allowance{l.sum.plus(a), c.wall}
	}
	ample := &l.checks[c].ample
	return allowance{l.sum.plus(a).least(ample.upTo), tighter(c.wall, ample.wall)}
}

// tighter is the lower of two bounds, of which either may not be set.
func tighter(a, b accounting.Bound) accounting.Bound {
	if n, set := b.Get(); set && !a.Passed(n) {
		return b
	}
	return a
}

// plenty is more than all jobs want together.
const plenty = 1 << 62

// left is how much more may be held under a bound.
func left(b accounting.Bound, held uint64) uint64 {
	most, bounded := b.Get()
	switch {
	case !bounded:
		return plenty
	case held >= most:
		return 0
	}
	return most - held
}

// Want is what a job of one or more runs wants of its limits, summed up to be compared with many others.
type Want struct {
	Runs     []Run
	sum      accounting.InUse
	counters *counters // nil: they do not tell all
}

// WantOf sums up the runs of a job.
func (l *Tracker) WantOf(runs []Run) *Want {
	w := &Want{Runs: runs}
	for _, r := range runs {
		use := accounting.UseOf(r.Alloc)
		w.sum.Add(&use)
	}
	k := l.ask(runs[0].Job, runs[0].Alloc.Partition, 0)
	if c := &l.compiledFor(&k).counters; c.exact && len(runs) == 1 {
		w.counters = c
	}
	return w
}

// LetsBeside tells whether the limits would still let a job that is Possible start now, after another has.
func (l *Tracker) LetsBeside(w, other *Want) bool {
	if w.counters != nil && !slices.ContainsFunc(w.counters.list, func(x counter) bool { return x.count != nobody && x.passedBy(l.heldOf(x.count), &w.sum, &other.sum) }) {
		return true
	}
	t := l.tallyNow(w.Runs)
	for _, r := range other.Runs {
		t = t.with(r, l.now)
	}
	return !t.refuses(w.Runs, l.now).Is()
}

// passedBy tells whether two more uses would be too much.
func (x *counter) passedBy(held, a, b *accounting.InUse) bool {
	return x.jobs.Passed(held.Jobs+a.Jobs+b.Jobs) || x.cpus.Passed(held.CPUs+a.CPUs+b.CPUs) || x.nodes.Passed(held.Nodes+a.Nodes+b.Nodes) ||
		slices.ContainsFunc(x.others, func(o accounting.Amount) bool { return held.Get(o.Name)+a.Get(o.Name)+b.Get(o.Name) > o.Count })
}
