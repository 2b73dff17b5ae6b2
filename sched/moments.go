package sched

import (
	"muster/job"
)

// A job that fits at some time also fits later, until its end runs into something that is planned or
// reserved: before that room only grows. So the earliest start is found by trying the last moment of each
// such stretch, and halving the first stretch in which that fits. A job behind thousands of running ones takes
// some twenty tries.

// exactStretches is how many stretches are tried one by one. From then on ever more time is left out
// between two, so that the search comes to the end of all lines; it may miss a gap then.
const exactStretches = 64

// mostStretches ends a search among reservations that recur for ever.
const mostStretches = exactStretches + 24

// moments is a search for the earliest time at which some trials fit together.
type moments struct {
	*finder
	trials []*trial
	before job.Time // starts from here on are of no use
}

// earliest is the first start, not before a time; never if there is none, or no steps are left. The last
// call of fits that was true was for it. skip is the first time, not before a given one, that is worth a try.
func (m *moments) earliest(from job.Time, skip func(job.Time) job.Time, fits func(job.Time) bool) job.Time {
	for n := range mostStretches {
		if from = skip(from); from >= m.before || m.spent() {
			return never
		}
		if fits(from) {
			return from
		}
		next := m.changeAfter(from)
		if next >= m.before {
			return never
		}
		last := m.lastChange()
		if end := min(m.growsUntil(from), last) / 1000 * 1000; end > next {
			if fits(end) {
				return m.halve(next, end, fits)
			}
			next = m.changeAfter(end)
		}
		if n >= exactStretches {
			next = max(next, min(last, m.changeAfter(from+60_000<<(n-exactStretches))))
		}
		from = next
	}
	return never
}

// halve finds the first start from one time, at which something changes, up to another that fits.
func (m *moments) halve(low, high job.Time, fits func(job.Time) bool) job.Time {
	for low < high && !m.spent() {
		mid := low
		if m.changeAfter(low) <= high {
			mid += (high - low) / 2000 * 1000
		}
		if fits(mid) {
			high = mid
		} else {
			low = m.changeAfter(mid)
		}
	}
	return high
}

// lines yields what is free of each node of a trial, once for neighbours that share their line, and of the licences if it needs some.
func (m *moments) lines(t *trial, yield func(*line)) {
	var last *segments
	for _, i := range t.nodes {
		if l := m.line(i); l.segments != last {
			last = l.segments
			yield(l)
		}
	}
	if len(t.class.Licenses.List) > 0 {
		yield(m.licensesLine())
	}
}

// reservedAfter yields, of each reservation that keeps a trial off a node, the first occurrence that is not
// over at a time.
func (m *moments) reservedAfter(t *trial, at job.Time, yield func(start, end job.Time)) {
	if m.reserved == nil {
		return
	}
	for _, i := range t.nodes {
		for _, r := range m.reserved[i] {
			if start, end, ok := r.Occurrence(at, never); ok && r.Excludes(t.resv) {
				yield(start, endless(end))
			}
		}
	}
}

// changeAfter is the first time past another at which there may be more room.
func (m *moments) changeAfter(at job.Time) job.Time {
	next := never
	for _, t := range m.trials {
		m.lines(t, func(l *line) { next = min(next, l.after(at)) })
		m.reservedAfter(t, at, func(_, end job.Time) { next = min(next, end) })
	}
	return next
}

// lastChange is the last time of use at which a line changes.
func (m *moments) lastChange() job.Time {
	last := m.now
	for _, t := range m.trials {
		m.lines(t, func(l *line) { last = max(last, l.at[l.segment(m.before-1)]) })
	}
	return last
}

// growsUntil is the latest start that runs into nothing which a start at a time does not.
func (m *moments) growsUntil(start job.Time) job.Time {
	until := never
	for _, t := range m.trials {
		if t.resv.ConfinesJobs() && t.resv.End != 0 {
			until = min(until, t.resv.End-1000) // its last second
		}
		end, fall := endOf(start, t.limit), never
		if end == never {
			continue
		}
		m.lines(t, func(l *line) { fall = l.falls(end, fall) })
		m.reservedAfter(t, end, func(begin, _ job.Time) { fall = min(fall, max(begin, end)) })
		until = min(until, fall-t.length())
	}
	return until
}
