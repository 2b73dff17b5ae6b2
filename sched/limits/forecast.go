package limits

import (
	"slices"

	"muster/accounting"
	"muster/job"
)

// Run is a job, or a heterogeneous job component, with its actual or proposed allocation.
type Run struct {
	Job   *job.Job
	Alloc *job.Allocation
	Limit job.Minutes
}

// SharedBuckets returns the IDs of the limited buckets in which a subject's jobs compete with
// other jobs in a partition. An account's bucket includes its subaccounts. The caller must not
// modify the slice.
func (l *Tracker) Shared(p *Subject, partition string) []int {
	return l.compiledOf(p, partition).shared
}

// tally is a hypothetical usage of some buckets. All other buckets are empty.
type tally struct {
	ledger *Tracker
	counts []int
	held   []accounting.InUse
	later  bool // evaluate budgets after one half-life of usage decay
}

// emptyTally returns a tally with no usage for the buckets that limit the runs.
func (l *Tracker) emptyTally(runs []Run) *tally {
	t := &tally{ledger: l}
	for _, r := range runs {
		payer := PayerOf(r.Job)
		t.counts = append(t.counts, l.Shared(&payer, r.Alloc.Partition)...)
	}
	t.held = make([]accounting.InUse, len(t.counts))
	return t
}

// tallyNow is like emptyTally with the current usage, including this cycle's starts.
func (l *Tracker) tallyNow(runs []Run) *tally {
	t := l.emptyTally(runs)
	for i, count := range t.counts {
		t.held[i] = l.heldOf(count).Clone()
	}
	return t
}

// Use implements accounting.Uses.
func (t *tally) Use(h accounting.UsageKey) accounting.InUse { return t.heldBy(own(h)) }

func (t *tally) heldBy(h holder) accounting.InUse {
	if i := slices.IndexFunc(t.counts, func(n int) bool { return t.ledger.compiled.holders[n] == h }); i >= 0 {
		return t.held[i]
	}
	return accounting.InUse{}
}

// Below implements accounting.Totals.
func (t *tally) Below(account string) accounting.InUse {
	return t.heldBy(accountOf(account))
}

// with returns a copy of the tally in which r has started at the given time.
func (t *tally) with(r Run, start job.Time) *tally {
	next := &tally{t.ledger, t.counts, slices.Clone(t.held), t.later}
	use := accounting.UseOf(r.Alloc).EndingAt(limitEnd(start, r.Limit))
	adds := t.ledger.countsOf(r.Job, r.Alloc.Partition)
	for i, count := range t.counts {
		if slices.Contains(adds, count) {
			next.held[i] = t.held[i].Plus(&use)
		}
	}
	return next
}

// check returns why the runs may not start together at the given time, or a zero Refusal.
func (t *tally) refuses(runs []Run, start job.Time) accounting.Refusal {
	for i, r := range runs {
		if i > 0 {
			t = t.with(runs[i-1], start)
		}
		k := t.ledger.askOf(r)
		k.Now = start
		k.AfterHalfLife = t.later
		if no := t.ledger.Rules.Start(t, &k); no.Is() {
			return no
		}
	}
	return accounting.Refusal{}
}

// exceedsCounters reports whether the job's counters already show that check would fail. It is
// much faster than check.
func (t *tally) isShortOf(w *Want) bool {
	if w.counters == nil {
		return false
	}
	judged := accounting.Judged(w.Runs[0].Job.Request, w.sum)
	for k := range w.counters.list {
		x := &w.counters.list[k]
		if i := slices.Index(t.counts, x.count); i >= 0 && !x.pass(&t.held[i], &judged) {
			return true
		}
	}
	return false
}

// affectedBy reports whether a job in a partition is charged to any of the tally's buckets.
func (t *tally) concerns(j *job.Job, partition string) bool {
	return slices.ContainsFunc(t.ledger.countsOf(j, partition), func(n int) bool { return slices.Contains(t.counts, n) })
}

// CheckStarts is like CheckStart for runs that start together.
func (l *Tracker) HoldsAll(runs []Run) accounting.Refusal {
	if r := runs[0]; len(runs) == 1 {
		return l.Holds(r.Job, r.Alloc, r.Limit)
	}
	return l.tallyNow(runs).refuses(runs, l.now)
}

// CheckStartsAfter is like CheckStarts, assuming that others, of any subject, have started first.
func (l *Tracker) HoldsAfter(others, runs []Run) accounting.Refusal {
	if no := l.HoldsAll(runs); no.Is() || len(others) == 0 {
		return no
	}
	t := l.tallyNow(runs)
	for _, r := range others {
		if t.concerns(r.Job, r.Alloc.Partition) {
			t = t.with(r, l.now)
		}
	}
	return t.refuses(runs, l.now)
}

// Feasible reports whether the limits would let the runs start together on an otherwise idle
// cluster. Usage is assumed to decay for at most one half-life, so that a job needing nearly the
// whole budget does not block its account for months.
func (l *Tracker) Possible(runs []Run) bool {
	t := l.emptyTally(runs)
	t.later = l.Rules.Safe
	return !t.refuses(runs, l.now).Is()
}

// AwaitsDecay reports whether Feasible runs can start only after past usage has decayed.
func (l *Tracker) AwaitsDecay(runs []Run) bool {
	return l.Rules.Safe && l.emptyTally(runs).refuses(runs, l.now).Is()
}

// CheckBudget returns a refusal if start would leave too little of a resource-minutes budget for
// the pending job. A heterogeneous job is charged to its first component.
func (l *Tracker) Outspends(start, waiting *Want) accounting.Refusal {
	if !l.Rules.Safe || waiting.counters != nil { // a job with exact counters has no budget
		return accounting.Refusal{}
	}
	a := l.askOf(start.Runs[0])
	b := l.askOf(waiting.Runs[0])
	a.Want = accounting.Judged(start.Runs[0].Job.Request, start.sum)
	b.Want = accounting.Judged(waiting.Runs[0].Job.Request, waiting.sum)
	return l.Rules.Outspends(l, &a, &b)
}

func (l *Tracker) askOf(r Run) accounting.LimitRequest {
	k := l.ask(r.Job, r.Alloc.Partition, r.Limit)
	k.Want = accounting.Judged(r.Job.Request, accounting.UseOf(r.Alloc))
	return k
}

// release removes an ended job's usage from the tally.
func (t *tally) end(e *ending) {
	if e.use == nil {
		e.use = e.counted(t.ledger.now)
	}
	for i, count := range t.counts {
		if slices.Contains(e.counts, count) {
			t.held[i].Remove(e.use)
		}
	}
}

// Forecast is the time at which limits will allow a pending job to start, and the usage at that
// time.
type Forecast struct {
	Start job.Time // FarFuture if it waits for jobs without a time limit
	wants []Run
	then  *tally
	known int // how many of this cycle's starts are included
}

// Forecast returns the earliest time, not before from, at which enough jobs have ended for the
// runs to pass their limits. The runs must be Feasible.
func (l *Tracker) Forecast(wants []Run, from job.Time, running Running) *Forecast {
	want := l.WantOf(wants)
	f := &Forecast{Start: from, wants: wants, then: l.tallyNow(wants), known: len(l.runs)}
	for e := range l.endingsUnder(f.then.counts, running) {
		advancesTime := e.At > f.Start || e.At == Someday
		if advancesTime && !f.then.isShortOf(want) && !f.then.refuses(wants, f.Start).Is() {
			break
		}
		f.Start = max(f.Start, e.At)
		f.then.end(e)
	}
	return f
}

// DelayedBy returns the limit that would block the pending job at f.Start if the runs started now,
// or a zero Refusal.
func (f *Forecast) DelayedBy(runs []Run) accounting.Refusal {
	all := f.then.ledger.runs
	f.then = f.after(all[f.known:])
	f.known = len(all)
	t := f.after(runs)
	if t == f.then {
		return accounting.Refusal{}
	}
	no := t.refuses(f.wants, f.Start)
	if no.Is() && no == f.then.refuses(f.wants, f.Start) { // already exceeded by a start whose QOS overrides the limit
		return accounting.Refusal{}
	}
	return no
}

// after returns the usage at f.Start if the runs start now.
func (f *Forecast) after(runs []Run) *tally {
	t, now := f.then, f.then.ledger.now
	for _, r := range runs {
		if end := limitEnd(now, r.Limit); (end == 0 || end > f.Start) && t.concerns(r.Job, r.Alloc.Partition) {
			t = t.with(r, now)
		}
	}
	return t
}
