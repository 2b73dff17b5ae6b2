package sched

import (
	"math/bits"

	"muster/job"
)

// grid is a coarse picture of the lines of all nodes: time is cut into columns,
// which are finer near the present, and for each column and some levels of each
// resource there is a set of the nodes that have at least so much free when the
// column begins. A node that is not in the set for a level cannot give it to a job that
// runs then; one that is in it may. So sets rule nodes and whole stretches of time out, 64
// nodes at once, and only what is left is looked at on the lines.
//
// Rows are levels: of cores, of memory, of GPUs, and one for nodes whose cores
// are all free.
//
// The sets by column are there only once a start is to be planned (draw). They are of the kept
// picture (see promises), so that a promise which is simply kept changes nothing in them. Jobs that come
// ahead of promises have a grid of their own (front).
type grid struct {
	start []job.Time // of each column; the last has no end
	zones []zone     // of columns of one width
	scale
	sets  *sheet // by column; nil: not drawn
	now   nowSets
	aside nowSets               // the same of nodes of reservations, as if these were not there
	count []*tally              // see counts; by row, then partition
	ends  map[job.Time][]uint16 // see endsOf
	due   spot                  // see later
	drawn drawing
	free  bool // the sets by column are of the free picture, see front
	// dips are the nodes that may have less at times within columns, which the sets do not show.
	dips []uint64
}

// scale is what the rows of a grid stand for. It follows from the nodes alone.
type scale struct {
	rows   int
	cores  []int64 // steps of the rows of cores, ascending
	memory []int64
	gpus   []int64
	own    []gridNode
}

// gridNode is what the grid needs of a node.
type gridNode struct {
	all  int64 // its cores
	gpus []int // places of the kinds of GPUs among its devices
}

// gridZones are how columns widen: so many columns of so many minutes each.
var gridZones = [...]struct {
	columns int
	minutes job.Time
}{{120, 1}, {132, 10}, {144, 60}, {42, 240}, {46, 1440}}

// gridColumns is how many columns there are: the first, and those of the zones.
const gridColumns = 1 + 120 + 132 + 144 + 42 + 46

// newGrid cuts time up from a moment on. The first column begins at it, all others
// at full minutes, hours and so on, so that successive cycles cut alike.
func newGrid(now job.Time) *grid {
	g := &grid{start: append(make([]job.Time, 0, gridColumns), now), zones: make([]zone, 0, len(gridZones))}
	at := now
	for _, z := range gridZones {
		width := z.minutes * 60_000
		g.zones = append(g.zones, zone{column: len(g.start), first: (at/width + 1) * z.minutes, width: uint32(z.minutes)})
		at -= at % width
		for range z.columns {
			at += width
			g.start = append(g.start, at)
		}
	}
	return g
}

// makeGrid draws what all nodes have from now on.
func (f *finder) makeGrid() {
	g := newGrid(f.now)
	g.scale = f.scale
	g.drawAllNow(f)
	f.freeOutline.begin(len(f.lines))
	f.keptOutline.begin(len(f.lines))
	f.grid = g
}

// scaleOf chooses the levels by the largest node.
func (m *Memory) scaleOf(v *View) scale {
	s := scale{own: make([]gridNode, len(v.Nodes))}
	first := make([]int, m.groupCount) // of each likeness, from 1 on
	cores, memory, gpus := int64(0), int64(0), int64(0)
	for i := range v.Nodes {
		if k := first[m.group[i]]; k > 0 {
			s.own[i] = s.own[k-1]
			continue
		}
		first[m.group[i]] = i + 1
		h := v.Nodes[i].Host
		all := h.All()
		s.own[i] = gridNode{all: int64(all.Cores), gpus: h.GPUs}
		cores, memory, gpus = max(cores, int64(all.Cores)), max(memory, all.MemoryMB), max(gpus, h.GPUsIn(&all))
	}
	s.cores, s.memory, s.gpus = stairs(1, cores, 3), stairs(2000, memory, 1), stairs(1, gpus, 8)
	s.rows = len(s.cores) + len(s.memory) + len(s.gpus) + 1
	return s
}

// stairs are steps from first to at most last, each by a part above the one before,
// and at least by first.
func stairs(first, last, part int64) []int64 {
	var out []int64
	for s := first; s <= last; s += max(first, s/part) {
		out = append(out, s)
	}
	return out
}

// step counts the steps that are not above an amount.
func step(steps []int64, amount int64) int {
	n := len(steps)
	for n > 0 && steps[n-1] > amount {
		n--
	}
	return n
}

// level is how many rows of each kind a node is in.
type level struct {
	cores, memory, gpus int
	idle                bool
}

// least is the lower of two levels in each kind of rows.
func (l level) least(o level) level {
	return level{min(l.cores, o.cores), min(l.memory, o.memory), min(l.gpus, o.gpus), l.idle && o.idle}
}

// line is what the sets by column say of a node.
func (g *grid) line(f *finder, node int) *line {
	if g.free {
		return &f.lines[node]
	}
	return f.keptLine(node)
}

// levelOf works out the rows for what a node has free.
func (s *scale) levelOf(node int, cores, memory int64, devices []int64) level {
	own := &s.own[node]
	l := level{cores: step(s.cores, cores), memory: step(s.memory, memory), idle: cores >= own.all}
	if len(own.gpus) > 0 {
		sum := int64(0)
		for _, k := range own.gpus {
			sum += devices[k]
		}
		l.gpus = step(s.gpus, sum)
	}
	return l
}

// top is the level of all rows.
func (s *scale) top() level { return level{len(s.cores), len(s.memory), len(s.gpus), true} }

// idleRow is the row of nodes whose cores are all free.
func (g *grid) idleRow() int { return g.rows - 1 }

// zone is a stretch of columns of one width.
type zone struct {
	column int      // its first one
	first  job.Time // when that begins, in minutes
	width  uint32   // in minutes
}

// from is the first column that begins at a moment or later; the first column of
// all begins early enough for all that is to come.
func (g *grid) from(t job.Time) int {
	if t <= g.start[0] {
		return 0
	}
	if t > g.start[len(g.start)-1] {
		return len(g.start)
	}
	z := 0
	for z+1 < len(g.zones) && t > g.start[g.zones[z+1].column-1] {
		z++
	}
	in := &g.zones[z]
	minutes := uint32(max(0, (t+59_999)/60_000-in.first)) // dividing 64 bits by a variable takes three times as long
	return in.column + int((minutes+in.width-1)/in.width)
}

// until is the number of columns that begin before a moment.
func (g *grid) until(t job.Time) int { return g.from(t) }

// endsOf is, for a window of some length that begins with a column, the number of columns
// that begin before its end.
func (g *grid) endsOf(length job.Time) []uint16 {
	if ends := g.ends[length]; ends != nil {
		return ends
	}
	ends := make([]uint16, len(g.start))
	end := 0
	for col, start := range g.start {
		for to := plus(start, length); end < len(g.start) && g.start[end] < to; end++ {
		}
		ends[col] = uint16(end)
	}
	if g.ends == nil {
		g.ends = map[job.Time][]uint16{}
	}
	g.ends[length] = ends
	return ends
}

// each calls f for all rows that a level is in.
func (g *grid) each(l level, f func(row int)) {
	g.between(level{}, l, f)
}

// between calls f for the rows that a level is in and a lower one is not.
func (g *grid) between(low, high level, f func(row int)) {
	for r := low.cores; r < high.cores; r++ {
		f(r)
	}
	base := len(g.cores)
	for r := low.memory; r < high.memory; r++ {
		f(base + r)
	}
	base += len(g.memory)
	for r := low.gpus; r < high.gpus; r++ {
		f(base + r)
	}
	if high.idle && !low.idle {
		f(g.idleRow())
	}
}

// walk visits columns [first, end) in runs of the same level: that of what the
// node has free when each begins, reservations counted as busy.
func (g *grid) walk(f *finder, node, first, end int, visit func(first, end int, l level)) {
	if first >= end {
		return
	}
	ln := g.line(f, node)
	w := ln.width
	seg := ln.segment(g.start[first])
	runAt, run := first, level{}
	for col := first; col < end; {
		for seg+1 < len(ln.at) && ln.at[seg+1] <= g.start[col] {
			seg++
		}
		next, blocked := f.steady(node, ln, seg, g.start[col])
		l := level{}
		if !blocked {
			l = g.levelOf(node, ln.free[seg*w], ln.free[seg*w+1], ln.free[seg*w+2:(seg+1)*w])
		}
		switch {
		case col == first:
			run = l
		case l != run:
			visit(runAt, col, run)
			runAt, run = col, l
		}
		col = g.from(next)
	}
	visit(runAt, end, run)
}

// steady tells until when a node is as it is at a moment, which lies in a segment of its
// line, and whether a reservation holds it then.
func (f *finder) steady(node int, ln *line, seg int, at job.Time) (until job.Time, blocked bool) {
	until, blocked = f.heldFor(node, at)
	if seg+1 < len(ln.at) {
		until = min(until, ln.at[seg+1])
	}
	return until, blocked
}

// heldFor tells whether a reservation holds a node at a moment, and until when that stays so.
func (f *finder) heldFor(node int, at job.Time) (until job.Time, blocked bool) {
	until = never
	if f.reserved == nil {
		return until, false
	}
	for _, r := range f.reserved[node] {
		switch start, end, ok := r.Occurrence(at, never); {
		case !ok:
		case start > at:
			until = min(until, start)
		default:
			blocked = true
			if end != 0 {
				until = min(until, end)
			}
		}
	}
	return until, blocked
}

// lowest takes the lowest member out of a set.
func lowest(set *uint64) int {
	n := bits.TrailingZeros64(*set)
	*set &= *set - 1
	return n
}
