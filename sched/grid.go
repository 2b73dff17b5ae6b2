package sched

import (
	"math/bits"
	"slices"

	"muster/job"
)

// grid is a coarse picture of the lines of all nodes. Time is cut into columns, which are finer near the present;
// planned starts are at their beginnings (scan.go). For some levels of each resource there are sets of the nodes that
// have at least so much free from now on, for so many columns (gridnow.go). A node that is not in the set for a level cannot
// give it to a job that starts now; one that is in it may. So sets rule nodes out, 64 at once, and only what is left is
// looked at on the lines.
//
// Rows are levels: of cores, of memory, of GPUs, and one for nodes whose cores
// are all free.
type grid struct {
	start []job.Time // of each column; the last has no end
	zones []zone     // of columns of one width
	scale
	now   nowSets
	aside nowSets // the same of nodes of reservations, as if these were not there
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
	f.freeOutlines.begin(len(f.lines))
	f.keptOutlines.begin(len(f.lines))
	f.grid = g
}

// scaleOf chooses the levels by the largest node.
func (m *Cache) scaleOf(v *View) scale {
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
		all := h.Total()
		s.own[i] = gridNode{all: int64(all.Cores), gpus: h.GPUs}
		cores, memory, gpus = max(cores, int64(all.Cores)), max(memory, all.MemoryMB), max(gpus, h.CountGPUs(&all))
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

// alike tells whether two nodes are of one likeness and in the same reservations.
func (f *finder) alike(a, b int) bool {
	return f.group[a] == f.group[b] && (f.reserved == nil || slices.Equal(f.reserved[a], f.reserved[b]))
}
