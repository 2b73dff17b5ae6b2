package limits

import (
	"math"
	"slices"

	"muster/accounting"
	"muster/job"
)

// Glance is the least that a job comes to, as one look takes it in.
type Glance struct {
	CPUs, Nodes uint32
	Others      uint32 // the most that it wants of anything else
}

// GlanceOf sums up what a job comes to.
func GlanceOf(least *accounting.Use) Glance {
	others := max(least.MemoryMB, least.Billing)
	for _, a := range least.Others {
		others = max(others, a.Count)
	}
	return Glance{CPUs: narrow(least.CPUs), Nodes: narrow(least.Nodes), Others: narrow(others)}
}

// narrow is a number in 32 bits; what is too large is more than there is left of anything.
func narrow(n uint64) uint32 { return uint32(min(n, math.MaxUint32)) }

// slack is what all counters of a numbered payer leave together. Nearly each job of a long queue
// wants less than that.
type slack struct {
	*checks
	counted           bool
	at                amount // what had been started when the rest was worked out
	jobs, cpus, nodes uint64
	others            uint64           // of each resource that is limited besides
	wall              accounting.Bound // on the time limit of each job
}

// amount is a sum of starts.
type amount struct{ jobs, cpus, nodes, others uint64 }

func (a *amount) add(use *accounting.Use) {
	a.jobs, a.cpus, a.nodes, a.others = a.jobs+use.Jobs, a.cpus+use.CPUs, a.nodes+use.Nodes, a.others+use.MemoryMB+use.Billing
	for _, o := range use.Others {
		a.others += o.Count
	}
}

// Lets tells whether limits surely let a job of a numbered payer start that comes to at least so much. If
// not, Bars has the last word.
func (l *Ledger) Lets(payer uint32, want *Glance, limit job.Minutes) bool {
	if int(payer) >= len(l.byNumber) {
		return false
	}
	s := &l.byNumber[payer]
	if s.checks == nil || !mayLast(s.wall, limit) {
		return false
	}
	if s.counted && s.covers(l, want) {
		return true
	}
	if s.counted && s.at == l.sum {
		return false
	}
	s.count(l)
	return s.covers(l, want)
}

// covers counts all that has been started since as if it were the payer's own.
func (s *slack) covers(l *Ledger, want *Glance) bool {
	since := &l.sum
	return since.jobs-s.at.jobs < s.jobs && since.cpus-s.at.cpus+uint64(want.CPUs) <= s.cpus && since.nodes-s.at.nodes+uint64(want.Nodes) <= s.nodes &&
		(want.Others == 0 || since.others-s.at.others+uint64(want.Others) <= s.others)
}

// count works out what is left after the starts so far.
func (s *slack) count(l *Ledger) {
	s.counted, s.at, s.jobs, s.cpus, s.nodes, s.others = true, l.sum, plenty, plenty, plenty, plenty
	for i := range s.counters.list {
		x := &s.counters.list[i]
		s.jobs, s.cpus, s.nodes = min(s.jobs, left(x.jobs, x.held.Jobs)), min(s.cpus, left(x.cpus, x.held.CPUs)), min(s.nodes, left(x.nodes, x.held.Nodes))
		for _, o := range x.others {
			s.others = min(s.others, left(accounting.AtMost(o.Count), x.held.Get(o.Name)))
		}
	}
}

// plenty is more than all jobs want together.
const plenty = math.MaxUint64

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
	sum      accounting.Use
	counters *counters // nil: they do not tell all
}

// WantOf sums up the runs of a job.
func (l *Ledger) WantOf(runs []Run) *Want {
	w := &Want{Runs: runs}
	for _, r := range runs {
		use := accounting.UseOf(r.Alloc)
		w.sum.Add(&use)
	}
	k := l.ask(runs[0].Job, runs[0].Alloc.Partition, 0)
	if c := &l.checksOf(&k).counters; c.exact && len(runs) == 1 {
		w.counters = c
	}
	return w
}

// LetsBeside tells whether the limits would still let a job that is Possible start now, after another has.
func (l *Ledger) LetsBeside(w, other *Want) bool {
	if w.counters != nil && !slices.ContainsFunc(w.counters.list, func(x counter) bool { return x.held != &l.nothing && x.passedBy(&w.sum, &other.sum) }) {
		return true
	}
	t := l.tallyNow(w.Runs)
	for _, r := range other.Runs {
		t = t.with(r, l.now)
	}
	return !t.refuses(w.Runs, l.now).Is()
}

// passedBy tells whether two more uses would be too much.
func (x *counter) passedBy(a, b *accounting.Use) bool {
	return x.jobs.Passed(x.held.Jobs+a.Jobs+b.Jobs) || x.cpus.Passed(x.held.CPUs+a.CPUs+b.CPUs) || x.nodes.Passed(x.held.Nodes+a.Nodes+b.Nodes) ||
		slices.ContainsFunc(x.others, func(o accounting.Amount) bool { return x.held.Get(o.Name)+a.Get(o.Name)+b.Get(o.Name) > o.Count })
}
