package limits

import (
	"cmp"
	"iter"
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

// Shared names the counts under whose limits the jobs of a payer compete with others in a partition. That of
// an account stands for all below it, too. The list must not be changed.
func (l *Ledger) Shared(p *Payer, partition string) []accounting.Holder {
	return l.compiledOf(p, partition).shared
}

// tally is what is held of some counts; of all others nothing is.
type tally struct {
	ledger *Ledger
	counts []accounting.Holder
	held   []accounting.Use
	later  bool // see accounting.Ask.AfterHalfLife
}

// emptyTally has the counts that limit some runs, with nothing held.
func (l *Ledger) emptyTally(runs []Run) *tally {
	t := &tally{ledger: l}
	for _, r := range runs {
		payer := PayerOf(r.Job)
		t.counts = append(t.counts, l.Shared(&payer, r.Alloc.Partition)...)
	}
	t.held = make([]accounting.Use, len(t.counts))
	return t
}

// tallyNow is emptyTally with what is held now, the plan's starts included.
func (l *Ledger) tallyNow(runs []Run) *tally {
	t := l.emptyTally(runs)
	for i, h := range t.counts {
		t.held[i] = l.heldBy(h).Clone()
	}
	return t
}

// Use implements accounting.Uses.
func (t *tally) Use(h accounting.Holder) accounting.Use {
	if i := slices.Index(t.counts, h); i >= 0 {
		return t.held[i]
	}
	return accounting.Use{}
}

// Below implements accounting.Totals.
func (t *tally) Below(account string) accounting.Use {
	return t.Use(accountOf(account))
}

// with is a copy in which a run has started at some time.
func (t *tally) with(r Run, start job.Time) *tally {
	next := &tally{t.ledger, t.counts, slices.Clone(t.held), t.later}
	use := accounting.UseOf(r.Alloc).EndingAt(limitEnd(start, r.Limit))
	for i := range t.counts {
		if t.ledger.countsFor(&t.counts[i], r.Job, r.Alloc.Partition) {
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
		k.Now, k.AfterHalfLife = start, t.later
		if no := t.ledger.Rules.Start(t, &k); no.Is() {
			return no
		}
	}
	return accounting.Refusal{}
}

// concerns tells whether a job in a partition adds to any of the counts.
func (t *tally) concerns(j *job.Job, partition string) bool {
	for i := range t.counts {
		if t.ledger.countsFor(&t.counts[i], j, partition) {
			return true
		}
	}
	return false
}

// countsFor tells whether a job in a partition adds to a count.
func (l *Ledger) countsFor(h *accounting.Holder, j *job.Job, partition string) bool {
	if h.Kind == accounting.HeldByAccount {
		for name := range l.upwards(j.Account) {
			if name == h.Account {
				return true
			}
		}
		return false
	}
	return (h.User == "" || h.User == j.User()) && (h.Account == "" || h.Account == j.Account) &&
		(h.Partition == "" || h.Partition == partition) && (h.QOS == "" || h.QOS == j.QOS || h.QOS == l.partQOS(partition))
}

// HoldsAll is Holds for runs that start together.
func (l *Ledger) HoldsAll(runs []Run) accounting.Refusal {
	if r := runs[0]; len(runs) == 1 {
		return l.Holds(r.Job, r.Alloc, r.Limit)
	}
	return l.tallyNow(runs).refuses(runs, l.now)
}

// HoldsAfter is HoldsAll for when some others have started, which may be anybody's.
func (l *Ledger) HoldsAfter(others, runs []Run) accounting.Refusal {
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
func (l *Ledger) Possible(runs []Run) bool {
	t := l.emptyTally(runs)
	t.later = l.Rules.Safe
	return !t.refuses(runs, l.now).Is()
}

// AwaitsDecay tells whether runs that are Possible are so only once past use counts less.
func (l *Ledger) AwaitsDecay(runs []Run) bool {
	return l.Rules.Safe && l.emptyTally(runs).refuses(runs, l.now).Is()
}

// Outspends tells of which budget a start would leave too little for a waiting job. Components count for the first.
func (l *Ledger) Outspends(start, waiting *Want) accounting.Refusal {
	if !l.Rules.Safe || waiting.counters != nil { // these tell all, so it has no budget
		return accounting.Refusal{}
	}
	a, b := l.askOf(start.Runs[0]), l.askOf(waiting.Runs[0])
	a.Want, b.Want = accounting.Judged(start.Runs[0].Job.Request, start.sum), accounting.Judged(waiting.Runs[0].Job.Request, waiting.sum)
	return l.Rules.Outspends(l, &a, &b)
}

func (l *Ledger) askOf(r Run) accounting.Ask {
	k := l.ask(r.Job, r.Alloc.Partition, r.Limit)
	k.Want = accounting.Judged(r.Job.Request, accounting.UseOf(r.Alloc))
	return k
}

// Someday is when jobs without a time limit are taken to end: after all that have one.
const Someday = job.Time(1) << 50

// ending is a job that counts against limits until some time, Someday at the latest.
type ending struct {
	Run
	At job.Time
}

// Running goes through the running and suspended jobs that count, each with its expected end. Of jobs that have the
// same payer and partition it may ask for one only.
type Running func(counts func(*job.Job) bool) iter.Seq2[*job.Job, job.Time]

// endings lists the jobs that add to the tally, in the order of their ends. Those without a time limit are
// taken to end in the order of their starts, so that one which starts later is never waited for.
func (t *tally) endings(running Running) []ending {
	var list []ending
	for j, end := range running(func(j *job.Job) bool { return t.concerns(j, j.Alloc.Partition) }) {
		list = append(list, ending{Run{Job: j, Alloc: j.Alloc}, min(end, Someday)})
	}
	for _, r := range t.ledger.runs {
		if t.concerns(r.Job, r.Alloc.Partition) {
			list = append(list, ending{r, cmp.Or(limitEnd(t.ledger.now, r.Limit), Someday)})
		}
	}
	began := func(j *job.Job) job.Time {
		if j.State == job.Pending {
			return t.ledger.now
		}
		return j.Times.Start
	}
	slices.SortFunc(list, func(a, b ending) int {
		if a.At != b.At {
			return cmp.Compare(a.At, b.At)
		}
		return cmp.Or(cmp.Compare(began(a.Job), began(b.Job)), cmp.Compare(a.Job.ID, b.Job.ID))
	})
	return list
}

// end takes off what a job was counted for.
func (t *tally) end(r Run) {
	use, times := accounting.UseOf(r.Alloc), &r.Job.Times
	switch {
	case r.Job.State == job.Pending: // this plan starts it
		use = use.EndingAt(limitEnd(t.ledger.now, r.Limit))
	case r.Job.State == job.Suspended && times.LimitEnd != 0:
		use = use.Stopped(uint64(max(0, (times.LimitEnd - times.Suspend).Unix())))
	default:
		use = use.EndingAt(times.LimitEnd)
	}
	for i := range t.counts {
		if t.ledger.countsFor(&t.counts[i], r.Job, r.Alloc.Partition) {
			t.held[i].Remove(&use)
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
func (l *Ledger) Forecast(wants []Run, from job.Time, running Running) *Forecast {
	f := &Forecast{Start: from, wants: wants, then: l.tallyNow(wants), known: len(l.runs)}
	for _, e := range f.then.endings(running) {
		if (e.At > f.Start || e.At == Someday) && !f.then.refuses(wants, f.Start).Is() {
			break
		}
		f.Start = max(f.Start, e.At)
		f.then.end(e.Run)
	}
	return f
}

// DelayedBy tells which limit would still hold the waiting job at its Start if some runs started now.
func (f *Forecast) DelayedBy(runs []Run) accounting.Refusal {
	all := f.then.ledger.runs
	f.then, f.known = f.after(all[f.known:]), len(all)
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
		if end := limitEnd(now, r.Limit); end == 0 || end > f.Start {
			t = t.with(r, now)
		}
	}
	return t
}
