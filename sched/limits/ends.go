package limits

import (
	"cmp"
	"iter"
	"slices"

	"muster/accounting"
	"muster/job"
)

// FarFuture is the assumed end time of jobs without a time limit. It is later than any real end.
const FarFuture = job.Time(1) << 50

// RunningFunc returns the running and suspended jobs. A Tracker calls it at most once.
type RunningFunc func() []JobGroup

// JobGroup is the running jobs of one subject in one partition.
type JobGroup struct {
	Example *job.Job                      // a representative job
	Ends    iter.Seq2[*job.Job, job.Time] // yields each job with its expected end
}

// jobEnd is the time at which a job stops counting against limits, FarFuture at the latest.
type jobEnd struct {
	Run
	At, began job.Time
	id        job.ID
	seq       int               // 1-based position among this cycle's starts; distinguishes array tasks
	buckets   []int             // buckets that the job is charged to
	use       *accounting.InUse // its usage; nil until computed
}

// compare orders jobs by end time. Jobs without a time limit are assumed to end in start order, so
// that a forecast never waits for one that started later.
func (e *jobEnd) compare(o *jobEnd) int {
	if e.At != o.At {
		return cmp.Compare(e.At, o.At)
	}
	return cmp.Or(cmp.Compare(e.began, o.began), cmp.Compare(e.id, o.id), cmp.Compare(e.seq, o.seq))
}

// usage returns the usage that the job is charged with.
func (e *jobEnd) usage(now job.Time) *accounting.InUse {
	use := accounting.AllocationInUse(e.Alloc)
	if e.Job.Flags&job.Resizing != 0 { // see job.Job.OnShares
		use.Jobs, use.Submitted = 0, 0
	}
	times := &e.Job.Times
	switch {
	case e.Job.State == job.Pending: // started by this cycle
		use = use.EndingAt(e.Limit.EndAfter(now))
	case e.Job.IsLimitPaused() && times.LimitEnd != 0:
		use = use.Suspended(uint64(max(0, (times.LimitEnd - times.Suspend).Unix())))
	default:
		use = use.EndingAt(times.LimitEnd)
	}
	return &use
}

// endIndex lists the job ends in each bucket, for the thousands of forecasts that a cycle may
// make. A bucket's jobs are read only when it is first queried.
type endIndex struct {
	byBucket []bucketEnds // by bucket; nil until first use
	runs     int          // how many of this cycle's starts are indexed
}

type bucketEnds struct {
	sorted   []*jobEnd
	unmerged []*endGroup // not yet merged into sorted
}

// endGroup is a JobGroup or a single start of this cycle.
type endGroup struct {
	ends    iter.Seq2[*job.Job, job.Time] // nil once list has been built from it
	buckets []int
	list    []*jobEnd
}

func (g *endGroup) all() []*jobEnd {
	if g.ends != nil {
		for j, end := range g.ends {
			g.list = append(g.list, &jobEnd{Run: Run{Job: j, Alloc: j.Alloc}, At: min(end, FarFuture), began: j.Times.Start, id: j.ID, buckets: g.buckets})
		}
		g.ends = nil
	}
	return g.list
}

// inOrder returns the bucket's jobs sorted by end time.
func (c *bucketEnds) inOrder() []*jobEnd {
	if c.sorted == nil {
		for _, g := range c.unmerged {
			c.sorted = append(c.sorted, g.all()...)
		}
		slices.SortFunc(c.sorted, (*jobEnd).compare)
		c.unmerged = nil
	}
	for ; len(c.unmerged) > 0; c.unmerged = c.unmerged[1:] { // jobs started since the last call
		at, _ := slices.BinarySearchFunc(c.sorted, c.unmerged[0].list[0], (*jobEnd).compare)
		c.sorted = slices.Insert(c.sorted, at, c.unmerged[0].list[0])
	}
	return c.sorted
}

// updateEndIndex builds the index if necessary and adds this cycle's latest starts.
func (l *Tracker) updateEndIndex(running RunningFunc) {
	if l.ends.byBucket == nil {
		l.ends.byBucket = make([]bucketEnds, len(l.cache.buckets))
		for _, g := range running() {
			l.newEndGroup(g.Example, g.Example.Alloc.Partition).ends = g.Ends
		}
	}
	for i := &l.ends.runs; *i < len(l.runs); *i++ {
		r := l.runs[*i]
		g := l.newEndGroup(r.Job, r.Alloc.Partition)
		g.list = []*jobEnd{{Run: r, At: cmp.Or(r.Limit.EndAfter(l.now), FarFuture), began: l.now, id: r.Job.ID, seq: *i + 1, buckets: g.buckets}}
	}
}

// newEndGroup adds an empty group to every bucket that a job is charged to in a partition.
func (l *Tracker) newEndGroup(j *job.Job, partition string) *endGroup {
	g := &endGroup{buckets: l.bucketsCharged(j, partition)}
	for _, bucketID := range g.buckets {
		c := slot(&l.ends.byBucket, bucketID)
		c.unmerged = append(c.unmerged, g)
	}
	return g
}

// endsIn yields the jobs charged to any of the buckets, in order of their end times.
func (l *Tracker) endsIn(bucketIDs []int, running RunningFunc) iter.Seq[*jobEnd] {
	l.updateEndIndex(running)
	lists := make([][]*jobEnd, len(bucketIDs))
	for i, bucketID := range bucketIDs {
		lists[i] = slot(&l.ends.byBucket, bucketID).inOrder()
	}
	return func(yield func(*jobEnd) bool) {
		for {
			var first *jobEnd
			for _, list := range lists {
				if len(list) > 0 && (first == nil || list[0].compare(first) < 0) {
					first = list[0]
				}
			}
			if first == nil || !yield(first) {
				return
			}
			for i, list := range lists {
				if len(list) > 0 && list[0] == first {
					lists[i] = list[1:]
				}
			}
		}
	}
}
