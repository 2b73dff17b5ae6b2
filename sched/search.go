package sched

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/partition"
)

// maxTries bounds the rounds of skipping times at which single nodes have no room.
const maxTries = 64

// spot is a placement in time.
type spot struct {
	start, end job.Time
	limit      job.Minutes
	placed     []partition.Placed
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
	if t.resv.Binds() && t.resv.End != 0 && (start < t.resv.Start || t.resv.End <= start) {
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
	if t.resv.Binds() {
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
	least := t.least
	if len(t.nodes) < least || len(t.absent) > 0 || f.poolOf(t).hasParts() && t.resv.Binds() || f.never(t) != nil {
		return spot{}, false
	}
	if t.rows != nil {
		return f.scan(t)
	}
	f.earliest = f.earliest[:0]
	for range t.nodes {
		f.earliest = append(f.earliest, 0)
	}
	var found spot
	search := moments{finder: f, trials: []*trial{t}, before: cmp.Or(t.before, someday)}
	skip := func(from job.Time) job.Time { return f.ready(t, from, least) }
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

// ready is the first time, not before from, at which enough nodes could each take
// some part of the job.
func (f *finder) ready(t *trial, from job.Time, least int) job.Time {
	for range maxTries {
		if from = f.mustsReady(t, from); from == never {
			return never
		}
		next := f.enoughReady(t, from, least)
		if next == from || next == never {
			return next
		}
		from = next
	}
	return from
}

// enoughReady is by when so many nodes have had room for some part of a job, from a time on.
func (f *finder) enoughReady(t *trial, from job.Time, least int) job.Time {
	length, now, first := t.length(), 0, never
	asked, looks := -1, 0 // the last node that was asked, by its place in t.nodes
	for k, i := range t.nodes {
		switch {
		case f.earliest[k] >= from:
		case asked >= 0 && f.sharesLine(t.nodes[asked], i):
			f.earliest[k] = f.earliest[asked]
			f.steps += looks
		default:
			before := f.steps
			f.earliest[k] = f.nodeReady(t, i, from, length)
			asked, looks = k, f.steps-before
		}
		if first = min(first, f.earliest[k]); f.earliest[k] == from {
			if now++; now == least {
				return from
			}
		}
	}
	if least == 1 {
		return first
	}
	f.sorted = append(f.sorted[:0], f.earliest...)
	return nthEarliest(f.sorted, least)
}

// nthEarliest is the time that would come n-th, from 1 on, if a list were sorted. It overwrites the list. Many
// of the times are equal, so that few rounds are needed.
func nthEarliest(list []job.Time, n int) job.Time {
	for {
		pivot, before, equal := list[len(list)/2], 0, 0
		for _, t := range list {
			if t < pivot {
				before++
			} else if t == pivot {
				equal++
			}
		}
		switch {
		case n <= before:
			list = slices.DeleteFunc(list, func(t job.Time) bool { return t >= pivot })
		case n <= before+equal:
			return pivot
		default:
			list, n = slices.DeleteFunc(list, func(t job.Time) bool { return t <= pivot }), n-before-equal
		}
	}
}

// mustsReady is the first time, not before from, at which each node that the job must have
// could take some part of it.
func (f *finder) mustsReady(t *trial, from job.Time) job.Time {
	if len(t.musts) == 0 {
		return from
	}
	for range maxTries {
		latest := from
		for k, i := range t.nodes {
			if !t.required[k] {
				continue
			}
			if f.earliest[k] < from {
				f.earliest[k] = f.nodeReady(t, i, from, t.length())
			}
			latest = max(latest, f.earliest[k])
		}
		if latest == from || latest == never {
			return latest
		}
		from = latest
	}
	return from
}

// nodeReady is when a node first has room for some part of a job.
func (f *finder) nodeReady(t *trial, node int, from, length job.Time) job.Time {
	for range maxTries {
		start, looks := f.firstRoom(t, node, from, length, never)
		f.steps += looks
		if start == never {
			return never
		}
		r := f.blocked(node, start, plus(start, length), t)
		if r == nil || t.resv != nil {
			return start
		}
		_, end, _ := r.Occurrence(start, plus(start, length))
		if end == 0 {
			return never
		}
		from = end
	}
	return never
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
