package sched

import (
	"math/bits"

	"muster/job"
)

// A job whose promised room was taken by one ahead of it may push back promises behind it, and each of those
// others in turn. So it takes from them as little as keeps its own promise.

// planDisplaced finds a start for such a job.
func (c *cycle) planDisplaced(w *waiter) (spot, bool) {
	t, promised := w.trial, &w.pin.kept[0]
	if s, ok := c.carefully(func() (spot, bool) { return c.notBefore(t, c.now, promised.start+1) }); ok {
		return s, true
	}
	if s, ok := c.patched(t, promised); ok {
		return s, true
	}
	return c.ifSteps(t)
}

// patched places a job at the start of a spot on the nodes that no promise needs then, and on just enough others: the
// next ones behind the first of the spot. Placed anew, a wide job that has lost one node would take from dozens.
func (f *finder) patched(t *trial, was *spot) (spot, bool) {
	if t.rows == nil || was.start <= f.now || t.shortest != 0 || f.spent() {
		return spot{}, false
	}
	from, to := was.start, endOf(was.start, t.limit)
	open, missing := f.openInKept(t, from, to), len(was.placed)
	for _, set := range open {
		missing -= bits.OnesCount64(set)
	}
	if missing == len(was.placed) {
		return spot{}, false // all would be taken from others, so it may as well start as soon as it can
	}
	words := t.high - t.low + 1
	for i := 0; i < words && missing > 0; i++ {
		word := t.low + (was.placed[0].Candidate/64-t.low+i)%words
		for set := f.openIn(t, word, from, to) &^ open[word]; set != 0 && missing > 0; missing-- {
			open[word] |= 1 << lowest(&set)
		}
	}
	if missing > 0 {
		return spot{}, false
	}
	f.open = open
	defer func() { f.open = nil }()
	return f.at(t, from, t.limit, false)
}

// openInKept lists by word the nodes that are open to a trial in the kept picture.
func (f *finder) openInKept(t *trial, from, to job.Time) []uint64 {
	open := make([]uint64, len(t.bits))
	f.kept.careful = true
	for word := t.low; word <= t.high; word++ {
		open[word] = f.openIn(t, word, from, to)
	}
	f.kept.careful = false
	return open
}
