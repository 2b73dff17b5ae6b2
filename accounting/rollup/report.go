package rollup

import (
	"maps"
	"slices"

	"muster/accounting"
	"muster/job"
)

// Report is the usage in [From, To). Both bounds are hour boundaries in Unix seconds.
type Report struct {
	From, To int64
	Begin    int64 // start of the totals: From, or later if earlier usage was purged
	Totals   map[Key]*Totals
	Events   []accounting.Event // events that overlap the range, sorted by end time
	Outages  []accounting.Event // like Events, for the kinds that are outages
	Overlaps []accounting.Event // like Events, for the kind Overlap
	hours    *Batch
}

// NewReport returns an empty report for [from, to), widened to whole hours of the calendar.
func NewReport(c Calendar, from, to int64) *Report {
	from = c.Start(Hour, from)
	if start := c.Start(Hour, to); start < to {
		to = c.Next(Hour, start)
	}
	return &Report{From: from, To: to, Begin: from, Totals: map[Key]*Totals{}, hours: NewBatch(c)}
}

// WholeHours returns the bounds of the whole hours within [from, to). first >= last if there are
// none.
func (r *Report) WholeHours(from, to int64) (first, last int64) {
	c := r.hours.Calendar
	first = c.Start(Hour, from)
	if first < from {
		first = c.Next(Hour, first)
	}
	return first, c.Start(Hour, to)
}

// EachPeriod covers [Begin, To) with as few whole months, days and hours as possible, and calls f
// for each of them.
func (r *Report) EachPeriod(f func(g Grain, start int64) error) error {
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
func (r *Report) TotalsFor(k Key) *Totals {
	if r.Totals[k] == nil {
		r.Totals[k] = &Totals{}
	}
	return r.Totals[k]
}

// AddPeriod adds s, the totals of a period within the report that begins at start, to dst.
func (r *Report) AddPeriod(start int64, dst, s *Totals) {
	dst.Add(s)
	if start != r.Begin { // jobs already running were counted in an earlier period
		dst.AlreadyRunning -= s.AlreadyRunning
	}
}

// CloneEmpty returns an empty report for the same range.
func (r *Report) CloneEmpty() *Report {
	return &Report{From: r.From, To: r.To, Begin: r.Begin, Totals: map[Key]*Totals{}, hours: NewBatch(r.hours.Calendar)}
}

// AddHour adds the cluster totals of one hour within the report.
func (r *Report) AddHour(start int64, c *ClusterTotals) { r.hours.hourTotals(start).Add(c) }

// Add adds a record that is not in the rollups yet.
func (r *Report) Add(rec *accounting.Record) {
	if e := rec.Event; e != nil {
		if from, to := r.clip(e.From.Unix(), e.To.Unix()); from < to {
			r.hours.eachPeriod(Hour, from, to, func(start int64, seconds uint64) { r.hours.hourTotals(start).addEvent(e, seconds) })
		}
		r.ListEvent(e)
		return
	}
	if j := rec.JobForUsage(); j != nil {
		r.AddJob(j, j.Period(0))
		if j.Alloc != nil {
			r.AddGPUUsage(j, j.Period(0), j.Alloc.GPUUsage)
		}
	}
}

// ListEvent adds e to the list for its kind if it overlaps the range. It changes no totals.
func (r *Report) ListEvent(e *accounting.Event) {
	from, to := e.From.Unix(), e.To.Unix()
	switch {
	case e.Kind.IsOutage() && from < r.To && to >= r.From: // most elections take less than a second
		r.Outages = append(r.Outages, *e)
	case e.Kind.IsOutage(), e.Kind == accounting.GPUsSampled, max(from, r.From) >= min(to, r.To):
	case e.Kind == accounting.Overlap:
		r.Overlaps = append(r.Overlaps, *e)
	default:
		r.Events = append(r.Events, *e)
	}
}

// Live selects the parts of the present state that a Report includes. Each costs a pass over the jobs or the nodes.
type Live uint8

// The flags of a Live.
const (
	LiveJobs  Live = 1 << iota // those that have started
	LiveWaits                  // the pending jobs
	LiveNodes                  // and reservations

	AllLive = LiveJobs | LiveWaits | LiveNodes
)

// AddJob adds a period of a job, which need not have ended, without its use of GPUs.
func (r *Report) AddJob(j *job.Job, p *job.Period) {
	from, to, cpus := waitInterval(j, p)
	from, to = r.clip(from, to)
	r.hours.addWait(from, to, cpus)
	if j.Alloc == nil {
		return
	}
	held := NewHolding(p)
	consumed := newEnergy(p)
	from, to = p.Held()
	from, to = r.clip(from, to)
	r.hours.eachPeriod(Hour, from, to, func(start int64, seconds uint64) { held.Add(&r.hours.hourTotals(start).Allocated, start, seconds) })
	first, last := r.clip(consumed.from, consumed.to)
	r.hours.eachPeriod(Hour, first, last, func(start int64, seconds uint64) {
		consumed.add(&r.hours.hourTotals(start).Allocated, max(start, first), seconds)
	})
	r.AddJobTotals(j, p)
}

// AddJobTotals adds a job that has or had an allocation to Totals only, leaving the cluster totals
// unchanged.
func (r *Report) AddJobTotals(j *job.Job, p *job.Period) {
	started, end := p.Held()
	consumed := newEnergy(p)
	sum := &Totals{}
	if from, to := r.clip(started, end); from < to {
		NewHolding(p).Add(&sum.Allocated, from, uint64(to-from))
		sum.countAttempt(started >= r.Begin)
	}
	if from, to := r.clip(consumed.from, consumed.to); from < to {
		consumed.add(&sum.Allocated, from, uint64(to-from))
	}
	if p.End != 0 && end >= r.Begin && end < r.To {
		sum.Finished = statsFor(j, p)
	}
	if len(sum.Allocated) > 0 || sum.Finished != (JobStats{}) {
		r.TotalsFor(KeyFor(j, p)).Add(sum)
	}
}

// AddGPUUsage adds the part of a GPU summary, which may be nil, that falls in the range. Add does so for
// attempts that have released their nodes; the summaries of the others are not in their records yet.
func (r *Report) AddGPUUsage(j *job.Job, period *job.Period, usage *job.GPUUsage) {
	for _, p := range gpuPhases(j, period, usage) {
		if from, to := r.clip(p.from, p.to); from < to {
			r.TotalsFor(KeyFor(j, period)).GPUs.add(p.during(from, uint64(to-from)))
		}
	}
}

func (r *Report) clip(from, to int64) (int64, int64) { return max(from, r.Begin), min(to, r.To) }

// Resources returns the sorted names of the TRES that the cluster had or jobs held.
func (r *Report) Resources() []string {
	seen := map[string]bool{}
	for _, h := range r.hours.Hours {
		for _, name := range h.resources() {
			seen[name] = true
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// Utilization returns the breakdown of a resource's capacity, computed hour by hour.
func (r *Report) Utilization(resource string) Utilization {
	var p Utilization
	for _, h := range r.hours.Hours {
		p = p.Add(h.Utilization(resource))
	}
	return p
}

// Keys returns the keys of Totals in sorted order.
func (r *Report) Keys() []Key { return slices.SortedFunc(maps.Keys(r.Totals), Key.Compare) }
