package limits

import (
	"slices"

	"muster/accounting"
	"muster/job"
)

// Run is a job, or a component of one, with what it has or would get.
type Run struct {
	Job   *job.Job
	Alloc *job.Allocation
	Limit job.Minutes
}

// Shared numbers the counts under whose limits the jobs of a payer compete with others in a partition. That of
// an account stands for all below it, too. The list must not be changed.
func (l *Tracker) Shared(p *Subject, partition string) []int {
	return l.compiledOf(p, partition).shared
}

// tally is what is held of some counts; of all others nothing is.
type tally struct {
	ledger *Tracker
	counts []int
	held   []accounting.InUse
	later  bool // see accounting.LimitRequest.AfterHalfLife
}

// emptyTally has the counts that limit some runs, with nothing held.
func (l *Tracker) emptyTally(runs []Run) *tally {
	t := &tally{ledger: l}
	for _, r := range runs {
		payer := PayerOf(r.Job)
		t.counts = append(t.counts, l.Shared(&payer, r.Alloc.Partition)...)
	}
	t.held = make([]accounting.InUse, len(t.counts))
	return t
}

// tallyNow is emptyTally with what is held now, the plan's starts included.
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

// with is a copy in which a run has started at some time.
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

// refuses tells why some runs may not start together at a time.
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

// isShortOf tells whether the counters of a job show that the tally refuses it. That is much quicker than to say why.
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

// concerns tells whether a job in a partition adds to any of the counts.
func (t *tally) concerns(j *job.Job, partition string) bool {
	return slices.ContainsFunc(t.ledger.countsOf(j, partition), func(n int) bool { return slices.Contains(t.counts, n) })
}

// HoldsAll is Holds for runs that start together.
func (l *Tracker) HoldsAll(runs []Run) accounting.Refusal {
	if r := runs[0]; len(runs) == 1 {
		return l.Holds(r.Job, r.Alloc, r.Limit)
	}
	return l.tallyNow(runs).refuses(runs, l.now)
}

// HoldsAfter is HoldsAll for when some others have started, which may be anybody's.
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

// Possible tells whether the limits would let some runs start together if nothing else ran. Budgets are saved up
// for one half-life at most: a job that needs nearly all of one must not stop its account for months.
func (l *Tracker) Possible(runs []Run) bool {
	t := l.emptyTally(runs)
	t.later = l.Rules.Safe
	return !t.refuses(runs, l.now).Is()
}

// AwaitsDecay tells whether runs that are Possible are so only once past use counts less.
func (l *Tracker) AwaitsDecay(runs []Run) bool {
	return l.Rules.Safe && l.emptyTally(runs).refuses(runs, l.now).Is()
}

// Outspends tells of which budget a start would leave too little for a waiting job. Components count for the first.
func (l *Tracker) Outspends(start, waiting *Want) accounting.Refusal {
	if !l.Rules.Safe || waiting.counters != nil { // these tell all, so it has no budget
		return accounting.Refusal{}
	}
	a := l.askOf(start.Runs[0])
	b := l.askOf(waiting.Runs[0])
	a.Want, b.Want = accounting.Judged(start.Runs[0].Job.Request, start.sum), accounting.Judged(waiting.Runs[0].Job.Request, waiting.sum)
	return l.Rules.Outspends(l, &a, &b)
}

func (l *Tracker) askOf(r Run) accounting.LimitRequest {
	k := l.ask(r.Job, r.Alloc.Partition, r.Limit)
	k.Want = accounting.Judged(r.Job.Request, accounting.UseOf(r.Alloc))
	return k
}

// end takes off what a job was counted for.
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

// Forecast is when the limits will let a waiting job start, and what is held under them then.
type Forecast struct {
	Start job.Time // Someday if it waits for jobs without a time limit
	wants []Run
	then  *tally
	known int // how many of the plan's starts are counted
}

// Forecast finds the first moment, from one on, by which enough jobs have ended for runs that are Possible.
func (l *Tracker) Forecast(wants []Run, from job.Time, running Running) *Forecast {
	want := l.WantOf(wants)
	f := &Forecast{Start: from, wants: wants, then: l.tallyNow(wants), known: len(l.runs)}
	for e := range l.endingsUnder(f.then.counts, running) {
		if (e.At > f.Start || e.At == Someday) && !f.then.isShortOf(want) && !f.then.refuses(wants, f.Start).Is() {
			break
		}
		f.Start = max(f.Start, e.At)
		f.then.end(e)
	}
	return f
}

// DelayedBy tells which limit would still hold the waiting job at its Start if some runs started now.
func (f *Forecast) DelayedBy(runs []Run) accounting.Refusal {
	all := f.then.ledger.runs
	f.then = f.after(all[f.known:])
	f.known = len(all)
	t := f.after(runs)
	if t == f.then {
		return accounting.Refusal{}
	}
	no := t.refuses(f.wants, f.Start)
	if no.Is() && no == f.then.refuses(f.wants, f.Start) { // by a start that its QOS frees of the limit
		return accounting.Refusal{}
	}
	return no
}

// after is what is held at Start if some runs start now.
func (f *Forecast) after(runs []Run) *tally {
	t, now := f.then, f.then.ledger.now
	for _, r := range runs {
		if end := limitEnd(now, r.Limit); (end == 0 || end > f.Start) && t.concerns(r.Job, r.Alloc.Partition) {
			t = t.with(r, now)
		}
	}
	return t
}
