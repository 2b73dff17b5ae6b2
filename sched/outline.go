package sched

import (
	"math"
	"math/bits"

	"muster/job"
)

// Reading thousands of lines is waiting for memory. An outline says in ten bytes of a node whether its line is worth
// reading for a job that needs so many cores or GPUs there, and from when on. Few are: gaps are short, and most nodes
// are busy for long.

const (
	// outlineLevels is how many amounts an outline tells apart: 1, 2, 3, 4, 6, 8, 12, and so on.
	outlineLevels = 14
	// lastMinute stands for itself and all later ones.
	lastMinute = math.MaxUint16
)

// outlook is when a node has some amount free, in minutes (see minuteOf). While it is reserved it has nothing.
type outlook struct {
	from    uint16 // for good
	gap     uint16 // the longest stretch before that
	gapFrom uint16 // when that begins
	earlier uint16 // the longest stretch before that one
	first   uint16 // when the first of all begins
}

// outline has the outlooks of one resource in one picture. They are worked out when they are asked for.
type outline struct {
	words []*[outlineLevels][64]outlook // by word of nodes
	known []uint64                      // nodes whose lines have not changed since
}

// outlines are those of one picture.
type outlines struct{ cores, gpus outline }

// begin readies them for a plan.
func (o *outlines) begin(nodes int) {
	for _, x := range [...]*outline{&o.cores, &o.gpus} {
		x.words, x.known = roomFor(x.words, wordsFor(nodes)), cleared(x.known, wordsFor(nodes))
	}
}

// changed notes that the line of a node is another.
func (o *outlines) changed(node int) {
	o.cores.known[node/64] &^= 1 << (node % 64)
	o.gpus.known[node/64] &^= 1 << (node % 64)
}

// changedBy does so for the nodes of a spot.
func (o *outlines) changedBy(s *spot) {
	for i := range s.placed {
		o.changed(s.placed[i].Candidate)
	}
}

// outlineLevel counts the levels that are not above an amount.
func outlineLevel(amount int64) int {
	if amount < 4 {
		return int(max(0, amount))
	}
	n := bits.Len64(uint64(amount))
	return min(outlineLevels, 2*n-2+int(amount>>(n-2)&1))
}

// minuteOf counts the full minutes of the clock from now up to a moment, and the next one if it lies between two.
func (f *finder) minuteOf(at job.Time) uint16 {
	if at <= f.now {
		return 0
	}
	return uint16(min((at-1)/60_000+1-f.now/60_000, lastMinute))
}

// outlinesNow are those of the picture that the search goes by.
func (f *finder) outlinesNow() *outlines {
	if f.careful() {
		return &f.keptOutlines
	}
	return &f.freeOutlines
}

// worthReading leaves of some nodes of a word those that may have the cores and GPUs of a trial free for a length of
// time that begins no later than some moment.
func (f *finder) worthReading(t *trial, word int, set uint64, latest, length job.Time) uint64 {
	if set == 0 {
		return 0
	}
	f.steps++
	o, from, long := f.outlinesNow(), f.minuteOf(latest), uint16(min(length/60_000, lastMinute))
	if t.min.gpus > 0 {
		f.drawOutline(&o.gpus, word, set, f.gpusIn)
		if set &= o.gpus.may(word, t.min.gpus, from, long); set == 0 {
			return 0
		}
	}
	f.drawOutline(&o.cores, word, set, coresIn)
	return set & o.cores.may(word, t.min.cores, from, long)
}

// may lists the nodes of a word that may have an amount for so many minutes, from some minute up to latest on.
func (o *outline) may(word int, amount int64, latest, length uint16) (set uint64) {
	by, long := int32(latest), int32(length)
	for _, x := range &o.words[word][outlineLevel(max(1, amount))-1] { // without a branch: none could be foreseen
		no := (by - int32(x.from)) & ((by - int32(x.first)) | (int32(x.earlier) - long)) & ((by - int32(x.gapFrom)) | (int32(x.gap) - long))
		set = set>>1 | uint64(^no)&(1<<63)
	}
	return set
}

// readFrom is the first full minute, or now, with which a node that is worth reading may have room for a trial.
func (f *finder) readFrom(t *trial, node int) job.Time {
	o, long := f.outlinesNow(), uint16(min(t.limit, lastMinute))
	minute := o.cores.soonest(node, t.min.cores, long)
	if t.min.gpus > 0 {
		minute = max(minute, o.gpus.soonest(node, t.min.gpus, long))
	}
	return max(f.now, (f.now/60_000+job.Time(minute))*60_000)
}

// soonest is the first minute from which on a node may have an amount for so many minutes.
func (o *outline) soonest(node int, amount int64, length uint16) uint16 {
	switch x := &o.words[node/64][outlineLevel(max(1, amount))-1][node%64]; {
	case x.earlier >= length:
		return x.first
	case x.gap >= length:
		return x.gapFrom
	default:
		return x.from
	}
}

// resource reads one amount of what a node has free in a segment of its line.
type resource func(node int, free []int64) int64

func coresIn(_ int, free []int64) int64 { return free[0] }

func (f *finder) gpusIn(node int, free []int64) (sum int64) {
	for _, k := range f.grid.own[node].gpus {
		sum += free[2+k]
	}
	return sum
}

// drawOutline works out the outlooks that are not known of some nodes of a word.
func (f *finder) drawOutline(o *outline, word int, set uint64, of resource) {
	unknown := set &^ o.known[word]
	if o.known[word] |= set; o.words[word] == nil {
		o.words[word] = new([outlineLevels][64]outlook)
	}
	var levels [outlineLevels]outlook
	for last, to := -1, o.words[word]; unknown != 0; {
		i := lowest(&unknown)
		if node := word*64 + i; last < 0 || !f.sharesLine(last, node) {
			levels, last = f.outlooksOf(node, of), node
		}
		for level := range levels {
			to[level][i] = levels[level]
		}
	}
}

// outlooksOf works out those of a node for each level.
func (f *finder) outlooksOf(node int, of resource) (levels [outlineLevels]outlook) {
	l, reserved, had := f.line(node), f.isReserved(node), 0
	for seg, at := 0, f.now; at != never; {
		has, minute, next := outlineLevel(of(node, l.free[seg*l.width:])), f.minuteOf(at), never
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
			x := &levels[had]
			if x.from = minute; x.gap == 0 {
				x.first = minute
			}
		}
		for ; had > has; had-- {
			if x := &levels[had-1]; minute-x.from > x.gap {
				x.earlier, x.gap, x.gapFrom = x.gap, minute-x.from, x.from
			}
		}
		if at = next; seg+1 < len(l.at) && l.at[seg+1] <= next {
			seg++
			at = l.at[seg]
		}
	}
	for ; had < outlineLevels; had++ {
		levels[had].from = lastMinute
	}
	return levels
}
