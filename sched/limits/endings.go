package limits

import (
	"cmp"
	"iter"
	"slices"

	"muster/accounting"
	"muster/job"
)

// Someday is when jobs without a time limit are taken to end: after all that have one.
const Someday = job.Time(1) << 50

// Running lists the running and suspended jobs. A ledger asks once at most.
type Running func() []Group

// Group are jobs of one payer in one partition.
type Group struct {
	Like *job.Job                      // one that has the payer and the partition
	Ends iter.Seq2[*job.Job, job.Time] // each with its expected end
}

// ending is a job that counts against limits until some time, Someday at the latest.
type ending struct {
	Run
	At, began job.Time
	id        job.ID
	place     int               // among the starts of the plan, from 1 on: tasks of an array have one id there
	counts    []int             // that it adds to
	use       *accounting.InUse // what it adds; nil: not worked out
}

// compare is the order of ends. Jobs without a time limit are taken to end in the order of their starts, so that one
// which starts later is never waited for.
func (e *ending) compare(o *ending) int {
	if e.At != o.At {
		return cmp.Compare(e.At, o.At)
	}
	return cmp.Or(cmp.Compare(e.began, o.began), cmp.Compare(e.id, o.id), cmp.Compare(e.place, o.place))
}

// counted is what the job was counted for.
func (e *ending) counted(now job.Time) *accounting.InUse {
	use := accounting.UseOf(e.Alloc)
	times := &e.Job.Times
	switch {
	case e.Job.State == job.Pending: // this plan starts it
		use = use.EndingAt(limitEnd(now, e.Limit))
	case e.Job.State == job.Suspended && times.LimitEnd != 0:
		use = use.Stopped(uint64(max(0, (times.LimitEnd - times.Suspend).Unix())))
	default:
		use = use.EndingAt(times.LimitEnd)
	}
	return &use
}

// endings are the jobs under each count, for the thousands of forecasts that a plan may make. Records are looked at
// only of the counts that are asked for.
type endings struct {
	under []countEndings // by count; nil: not gathered yet
	runs  int            // how many of the plan's starts are in
}

type countEndings struct {
	sorted []*ending
	more   []*endingGroup // that are not among them yet
}

// endingGroup is a Group, or one start of the plan.
type endingGroup struct {
	ends   iter.Seq2[*job.Job, job.Time] // nil once list is made of it
	counts []int
	list   []*ending
}

func (g *endingGroup) all() []*ending {
	if g.ends != nil {
		for j, end := range g.ends {
			g.list = append(g.list, &ending{Run: Run{Job: j, Alloc: j.Alloc}, At: min(end, Someday), began: j.Times.Start, id: j.ID, counts: g.counts})
		}
		g.ends = nil
	}
	return g.list
}

// inOrder lists the jobs in the order of their ends.
func (c *countEndings) inOrder() []*ending {
	if c.sorted == nil {
		for _, g := range c.more {
			c.sorted = append(c.sorted, g.all()...)
		}
		slices.SortFunc(c.sorted, (*ending).compare)
		c.more = nil
	}
	for ; len(c.more) > 0; c.more = c.more[1:] { // starts since
		at, _ := slices.BinarySearchFunc(c.sorted, c.more[0].list[0], (*ending).compare)
		c.sorted = slices.Insert(c.sorted, at, c.more[0].list[0])
	}
	return c.sorted
}

// gather brings the endings up to the starts so far.
func (l *Tracker) gather(running Running) {
	if l.endings.under == nil {
		l.endings.under = make([]countEndings, len(l.compiled.holders))
		for _, g := range running() {
			l.newGroup(g.Like, g.Like.Alloc.Partition).ends = g.Ends
		}
	}
	for i := &l.endings.runs; *i < len(l.runs); *i++ {
		r := l.runs[*i]
		g := l.newGroup(r.Job, r.Alloc.Partition)
		g.list = []*ending{{Run: r, At: cmp.Or(limitEnd(l.now, r.Limit), Someday), began: l.now, id: r.Job.ID, place: *i + 1, counts: g.counts}}
	}
}

// newGroup is an empty group under all counts that a job adds to in a partition.
func (l *Tracker) newGroup(j *job.Job, partition string) *endingGroup {
	g := &endingGroup{counts: l.countsOf(j, partition)}
	for _, count := range g.counts {
		c := at(&l.endings.under, count)
		c.more = append(c.more, g)
	}
	return g
}

// endingsUnder goes through the jobs that add to any of some counts, in the order of their ends.
func (l *Tracker) endingsUnder(counts []int, running Running) iter.Seq[*ending] {
	l.gather(running)
	lists := make([][]*ending, len(counts))
	for i, count := range counts {
		lists[i] = at(&l.endings.under, count).inOrder()
	}
	return func(yield func(*ending) bool) {
		for {
			var first *ending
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
