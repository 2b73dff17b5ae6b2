package profile

import (
	"math"
	"math/bits"

	"muster/job"
	"muster/sched/view"
)

const (
	// gapLevels is the number of amounts that a gapIndex tells apart: 1, 2, 3, 4, 6, 8, 12 and so on.
	gapLevels = 14
	// lastMinute stands for itself and all later minutes.
	lastMinute = math.MaxUint16
)

// gapSummary describes in ten bytes when a node has some amount of a resource free. Times are
// minutes from now. A node has nothing free during an advance reservation.
type gapSummary struct {
	freeFrom     uint16 // from here on, the amount stays free
	longest      uint16 // length of the longest gap before that
	longestStart uint16
	earlier      uint16 // length of the longest gap before the longest
	firstStart   uint16 // start of the first gap
}

// gapIndex summarizes one resource of all timelines. Reading thousands of timelines is bound by
// memory latency, and few are worth it: gaps are short, and most nodes are busy for long. A scan
// skips the nodes whose summaries rule the job out. Summaries are computed on demand.
type gapIndex struct {
	amount func(node int, free vector) int64
	words  []*[gapLevels][64]gapSummary
	valid  Mask
}

func newGapIndex(nodes int, amount func(node int, free vector) int64) gapIndex {
	return gapIndex{amount: amount, words: make([]*[gapLevels][64]gapSummary, wordsFor(nodes)), valid: NewMask(nodes)}
}

// gapLevel counts the levels that do not exceed an amount.
func gapLevel(amount int64) int {
	if amount < 4 {
		return int(max(0, amount))
	}
	n := bits.Len64(uint64(amount))
	return min(gapLevels, 2*n-2+int(amount>>(n-2)&1))
}

// minuteOf returns the number of minute boundaries from now until t, rounding t up.
func (g *grid) minuteOf(t job.Time) uint16 {
	now := g.profile.now
	if t <= now {
		return 0
	}
	return uint16(min((t-1)/view.Minute+1-now/view.Minute, lastMinute))
}

// mayHaveGap returns the nodes of a word's set that may have a filter's cores and GPUs free for
// the given length, starting no later than latest.
func (g *grid) mayHaveGap(f *Filter, word int, set uint64, latest, length job.Time) uint64 {
	if set == 0 {
		return 0
	}
	g.profile.Steps++
	by := g.minuteOf(latest)
	minutes := uint16(min(length/view.Minute, lastMinute))
	if f.min.GPUs > 0 {
		g.summarize(&g.gpuGaps, word, set)
		set &= g.gpuGaps.match(word, f.min.GPUs, by, minutes)
		if set == 0 {
			return 0
		}
	}
	g.summarize(&g.coreGaps, word, set)
	return set & g.coreGaps.match(word, f.min.Cores, by, minutes)
}

// match returns the nodes of a word that may have an amount free for length minutes, starting no
// later than latest.
func (x *gapIndex) match(word int, amount int64, latest, length uint16) uint64 {
	by := int32(latest)
	need := int32(length)
	var set uint64
	// Branches here would be unpredictable, so the tests use sign bits: negative means no.
	for _, s := range &x.words[word][gapLevel(max(1, amount))-1] {
		forever := by - int32(s.freeFrom)
		earlier := (by - int32(s.firstStart)) | (int32(s.earlier) - need)
		longest := (by - int32(s.longestStart)) | (int32(s.longest) - need)
		set = set>>1 | uint64(^(forever&earlier&longest))&(1<<63)
	}
	return set
}

// firstPossibleStart returns a lower bound on the start of a gap on a node that passed mayHaveGap.
func (g *grid) firstPossibleStart(f *Filter, node int, limit job.Minutes) job.Time {
	length := uint16(min(limit, lastMinute))
	minute := g.coreGaps.firstMinute(node, f.min.Cores, length)
	if f.min.GPUs > 0 {
		minute = max(minute, g.gpuGaps.firstMinute(node, f.min.GPUs, length))
	}
	now := g.profile.now
	return max(now, (now/view.Minute+job.Time(minute))*view.Minute)
}

func (x *gapIndex) firstMinute(node int, amount int64, length uint16) uint16 {
	s := &x.words[node/64][gapLevel(max(1, amount))-1][node%64]
	switch {
	case s.earlier >= length:
		return s.firstStart
	case s.longest >= length:
		return s.longestStart
	default:
		return s.freeFrom
	}
}

// summarize computes the missing summaries of a word's set.
func (g *grid) summarize(x *gapIndex, word int, set uint64) {
	missing := set &^ x.valid[word]
	x.valid[word] |= set
	if x.words[word] == nil {
		x.words[word] = new([gapLevels][64]gapSummary)
	}
	var levels [gapLevels]gapSummary
	previous := -1
	for missing != 0 {
		node := word*64 + popLowest(&missing)
		if previous < 0 || !g.profile.SameAvailability(previous, node) {
			levels = g.summarizeNode(x, node)
			previous = node
		}
		for l := range levels {
			x.words[word][l][node%64] = levels[l]
		}
	}
}

func (g *grid) summarizeNode(x *gapIndex, node int) (levels [gapLevels]gapSummary) {
	seg := g.profile.nodes[node].seg
	previous := 0 // level before the current interval
	i := 0
	for at := g.profile.now; at != view.Never; {
		minute := g.minuteOf(at)
		if minute == lastMinute {
			break // resources that are free by then count as free forever
		}
		current := gapLevel(x.amount(node, seg.at(i)))
		reserved, next := g.profile.calendar.stateAt(node, at)
		if reserved {
			current = 0
		}
		for l := previous; l < current; l++ { // gaps that open here
			s := &levels[l]
			s.freeFrom = minute
			if s.longest == 0 {
				s.firstStart = minute
			}
		}
		for l := current; l < previous; l++ { // gaps that close here
			if s := &levels[l]; minute-s.freeFrom > s.longest {
				s.earlier = s.longest
				s.longest = minute - s.freeFrom
				s.longestStart = s.freeFrom
			}
		}
		previous = current

		at = next
		if i+1 < len(seg.starts) && seg.starts[i+1] <= next {
			i++
			at = seg.starts[i]
		}
	}
	for l := previous; l < gapLevels; l++ {
		levels[l].freeFrom = lastMinute
	}
	return levels
}
