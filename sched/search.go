package sched

import (
	"cmp"

	"muster/job"
	"muster/partition/placement"
)

// spot is a placement in time.
type spot struct {
	start, end job.Time
	limit      job.Minutes
	placed     []placement.Assignment
	licenses   []job.License
	later      []spot  // what it takes besides, once others are gone
	pool       *pool   // what its reservation keeps for it; nil: nothing
	pooled     *pooled // what it has taken from there
}

// at tries to place a job of the trial at one moment.
func (f *finder) at(t *trial, start job.Time, limit job.Minutes, ignoreResv bool) (spot, bool) {
	s := spot{start: start, limit: limit}
	if start <= f.now {
		s.pool = f.poolOf(t)
	}
	s.end = t.endOf(start, limit)
	if t.resv.ConfinesJobs() && t.resv.End != 0 && (start < t.resv.Start || t.resv.End <= start) {
		return s, false
	}
	var ok bool
	if s.licenses, ok = f.licensesAt(t, start, s.end); !ok {
		return s, false
	}
	if s.placed, ok = f.place(t, start, s.end, ignoreResv); ok && t.apart() && t.network != nil {
		f.fence(t.network, &s)
	}
	if ok && start > f.now && t.need.SocketBound() {
		f.guardSockets(t, &s)
	}
	if ok && start <= f.now && f.sharded {
		f.offerShards(t, &s)
	}
	return s, ok
}

// endOf is when a job of the trial ends at the latest: by its limit, or with its reservation.
func (t *trial) endOf(start job.Time, limit job.Minutes) job.Time {
	if t.resv.ConfinesJobs() {
		return min(endOf(start, limit), endless(t.resv.End))
	}
	return endOf(start, limit)
}

func endOf(start job.Time, limit job.Minutes) job.Time {
	if limit == job.Unlimited {
		return never
	}
	return second(plus(start, job.Time(limit)*60000))
}

// licensesAt chooses the licences of a job that are free over a stretch of time.
func (f *finder) licensesAt(t *trial, from, to job.Time) ([]job.License, bool) {
	want := &t.class.Licenses
	if len(want.List) == 0 {
		return nil, true
	}
	var reserved *pool
	if from <= f.now {
		reserved = f.poolOf(t)
	}
	f.licensesLine().least(from, to, &t.room)
	free := func(x job.License) bool {
		for i := range f.view.Licenses {
			if f.view.Licenses[i].Name == x.Name {
				return max(0, t.room.Devices[i])+reserved.licensesOf(x.Name) >= int64(x.Count)
			}
		}
		return false
	}
	if want.Any {
		for _, x := range want.List {
			if free(x) {
				return []job.License{x}, true
			}
		}
		return nil, false
	}
	for _, x := range want.List {
		if !free(x) {
			return nil, false
		}
	}
	return want.List, true
}

// soonest finds the earliest placement of a job of the trial, not before t.after.
// It is false when there is none within the steps allowed.
func (f *finder) soonest(t *trial) (spot, bool) {
	if len(t.nodes) < t.least || len(t.absent) > 0 || f.poolOf(t).hasParts() && t.resv.ConfinesJobs() || f.never(t) != nil {
		return spot{}, false
	}
	if t.rows != nil {
		return f.scan(t)
	}
	f.gatherTwins(t)
	var found spot
	search := moments{finder: f, trials: []*trial{t}, before: cmp.Or(t.before, someday)}
	skip := func(from job.Time) job.Time { return f.ready(t, from) }
	fits := func(start job.Time) bool {
		s, ok := f.at(t, start, t.limit, false)
		if ok {
			found = s
		}
		return ok
	}
	if search.earliest(t.after, skip, fits) == never {
		return spot{}, false
	}
	t.after = found.start
	return found, true
}

// takeFree changes the free picture alone.
func (f *finder) takeFree(s *spot, sign int) {
	f.taken++
	if f.sharded {
		if sign < 0 && s.start > f.now {
			f.nameGPUs(s)
		}
		f.holdings.book(s, sign, false)
	}
	changeAll(f.lines, s, sign)
	if f.grid != nil {
		if f.freeOutlines.changedBy(s); sign < 0 {
			f.grid.lowerNow(f, s)
		} else {
			f.grid.raiseNow(f, s)
		}
	}
	if len(s.licenses) > 0 {
		r := f.view.licenseRoom(s.licenses)
		f.licenses.change(s.start, s.end, &r, sign)
	}
}

// spent tells whether the steps of the cycle are used up.
func (f *finder) spent() bool {
	return f.budget.Steps > 0 && f.steps >= max(f.budget.Steps, f.overdraft.until)
}

// take gives a spot's resources away, or with sign 1 gives them back.
func (f *finder) take(s *spot, sign int) {
	s = s.pool.take(s, sign)
	f.takeFree(s, sign)
	if f.kept != nil {
		f.kept.follow(f, s, sign)
	}
	for i := range s.later {
		f.take(&s.later[i], sign)
	}
}
