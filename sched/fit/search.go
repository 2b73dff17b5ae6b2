package fit

import (
	"cmp"
	"sort"

	"muster/job"
	"muster/sched/profile"
	"muster/sched/view"
)

// At places a job at the given time, with its full time limit.
func (f *Finder) At(q *Query, start job.Time) (Slot, bool) {
	return f.at(q, start, q.Limit, nil)
}

// AtWithLimit is like At with another time limit.
func (f *Finder) AtWithLimit(q *Query, start job.Time, limit job.Minutes) (Slot, bool) {
	return f.at(q, start, limit, nil)
}

// at places a job at one time. open, if not nil, holds the only nodes that can have room.
func (f *Finder) at(q *Query, start job.Time, limit job.Minutes, open profile.Mask) (Slot, bool) {
	s, ok := f.atReady(q, start, start, limit, open)
	if ok && countIn(s.Nodes, &f.power.off) > 0 {
		return f.avoidBoots(q, &s, open)
	}
	return s, ok
}

// atReady is like at for a job whose time limit counts from ready.
func (f *Finder) atReady(q *Query, start, ready job.Time, limit job.Minutes, open profile.Mask) (Slot, bool) {
	if q.LacksRequiredNodes() || q.until != 0 && start >= q.until {
		return Slot{}, false
	}
	r := q.Target.Reservation
	if r.ConfinesJobs() && r.End != 0 && (start < r.Start || start >= r.End) {
		return Slot{}, false
	}
	s := Slot{Start: start, Ready: ready, End: q.EndOf(ready, limit), Limit: limit}
	var ok bool
	s.Licenses, ok = f.chooseLicenses(q, s.Start, s.End)
	if !ok {
		return Slot{}, false
	}
	s.Nodes, ok = f.place(q, s.Start, s.End, open)
	if !ok {
		return Slot{}, false
	}

	q.fence(f.view, &s)
	if start > f.now {
		f.padForSockets(q, &s)
	} else {
		s.pool = f.poolOf(q)
		f.offerShards(q, &s)
	}
	return s, true
}

func (f *Finder) chooseLicenses(q *Query, from, to job.Time) ([]job.License, bool) {
	want := &q.Target.Class.Licenses
	var reserved []job.License
	if p := f.poolOf(q); p != nil && from <= f.now {
		reserved = p.licenses
	}
	return f.profile.ChooseLicenses(want.List, want.Any, reserved, from, to)
}

// Now finds the best placement for a job that starts now. It falls back to a shorter time limit if
// the job has --time-min, and to cores shared with other jobs if the partition allows that.
func (f *Finder) Now(q *Query) (Slot, bool) {
	if q.memo.failedNow || f.earliestAllowed(q) > f.now {
		return Slot{}, false
	}
	s, ok := f.nowWithFullLimit(q)
	if !ok {
		s, ok = f.nowWithShorterLimit(q)
	}
	if ok {
		f.improve(q, &s)
		return s, true
	}
	if q.Need.MaxCoreSharers > 0 && !q.Need.EnforceBinding {
		s, ok = f.nowOnSharedCores(q)
	}
	q.memo.failedNow = !ok
	return s, ok
}

func (f *Finder) nowWithFullLimit(q *Query) (Slot, bool) {
	if q.filter != nil && !f.profile.AnyFreeNow(q.Nodes, q.filter, view.EndOf(f.now, q.Limit)) {
		return Slot{}, false
	}
	var s Slot
	ok := q.set.memo.now.run(q, func() (ok bool) {
		s, ok = f.At(q, f.now)
		return ok
	})
	return s, ok
}

// nowWithShorterLimit finds the longest time limit, down to --time-min, with which a job fits now.
func (f *Finder) nowWithShorterLimit(q *Query) (Slot, bool) {
	if !q.canShorten() {
		return Slot{}, false
	}
	low := q.MinLimit
	best, ok := f.AtWithLimit(q, f.now, low)
	if !ok {
		return Slot{}, false
	}
	high := min(q.Limit, low+1<<20)
	for high-low > 1 {
		mid := low + (high-low)/2
		if s, ok := f.AtWithLimit(q, f.now, mid); ok {
			best = s
			low = mid
		} else {
			high = mid
		}
	}
	return best, true
}

func (q *Query) canShorten() bool { return q.MinLimit != 0 && q.MinLimit < q.Limit }

// Earliest finds the earliest placement in a window. A job with --time-min gets the first gap that
// is long enough, and as much of its time limit as is free there (sbatch(1)).
func (f *Finder) Earliest(q *Query, w profile.Window) (Slot, bool) {
	s, ok := f.earliestWithFullLimit(q, w)
	if !q.canShorten() || q.exclusiveTopo() {
		return s, ok
	}
	short := q.clone()
	short.Limit = q.MinLimit
	short.memo.notBefore = f.earliestAllowed(q)
	if ok {
		w.Before = s.Start
	}
	if sooner, found := f.earliestWithFullLimit(short, w); found {
		return f.Lengthen(q, sooner), true
	}
	return s, ok
}

func (f *Finder) earliestWithFullLimit(q *Query, w profile.Window) (Slot, bool) {
	// No other job can take the cores of a reservation's pool, so its jobs need no planned start.
	inPool := f.poolOf(q).hasCores() && q.Target.Reservation.ConfinesJobs()
	if inPool || len(q.Nodes.List) < q.MinNodes || f.Infeasible(q) != nil {
		return Slot{}, false
	}
	size, comparable := q.size()
	comparable = comparable && q.filter != nil
	f.lowerBounds(q)
	known := q.memo.notBefore
	if comparable {
		known = max(known, q.set.memo.later.notBefore(&size))
	}
	skipsTime := w.From > known
	w.From = max(w.From, known)
	before := cmp.Or(w.Before, view.Never)
	if w.From >= before {
		return Slot{}, false
	}

	var found Slot
	start := f.profile.EarliestFit(q.demand(), w, func(start job.Time, open profile.Mask) bool {
		s, ok := f.at(q, start, q.Limit, open)
		if ok {
			found = s
		}
		return ok
	})
	if !skipsTime && !f.profile.Exhausted(w) {
		q.memo.notBefore = min(start, before)
		if comparable {
			q.set.memo.later.add(bound{size: size, notBefore: q.memo.notBefore})
		}
	}
	return found, start != view.Never
}

// Lengthen extends a shortened slot toward the job's full time limit, as far as its resources
// stay free.
func (f *Finder) Lengthen(q *Query, s Slot) Slot {
	withLimit := func(limit job.Minutes) *Slot {
		longer := s
		longer.Limit = limit
		longer.End = q.EndOf(s.Ready, limit)
		return &longer
	}
	if f.IsFree(q, withLimit(q.Limit)) {
		return *withLimit(q.Limit)
	}
	more := sort.Search(int(q.Limit-s.Limit), func(more int) bool {
		return !f.IsFree(q, withLimit(s.Limit+job.Minutes(more)+1))
	})
	return *withLimit(s.Limit + job.Minutes(more))
}
