package rollup

import (
	"maps"

	"muster/accounting"
	"muster/job"
)

// Slot identifies the totals of one key in one period.
type Slot struct {
	Grain Grain
	Start int64
	Key   Key
}

// Batch accumulates the contribution of a set of records to the rollups.
type Batch struct {
	Calendar Calendar
	Totals   map[Slot]*Totals
	Hours    map[int64]*ClusterTotals // keyed by the start of the hour
}

// NewBatch returns an empty batch.
func NewBatch(c Calendar) *Batch {
	return &Batch{Calendar: c, Totals: map[Slot]*Totals{}, Hours: map[int64]*ClusterTotals{}}
}

// Add adds a ledger record. It is not idempotent: each record must be added to the rollups exactly
// once.
func (b *Batch) Add(r *accounting.Record) {
	if e := r.Event; e != nil {
		b.eachPeriod(Hour, e.From.Unix(), e.To.Unix(), func(start int64, seconds uint64) { b.hourTotals(start).addEvent(e, seconds) })
		return
	}
	j := r.JobForUsage()
	if j == nil {
		return // the record carries no usage
	}
	period := j.Period(0)
	b.addWait(waitInterval(j, period))
	if j.Alloc == nil {
		return // the job never ran
	}
	from, to := period.Held()
	held := NewHolding(period)
	key := KeyFor(j, period)
	consumed := newEnergy(period)
	phases := gpuPhases(j, period, j.Alloc.GPUUsage)
	for _, g := range Grains() {
		b.eachPeriod(g, from, to, func(start int64, seconds uint64) {
			sum := b.totalsFor(Slot{g, start, key})
			held.Add(&sum.Allocated, start, seconds)
			sum.countAttempt(start <= from)
		})
		b.eachPeriod(g, consumed.from, consumed.to, func(start int64, seconds uint64) {
			consumed.add(&b.totalsFor(Slot{g, start, key}).Allocated, start, seconds)
		})
		for _, p := range phases {
			b.eachPeriod(g, p.from, p.to, func(start int64, seconds uint64) {
				b.totalsFor(Slot{g, start, key}).GPUs.add(p.during(max(start, p.from), seconds))
			})
		}
		done := &Totals{Finished: statsFor(j, period)}
		b.totalsFor(Slot{g, b.Calendar.Start(g, period.End.Unix()), key}).Add(done)
	}
	b.eachPeriod(Hour, from, to, func(start int64, seconds uint64) { held.Add(&b.hourTotals(start).Allocated, start, seconds) })
	b.eachPeriod(Hour, consumed.from, consumed.to, func(start int64, seconds uint64) { consumed.add(&b.hourTotals(start).Allocated, start, seconds) })
}

// Replace subtracts the contribution of oldJob and adds that of newJob. Counters may wrap around
// until the batch is merged with the rollups that include oldJob.
func (b *Batch) Replace(oldJob, newJob *job.Job) {
	b.Add(&accounting.Record{Job: newJob})
	old := NewBatch(b.Calendar)
	old.Add(&accounting.Record{Job: oldJob})
	for slot, sum := range old.Totals {
		b.totalsFor(slot).Add(sum.negated())
	}
	for start, hour := range old.Hours {
		b.hourTotals(start).Add(hour.negated())
	}
}

// DropBefore removes the periods that start before the given Unix time.
func (b *Batch) DropBefore(before int64) {
	maps.DeleteFunc(b.Totals, func(s Slot, _ *Totals) bool { return s.Start < before })
	maps.DeleteFunc(b.Hours, func(start int64, _ *ClusterTotals) bool { return start < before })
}

// addWait adds a job's wait time to the hourly cluster totals.
func (b *Batch) addWait(from, to int64, cpus uint64) {
	b.eachPeriod(Hour, from, to, func(start int64, seconds uint64) { addTRES(&b.hourTotals(start).Pending, "cpu", cpus*seconds) })
}

// eachPeriod splits [from, to) at period boundaries and calls f with each period's start and the
// seconds that fall in it.
func (b *Batch) eachPeriod(g Grain, from, to int64, f func(start int64, seconds uint64)) {
	for from < to {
		start := b.Calendar.Start(g, from)
		next := min(to, b.Calendar.Next(g, start))
		f(start, uint64(next-from))
		from = next
	}
}

func (b *Batch) totalsFor(s Slot) *Totals {
	if b.Totals[s] == nil {
		b.Totals[s] = &Totals{}
	}
	return b.Totals[s]
}

func (b *Batch) hourTotals(start int64) *ClusterTotals {
	if b.Hours[start] == nil {
		b.Hours[start] = &ClusterTotals{}
	}
	return b.Hours[start]
}
