package main

import (
	"cmp"
	"slices"

	"muster/sched/sim/measure"
	"muster/sched/sim/trace"
)

// Easy implements EASY backfilling on identical processors (Lifka, "The ANL/IBM SP scheduling
// system", JSSPP 1995). Jobs start in submission order. The first job that does not fit gets a
// reservation at its earliest estimated start, and later jobs may start first if they do not delay
// it. All events in the same second are processed before any job starts.
type Easy struct {
	Procs       int
	Clairvoyant bool // estimate with actual run times instead of limits
	// ShortestFirst considers backfill candidates in order of estimate (EASY-SJBF, Tsafrir et al.,
	// TPDS 2007).
	ShortestFirst bool
}

// easyRun is the state of one EASY simulation. Jobs are identified by their index in jobs.
type easyRun struct {
	*Easy
	jobs         []trace.Job
	out          []measure.Outcome
	free         int
	queue        []int32       // pending jobs in submission order
	byEstimate   []int32       // pending jobs, shortest estimate first
	ends         endHeap       // running jobs by actual end
	expectedEnds []expectedEnd // running jobs by estimated end
	blocked      bool          // the queue head does not fit; shadow and extra are valid
	shadow       int64         // reserved start time of the queue head
	extra        int           // processors left over at the shadow time
}

// expectedEnd is a running job and its estimated end time.
type expectedEnd struct {
	end   int64
	job   int32
	procs int32
}

// Run schedules jobs, which must be sorted by submit time and fit the machine.
func (e *Easy) Run(jobs []trace.Job) []measure.Outcome {
	r := &easyRun{Easy: e, jobs: jobs, out: make([]measure.Outcome, len(jobs)), free: e.Procs}
	next := 0
	for next < len(jobs) || len(r.ends) > 0 {
		now := r.nextTime(next)
		ended := r.finish(now)
		fresh := next
		for next < len(jobs) && jobs[next].Submit == now {
			r.enqueue(int32(next))
			next++
		}
		switch {
		case ended || !r.blocked:
			r.schedule(now)
		default: // the jobs already queued still do not fit
			r.backfillNew(now, fresh, next)
		}
	}
	return r.out
}

func (r *easyRun) nextTime(next int) int64 {
	switch {
	case next == len(r.jobs):
		return r.ends[0].end
	case len(r.ends) == 0:
		return r.jobs[next].Submit
	}
	return min(r.ends[0].end, r.jobs[next].Submit)
}

// finish removes the jobs that end at now, and reports whether there were any.
func (r *easyRun) finish(now int64) bool {
	ended := false
	for len(r.ends) > 0 && r.ends[0].end == now {
		j := r.ends.Pop().job
		r.free += r.jobs[j].Procs
		at := r.expectedIndex(r.estimatedEnd(j), j)
		r.expectedEnds = slices.Delete(r.expectedEnds, at, at+1)
		ended = true
	}
	return ended
}

func (r *easyRun) estimate(j int32) int64 {
	if r.Clairvoyant {
		return r.jobs[j].Run
	}
	return r.jobs[j].Estimate()
}

func (r *easyRun) estimatedEnd(j int32) int64 { return r.out[j].Start + r.estimate(j) }

// expectedIndex returns the position of a job in r.expectedEnds.
func (r *easyRun) expectedIndex(end int64, j int32) int {
	at, _ := slices.BinarySearchFunc(r.expectedEnds, expectedEnd{end: end, job: j}, func(a, b expectedEnd) int {
		return cmp.Or(cmp.Compare(a.end, b.end), cmp.Compare(a.job, b.job))
	})
	return at
}

func (r *easyRun) enqueue(j int32) {
	r.queue = append(r.queue, j)
	if r.ShortestFirst {
		r.byEstimate = slices.Insert(r.byEstimate, r.estimateIndex(j), j)
	}
}

func (r *easyRun) estimateIndex(j int32) int {
	at, _ := slices.BinarySearchFunc(r.byEstimate, j, func(a, b int32) int {
		return cmp.Or(cmp.Compare(r.estimate(a), r.estimate(b)), cmp.Compare(a, b))
	})
	return at
}

func (r *easyRun) start(j int32, now int64) {
	x := &r.jobs[j]
	r.out[j] = measure.Outcome{Submit: x.Submit, Start: now, End: now + x.Run, Procs: int64(x.Procs)}
	r.free -= x.Procs
	r.ends.Push(endEvent{now + x.Run, j, j})
	r.expectedEnds = slices.Insert(r.expectedEnds, r.expectedIndex(r.estimatedEnd(j), j), expectedEnd{r.estimatedEnd(j), j, int32(x.Procs)})
	if r.ShortestFirst {
		at := r.estimateIndex(j)
		r.byEstimate = slices.Delete(r.byEstimate, at, at+1)
	}
}

// schedule starts jobs from the head of the queue, then backfills.
func (r *easyRun) schedule(now int64) {
	started := 0
	for started < len(r.queue) && r.jobs[r.queue[started]].Procs <= r.free {
		r.start(r.queue[started], now)
		started++
	}
	r.queue = slices.Delete(r.queue, 0, started)
	r.blocked = len(r.queue) > 0
	if !r.blocked {
		return
	}
	r.reserve(r.queue[0])
	if r.free == 0 {
		return
	}
	list := r.queue[1:]
	if r.ShortestFirst {
		list = slices.Clone(r.byEstimate)
	}
	backfilled := 0
	for _, j := range list {
		if j != r.queue[0] && r.tryBackfill(j, now) {
			r.start(j, now)
			backfilled++
		}
	}
	if backfilled > 0 {
		r.queue = slices.DeleteFunc(r.queue, func(j int32) bool { return r.out[j].End > 0 })
	}
}

// reserve computes the shadow time and extra processors for job j from the running jobs'
// estimates.
func (r *easyRun) reserve(j int32) {
	free := r.free
	for i := 0; i < len(r.expectedEnds); i++ {
		free += int(r.expectedEnds[i].procs)
		if free < r.jobs[j].Procs || i+1 < len(r.expectedEnds) && r.expectedEnds[i+1].end == r.expectedEnds[i].end {
			continue
		}
		r.shadow = r.expectedEnds[i].end
		r.extra = free - r.jobs[j].Procs
		return
	}
}

// tryBackfill reports whether job j can start without delaying the queue head. If it needs extra
// processors, they are deducted.
func (r *easyRun) tryBackfill(j int32, now int64) bool {
	p := r.jobs[j].Procs
	switch {
	case p > r.free:
		return false
	case now+r.estimate(j) <= r.shadow:
		return true
	case p > r.extra:
		return false
	}
	r.extra -= p
	return true
}

// backfillNew considers only the newly submitted jobs in [from, to), since nothing has changed for
// the others.
func (r *easyRun) backfillNew(now int64, from, to int) {
	fresh := make([]int32, 0, 8)
	for j := from; j < to; j++ {
		fresh = append(fresh, int32(j))
	}
	if r.ShortestFirst {
		slices.SortStableFunc(fresh, func(a, b int32) int { return cmp.Compare(r.estimate(a), r.estimate(b)) })
	}
	backfilled := false
	for _, j := range fresh {
		if r.tryBackfill(j, now) {
			r.start(j, now)
			backfilled = true
		}
	}
	if backfilled {
		tail := r.queue[len(r.queue)-len(fresh):]
		kept := slices.DeleteFunc(tail, func(j int32) bool { return r.out[j].End > 0 })
		r.queue = r.queue[:len(r.queue)-len(fresh)+len(kept)]
	}
}
