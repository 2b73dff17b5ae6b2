package sched

import (
	"math"
	"math/bits"

	"muster/job"
)

// Reading thousands of lines is waiting for memory. An outline says in four bytes of a node whether its line is worth
// reading for a job that needs so many cores there: few are, since gaps are short and most nodes are busy for long.

// outlineLevels is how many numbers of cores an outline tells apart: 1, 2, 3, 4, 6, 8, 12, and so on.
const outlineLevels = 14

// outlook is when a node has some number of cores free, in minutes (see minuteOf).
type outlook struct {
	from uint16 // for good
	gap  uint16 // the longest stretch before that
}

// outline has the outlooks of the nodes in one picture. They are worked out when they are asked for.
type outline struct {
	words [][outlineLevels][64]outlook
	known []uint64 // nodes whose lines have not changed since
}

// begin readies an outline for a plan.
func (o *outline) begin(nodes int) { o.known = cleared(o.known, wordsFor(nodes)) }

// changed notes that the line of a node is another.
func (o *outline) changed(node int) {
	if len(o.known) > 0 {
		o.known[node/64] &^= 1 << (node % 64)
	}
}

// outlineLevel counts the levels that are not above a number of cores.
func outlineLevel(cores int64) int {
	if cores < 4 {
		return int(max(0, cores))
	}
	n := bits.Len64(uint64(cores))
	return min(outlineLevels, 2*n-2+int(cores>>(n-2)&1))
}

// lastMinute stands for itself and all later ones.
const lastMinute = math.MaxUint16

// minuteOf counts the full minutes of the clock from now up to a moment, and the next one if it lies between two.
func (f *finder) minuteOf(at job.Time) uint16 {
	if at <= f.now {
		return 0
	}
	return uint16(min((at-1)/60_000+1-f.now/60_000, lastMinute))
}

// worthReading leaves of some nodes of a word those that may have the cores for a job of a trial, from now or some full
// minute up to latest on, in the picture that the search goes by.
func (f *finder) worthReading(t *trial, word int, set uint64, latest job.Time) uint64 {
	if set == 0 {
		return 0
	}
	f.steps++
	o := &f.freeOutline
	if f.careful() {
		o = &f.keptOutline
	}
	o.words = roomFor(o.words, len(o.known))
	for unknown := set &^ o.known[word]; unknown != 0; {
		f.drawOutlooks(o, word*64+lowest(&unknown))
	}
	o.known[word] |= set
	from, gap, worth := int32(f.minuteOf(latest)), int32(min(t.limit, lastMinute)), uint64(0)
	for _, x := range &o.words[word][outlineLevel(max(1, t.min.cores))-1] { // without a branch: none could be foreseen
		worth = worth>>1 | uint64(^((from-int32(x.from))&(int32(x.gap)-gap)))&(1<<63)
	}
	return set & worth
}

// drawOutlooks works out those of one node. While it is reserved it has nothing free.
func (f *finder) drawOutlooks(o *outline, node int) {
	var since, gap [outlineLevels]uint16
	l, reserved, had := f.line(node), f.isReserved(node), 0
	for seg, at := 0, f.now; at != never; {
		has, minute, next := outlineLevel(l.free[seg*l.width]), f.minuteOf(at), never
		if minute == lastMinute {
			break // what is free by then counts as free for good
		}
		if reserved {
			var blocked bool
			if next, blocked = f.heldFor(node, at); blocked {
				has = 0
			}
		}
		for ; had < has; had++ {
			since[had] = minute
		}
		for ; had > has; had-- {
			gap[had-1] = max(gap[had-1], minute-since[had-1])
		}
		if at = next; seg+1 < len(l.at) && l.at[seg+1] <= next {
			seg++
			at = l.at[seg]
		}
	}
	word := &o.words[node/64]
	for level := range outlineLevels {
		if level >= had {
			since[level] = lastMinute
		}
		word[level][node%64] = outlook{since[level], gap[level]}
	}
}
