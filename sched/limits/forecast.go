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
func (l *Tracker) SharedBuckets(p *Subject, partition string) []int {
	return l.limitsForSubject(p, partition).shared
}

// tally is a hypothetical usage of some buckets. All other buckets are empty.
type tally struct {
	tracker    *Tracker
	buckets    []int
	held       []accounting.InUse
	afterDecay bool // evaluate budgets after one half-life of usage decay
}

// emptyTally returns a tally with no usage for the buckets that limit the runs.
func (l *Tracker) emptyTally(runs []Run) *tally {
	t := &tally{tracker: l}
	for _, r := range runs {
		subject := SubjectOf(r.Job)
		t.buckets = append(t.buckets, l.SharedBuckets(&subject, r.Alloc.Partition)...)
	}
	t.held = make([]accounting.InUse, len(t.buckets))
	return t
}

// tallyNow is like emptyTally with the current usage, including this cycle's starts.
func (l *Tracker) tallyNow(runs []Run) *tally {
	t := l.emptyTally(runs)
	for i, bucketID := range t.buckets {
		t.held[i] = l.usageAt(bucketID).Clone()
	}
	return t
}

// InUse implements accounting.InUseSource.
func (t *tally) InUse(h accounting.UsageKey) accounting.InUse { return t.usageOf(newBucket(h)) }

func (t *tally) usageOf(h bucket) accounting.InUse {
	if i := slices.IndexFunc(t.buckets, func(n int) bool { return t.tracker.cache.buckets[n] == h }); i >= 0 {
		return t.held[i]
	}
	return accounting.InUse{}
}

// SubtreeInUse implements accounting.InUseTotals.
func (t *tally) SubtreeInUse(account string) accounting.InUse {
	return t.usageOf(accountBucket(account))
}

// with returns a copy of the tally in which r has started at the given time.
func (t *tally) with(r Run, start job.Time) *tally {
	next := &tally{t.tracker, t.buckets, slices.Clone(t.held), t.afterDecay}
	use := accounting.AllocationInUse(r.Alloc).EndingAt(r.Limit.EndAfter(start))
	adds := t.tracker.bucketsCharged(r.Job, r.Alloc.Partition)
	for i, bucketID := range t.buckets {
		if slices.Contains(adds, bucketID) {
			next.held[i] = t.held[i].Plus(&use)
		}
	}
	return next
}

// check returns why the runs may not start together at the given time, or a zero Refusal.
func (t *tally) check(runs []Run, start job.Time) accounting.Refusal {
	for i, r := range runs {
		if i > 0 {
			t = t.with(runs[i-1], start)
		}
		k := t.tracker.runRequest(r)
		k.Now = start
		k.AfterHalfLife = t.afterDecay
		if refusal := t.tracker.Rules.CheckStart(t, &k); refusal.Refused() {
			return refusal
		}
	}
	return accounting.Refusal{}
}

// exceedsCounters reports whether the job's counters already show that check would fail. It is
// much faster than check.
func (t *tally) exceedsCounters(w *Demand) bool {
	if w.counters == nil {
		return false
	}
	judged := accounting.EnforcedUse(w.Runs[0].Job.Request, w.sum)
	for k := range w.counters.list {
		x := &w.counters.list[k]
		if i := slices.Index(t.buckets, x.bucket); i >= 0 && !x.allows(&t.held[i], &judged) {
			return true
		}
	}
	return false
}

// affectedBy reports whether a job in a partition is charged to any of the tally's buckets.
func (t *tally) affectedBy(j *job.Job, partition string) bool {
	return slices.ContainsFunc(t.tracker.bucketsCharged(j, partition), func(n int) bool { return slices.Contains(t.buckets, n) })
}

// CheckStarts is like CheckStart for runs that start together.
func (l *Tracker) CheckStarts(runs []Run) accounting.Refusal {
	if r := runs[0]; len(runs) == 1 {
		return l.CheckStart(r.Job, r.Alloc, r.Limit)
	}
	return l.tallyNow(runs).check(runs, l.now)
}

// CheckStartsAfter is like CheckStarts, assuming that others, of any subject, have started first.
func (l *Tracker) CheckStartsAfter(others, runs []Run) accounting.Refusal {
	if refusal := l.CheckStarts(runs); refusal.Refused() || len(others) == 0 {
		return refusal
	}
	t := l.tallyNow(runs)
	for _, r := range others {
		if t.affectedBy(r.Job, r.Alloc.Partition) {
			t = t.with(r, l.now)
		}
	}
	return t.check(runs, l.now)
}

// CheckStartsReplacing is like CheckStartsAfter, assuming that the running jobs in ended are gone.
func (l *Tracker) CheckStartsReplacing(ended []*job.Job, others, runs []Run) accounting.Refusal {
	t := l.tallyNow(runs)
	for _, j := range ended {
		t.release(&jobEnd{Run: Run{Job: j, Alloc: j.Alloc}, buckets: l.bucketsCharged(j, j.Alloc.Partition)})
	}
	for _, r := range others {
		if t.affectedBy(r.Job, r.Alloc.Partition) {
			t = t.with(r, l.now)
		}
	}
	return t.check(runs, l.now)
}

// CheckJobMinutes returns a refusal if a run exceeds MaxTRESMins.
func (l *Tracker) CheckJobMinutes(run Run) accounting.Refusal {
	return l.Rules.CheckJobMinutes(new(l.runRequest(run)))
}

// SharesLimit reports whether a running job counts against a limit of a subject in a partition.
func (l *Tracker) SharesLimit(running *job.Job, p *Subject, partition string) bool {
	shared := l.SharedBuckets(p, partition)
	return slices.ContainsFunc(l.bucketsCharged(running, running.Alloc.Partition), func(n int) bool { return slices.Contains(shared, n) })
}

// Feasible reports whether the limits would let the runs start together on an otherwise idle
// cluster. Usage is assumed to decay for at most one half-life, so that a job needing nearly the
// whole budget does not block its account for months.
func (l *Tracker) Feasible(runs []Run) bool {
	t := l.emptyTally(runs)
	t.afterDecay = l.Rules.Safe
	return !t.check(runs, l.now).Refused()
}

// AwaitsDecay reports whether Feasible runs can start only after past usage has decayed.
func (l *Tracker) AwaitsDecay(runs []Run) bool {
	return l.Rules.Safe && l.emptyTally(runs).check(runs, l.now).Refused()
}

// CheckBudget returns a refusal if start would leave too little of a resource-minutes budget for
// the pending job. A heterogeneous job is charged to its first component.
func (l *Tracker) CheckBudget(start, waiting *Demand) accounting.Refusal {
	if !l.Rules.Safe || waiting.counters != nil { // a job with exact counters has no budget
		return accounting.Refusal{}
	}
	a := l.runRequest(start.Runs[0])
	b := l.runRequest(waiting.Runs[0])
	a.Want = accounting.EnforcedUse(start.Runs[0].Job.Request, start.sum)
	b.Want = accounting.EnforcedUse(waiting.Runs[0].Job.Request, waiting.sum)
	return l.Rules.CheckBudgetReservation(l, &a, &b)
}

func (l *Tracker) runRequest(r Run) accounting.LimitRequest {
	k := l.jobRequest(r.Job, r.Alloc.Partition, r.Limit)
	k.Want = accounting.EnforcedUse(r.Job.Request, accounting.AllocationInUse(r.Alloc))
	return k
}

// release removes an ended job's usage from the tally.
func (t *tally) release(e *jobEnd) {
	if e.use == nil {
		e.use = e.usage(t.tracker.now)
	}
	for i, bucketID := range t.buckets {
		if slices.Contains(e.buckets, bucketID) {
			t.held[i].Remove(e.use)
		}
	}
}

// Forecast is the time at which limits will allow a pending job to start, and the usage at that
// time.
type Forecast struct {
	Start     job.Time // FarFuture if it waits for jobs without a time limit
	runs      []Run
	usage     *tally
	numStarts int // how many of this cycle's starts are included
}

// Forecast returns the earliest time, not before from, at which enough jobs have ended for the
// runs to pass their limits. The runs must be Feasible.
func (l *Tracker) Forecast(wants []Run, from job.Time, running RunningFunc) *Forecast {
	want := l.NewDemand(wants)
	f := &Forecast{Start: from, runs: wants, usage: l.tallyNow(wants), numStarts: len(l.runs)}
	for e := range l.endsIn(f.usage.buckets, running) {
		advancesTime := e.At > f.Start || e.At == FarFuture
		if advancesTime && !f.usage.exceedsCounters(want) && !f.usage.check(wants, f.Start).Refused() {
			break
		}
		f.Start = max(f.Start, e.At)
		f.usage.release(e)
	}
	return f
}

// DelayedBy returns the limit that would block the pending job at f.Start if the runs started now,
// or a zero Refusal.
func (f *Forecast) DelayedBy(runs []Run) accounting.Refusal {
	all := f.usage.tracker.runs
	f.usage = f.after(all[f.numStarts:])
	f.numStarts = len(all)
	t := f.after(runs)
	if t == f.usage {
		return accounting.Refusal{}
	}
	refusal := t.check(f.runs, f.Start)
	if refusal.Refused() && refusal == f.usage.check(f.runs, f.Start) { // already exceeded by a start whose QOS overrides the limit
		return accounting.Refusal{}
	}
	return refusal
}

// after returns the usage at f.Start if the runs start now.
func (f *Forecast) after(runs []Run) *tally {
	t, now := f.usage, f.usage.tracker.now
	for _, r := range runs {
		if end := r.Limit.EndAfter(now); (end == 0 || end > f.Start) && t.affectedBy(r.Job, r.Alloc.Partition) {
			t = t.with(r, now)
		}
	}
	return t
}
