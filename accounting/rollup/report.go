package rollup

import (
	"maps"
	"slices"

	"muster/accounting"
	"muster/job"
)

// Report is the usage in [From, To). Both bounds are hour boundaries in Unix seconds.
type Use struct {
	From, To int64
	Begin    int64 // start of the totals: From, or later if earlier usage was purged
	Sums     map[Key]*Sum
	Events   []accounting.Event // events that overlap the range, sorted by end time
	hours    *Batch
}

// NewReport returns an empty report for [from, to), widened to whole hours of the calendar.
func NewUse(c Calendar, from, to int64) *Use {
	from = c.Start(Hour, from)
	if start := c.Start(Hour, to); start < to {
		to = c.Next(Hour, start)
	}
	return &Use{From: from, To: to, Begin: from, Sums: map[Key]*Sum{}, hours: NewBatch(c)}
}

// WholeHours returns the bounds of the whole hours within [from, to). first >= last if there are
// none.
func (r *Use) Whole(from, to int64) (first, last int64) {
	c := r.hours.Calendar
	first = c.Start(Hour, from)
	if first < from {
		first = c.Next(Hour, first)
	}
	return first, c.Start(Hour, to)
}

// EachPeriod covers [Begin, To) with as few whole months, days and hours as possible, and calls f
// for each of them.
func (r *Use) Cover(f func(g Grain, start int64) error) error {
	c := r.hours.Calendar
	for t := r.Begin; t < r.To; {
		for _, g := range Grains() {
			if next := c.Next(g, t); c.Start(g, t) == t && next <= r.To {
				if err := f(g, t); err != nil {
					return err
				}
				t = next
				break
			}
		}
	}
	return nil
}

// TotalsFor returns the totals of a key, creating them if necessary.
func (r *Use) Of(k Key) *Sum {
	if r.Sums[k] == nil {
		r.Sums[k] = &Sum{}
	}
	return r.Sums[k]
}

// AddPeriod adds s, the totals of a period within the report that begins at start, to dst.
func (r *Use) Take(start int64, dst, s *Sum) {
	dst.Add(s)
	if start != r.Begin { // jobs already running were counted in an earlier period
		dst.Before -= s.Before
	}
}

// CloneEmpty returns an empty report for the same range.
func (r *Use) Blank() *Use {
	return &Use{From: r.From, To: r.To, Begin: r.Begin, Sums: map[Key]*Sum{}, hours: NewBatch(r.hours.Calendar)}
}

// AddHour adds the cluster totals of one hour within the report.
func (r *Use) TakeHour(start int64, c *Cluster) { r.hours.hourTotals(start).Add(c) }

// Add adds a record that is not in the rollups yet. It may also be an unfinished job or an ongoing
// event, which is counted up to now.
func (r *Use) Add(rec *accounting.Record, now int64) {
	if e := rec.Event; e != nil {
		if from, to := r.clip(e.From.Unix(), e.To.Unix()); from < to {
			r.hours.eachPeriod(Hour, from, to, func(start int64, seconds uint64) { r.hours.hourTotals(start).addEvent(e, seconds) })
		}
		if max(e.From.Unix(), r.From) < min(e.To.Unix(), r.To) {
			r.Events = append(r.Events, *e)
		}
		return
	}
	if j := rec.Counted(); j != nil {
		r.addJob(j, now)
	}
}

func (r *Use) addJob(j *job.Job, now int64) {
	from, to, cpus := waitInterval(j, now)
	from, to = r.clip(from, to)
	r.hours.eachPeriod(Hour, from, to, func(start int64, seconds uint64) { addTRES(&r.hours.hourTotals(start).Wanted, "cpu", cpus*seconds) })
	if j.Alloc == nil || j.State == job.Pending {
		return
	}
	held := HeldBy(j.Alloc)
	from, to = Runs(j, now)
	consumed := newEnergy(j, from, to)
	from, to = r.clip(from, to)
	r.hours.eachPeriod(Hour, from, to, func(start int64, seconds uint64) { addAll(&r.hours.hourTotals(start).Allocated, held, seconds) })
	first, last := r.clip(consumed.from, consumed.to)
	r.hours.eachPeriod(Hour, first, last, func(start int64, seconds uint64) {
		consumed.add(&r.hours.hourTotals(start).Allocated, max(start, first), seconds)
	})
	r.Count(j, now)
}

// AddJobTotals adds a job that has or had an allocation to Totals only, leaving the cluster totals
// unchanged.
func (r *Use) Count(j *job.Job, now int64) {
	started, end := Runs(j, now)
	consumed := newEnergy(j, started, end)
	sum := &Sum{}
	if from, to := r.clip(started, end); from < to {
		addAll(&sum.Held, HeldBy(j.Alloc), uint64(to-from))
		sum.countAttempt(started >= r.Begin)
	}
	if from, to := r.clip(consumed.from, consumed.to); from < to {
		consumed.add(&sum.Held, from, uint64(to-from))
	}
	if end := j.Times.End.Unix(); j.State.Ended() && end >= r.Begin && end < r.To {
		sum.Done = DoneOf(j)
	}
	if len(sum.Held) > 0 || sum.Done.Jobs > 0 {
		r.Of(KeyOf(j)).Add(sum)
	}
}

func (r *Use) clip(from, to int64) (int64, int64) { return max(from, r.Begin), min(to, r.To) }

// Resources returns the sorted names of the TRES that the cluster had or jobs held.
func (r *Use) Resources() []string {
	seen := map[string]bool{}
	for _, h := range r.hours.Hours {
		for _, l := range []accounting.Amounts{h.Reported, h.Allocated} {
			for _, a := range l {
				seen[a.Name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// Utilization returns the breakdown of a resource's capacity, computed hour by hour.
func (r *Use) Parts(resource string) Parts {
	var p Parts
	for _, h := range r.hours.Hours {
		p = p.Plus(h.PartsOf(resource))
	}
	return p
}

// Keys returns the keys of Totals in sorted order.
func (r *Use) Keys() []Key { return slices.SortedFunc(maps.Keys(r.Sums), Key.Compare) }
