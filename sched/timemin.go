package sched

import (
	"sort"

	"muster/job"
)

// A job with --time-min starts as soon as there is room for that long, with as much of its time limit as
// is free then (sbatch(1)). It is planned the same way.

// shorter tries a job with --time-min at lower limits: the longest that fits.
func (f *finder) shorter(t *trial) (spot, bool) {
	low := t.shortest
	if low == 0 || low >= t.limit {
		return spot{}, false
	}
	best, ok := f.at(t, f.now, low, false)
	if !ok {
		return spot{}, false
	}
	high := min(t.limit, low+1<<20)
	for high-low > 1 {
		mid := low + (high-low)/2
		if s, fits := f.at(t, f.now, mid, false); fits {
			best, low = s, mid
		} else {
			high = mid
		}
	}
	return best, true
}

// orShortened returns the spot that was found for a job, if any was, or an earlier one at a lower limit.
func (f *finder) orShortened(t *trial, found spot, ok bool) (spot, bool) {
	if t.shortest >= t.limit || t.apart() {
		return found, ok
	}
	brief := *t // what the class has found out holds for its full limit only
	brief.limit, brief.after, brief.none = t.shortest, f.soonestIn(t.resv), false
	if ok {
		brief.before = found.start
	}
	s, fits := f.soonest(&brief)
	if !fits || ok && s.start >= found.start {
		return found, ok
	}
	return f.lengthened(t, s), true
}

// lengthened is a spot with as much of its job's time limit as its room stays free for.
func (f *finder) lengthened(t *trial, s spot) spot {
	fits := func(limit job.Minutes) bool {
		try := s
		try.end = endOf(s.start, limit)
		return (!t.resv.Binds() || try.end <= endless(t.resv.End)) && f.free(t, &try)
	}
	if fits(t.limit) {
		s.limit = t.limit
	} else {
		s.limit += job.Minutes(sort.Search(int(t.limit-s.limit), func(more int) bool { return !fits(s.limit + job.Minutes(more) + 1) }))
	}
	s.end = endOf(s.start, s.limit)
	return s
}

// limitFrom is the time limit of a promise for a job that asks for full minutes, and for least at least. A
// shortened one that starts late keeps its end if it can: there something else begins.
func (p *Promise) limitFrom(start job.Time, least, full job.Minutes) job.Minutes {
	if p.Limit == 0 {
		return full
	}
	late := job.Minutes((start - p.Start + 59_999) / 60_000)
	return max(min(least, p.Limit), p.Limit-min(late, p.Limit))
}

// shortenedTo is Promise.Limit for a spot.
func (t *trial) shortenedTo(s *spot) job.Minutes {
	if t.shortest != 0 && s.limit < t.limit {
		return s.limit
	}
	return 0
}
