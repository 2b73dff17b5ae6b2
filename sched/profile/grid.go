package profile

import (
	"slices"

	"muster/job"
	"muster/partition/placement"
	"muster/sched/view"
)

// grid is a coarse index of all timelines.
//
// Its columns divide time, more finely near the present, and planned starts lie on column
// boundaries. Its rows are thresholds of cores, memory and GPUs, and one row for idle nodes. The
// grid only rules nodes out: a node that passes is checked against its timeline.
type grid struct {
	profile *Profile
	scale   scale
	starts  [numColumns]job.Time // of each column; the last has no end

	free     rowSets // for immediate starts
	reserved rowSets // the same for nodes in advance reservations, ignoring the reservations
	coreGaps gapIndex
	gpuGaps  gapIndex

	// Buffers.
	openings openings
	freeNow  Mask
	open     Mask
	byLevel  []uint64
}

// zones lists the column widths, which grow with time. The columns cover about two months.
var zones = [...]struct {
	columns int
	width   job.Time
}{
	{120, view.Minute},
	{132, 10 * view.Minute},
	{144, 60 * view.Minute},
	{42, 240 * view.Minute},
	{46, 1440 * view.Minute},
}

// numColumns counts the column that begins now and the columns of all zones.
const numColumns = 1 + 120 + 132 + 144 + 42 + 46

func newGrid(p *Profile, v *view.View) *grid {
	size := len(v.Nodes)
	g := &grid{profile: p, scale: newScale(v), freeNow: NewMask(size), open: NewMask(size)}
	g.coreGaps = newGapIndex(size, func(_ int, free vector) int64 { return free.cores() })
	g.gpuGaps = newGapIndex(size, func(node int, free vector) int64 { return free.sumDevices(g.scale.nodes[node].gpuKinds) })
	g.openings.nodes = NewMask(size)
	g.byLevel = make([]uint64, g.scale.rows)
	return g
}

// build indexes the timelines at the start of a cycle.
func (g *grid) build() {
	g.setColumns(g.profile.now)
	g.buildRowSets()
	clear(g.coreGaps.valid)
	clear(g.gpuGaps.valid)
}

// setColumns aligns all columns but the first to whole minutes, hours and so on, so that
// successive cycles plan for the same times.
func (g *grid) setColumns(now job.Time) {
	g.starts[0] = now
	column := 1
	at := now
	for _, z := range zones {
		at -= at % z.width
		for range z.columns {
			at += z.width
			g.starts[column] = at
			column++
		}
	}
}

// column returns the first column that begins at or after t, which is also the number of columns
// that begin before t.
func (g *grid) column(t job.Time) int {
	if t <= g.starts[0] {
		return 0
	}
	first := 1
	for i := range zones {
		z := &zones[i]
		if t <= g.starts[first+z.columns-1] {
			return first + int((max(0, t-g.starts[first])+z.width-1)/z.width)
		}
		first += z.columns
	}
	return numColumns
}

func (g *grid) invalidateGaps(node int) {
	g.coreGaps.valid[node/64] &^= bitOf(node)
	g.gpuGaps.valid[node/64] &^= bitOf(node)
}

// scale defines the rows of a grid: the thresholds of cores, then of memory, then of GPUs, and
// last the row of idle nodes.
type scale struct {
	rows                int
	cores, memory, gpus []int64 // ascending
	nodes               []nodeScale
}

type nodeScale struct {
	cores    int64
	gpuKinds []int
}

// level is the number of thresholds of each resource that an amount reaches.
type level struct {
	cores, memory, gpus int
	idle                bool
}

func newScale(v *view.View) scale {
	s := scale{nodes: make([]nodeScale, len(v.Nodes))}
	var largest Amount
	for i := range v.Nodes {
		h := v.Nodes[i].Host
		total := h.Total()
		s.nodes[i] = nodeScale{cores: int64(total.Cores), gpuKinds: h.GPUs}
		largest.Cores = max(largest.Cores, int64(total.Cores))
		largest.MemoryMB = max(largest.MemoryMB, total.MemoryMB)
		largest.GPUs = max(largest.GPUs, h.CountGPUs(&total))
	}
	s.cores = thresholds(1, largest.Cores, 3)
	s.memory = thresholds(2000, largest.MemoryMB, 1)
	s.gpus = thresholds(1, largest.GPUs, 8)
	s.rows = len(s.cores) + len(s.memory) + len(s.gpus) + 1
	return s
}

// thresholds returns values from first to at most last. Each exceeds the previous one by
// 1/divisor of it, and at least by first.
func thresholds(first, last, divisor int64) []int64 {
	var list []int64
	for t := first; t <= last; t += max(first, t/divisor) {
		list = append(list, t)
	}
	return list
}

// reached counts the thresholds that do not exceed an amount.
func reached(thresholds []int64, amount int64) int {
	n, found := slices.BinarySearch(thresholds, amount)
	if found {
		n++
	}
	return n
}

func (s *scale) levelOfAmount(a Amount) level {
	return level{cores: reached(s.cores, a.Cores), memory: reached(s.memory, a.MemoryMB), gpus: reached(s.gpus, a.GPUs)}
}

// levelOf returns how many core, memory and GPU thresholds a node's free resources reach.
func (s *scale) levelOf(node int, free vector) level {
	return s.levelWith(node, free, &placement.Resources{})
}

// levelWith is like levelOf with extra resources added.
func (s *scale) levelWith(node int, free vector, extra *placement.Resources) level {
	n := &s.nodes[node]
	a := Amount{Cores: free.cores() + int64(extra.Cores), MemoryMB: free.memory() + extra.MemoryMB, GPUs: free.sumDevices(n.gpuKinds)}
	for _, k := range n.gpuKinds {
		if k < len(extra.Devices) {
			a.GPUs += extra.Devices[k]
		}
	}
	l := s.levelOfAmount(a)
	l.idle = a.Cores >= n.cores
	return l
}

func (s *scale) top() level {
	return level{cores: len(s.cores), memory: len(s.memory), gpus: len(s.gpus), idle: true}
}

func (s *scale) memoryRow(i int) int { return len(s.cores) + i }
func (s *scale) gpuRow(i int) int    { return len(s.cores) + len(s.memory) + i }
func (s *scale) idleRow() int        { return s.rows - 1 }

// rowsBetween calls f for each row that high reaches and low does not.
func (s *scale) rowsBetween(low, high level, f func(row int)) {
	for i := low.cores; i < high.cores; i++ {
		f(i)
	}
	for i := low.memory; i < high.memory; i++ {
		f(s.memoryRow(i))
	}
	for i := low.gpus; i < high.gpus; i++ {
		f(s.gpuRow(i))
	}
	if high.idle && !low.idle {
		f(s.idleRow())
	}
}

func (l level) min(o level) level {
	return level{cores: min(l.cores, o.cores), memory: min(l.memory, o.memory), gpus: min(l.gpus, o.gpus), idle: l.idle && o.idle}
}

// usable returns the zero level for a node without a free core, since every job needs one.
func (l level) usable() level {
	if l.cores == 0 {
		return level{}
	}
	return l
}
