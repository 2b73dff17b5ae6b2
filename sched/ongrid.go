package sched

import (
	"iter"
	"math"
	"math/bits"

	"muster/job"
	"muster/partition/placement"
)

// DefaultGridNodes is the number of nodes from which on a cycle keeps a grid
// when the budget does not say. Below it looking at each node is quicker.
const DefaultGridNodes = 128

func (b *Budget) gridNodes() int {
	if b.GridNodes != 0 {
		return b.GridNodes
	}
	return DefaultGridNodes
}

// onGrid works out which rows of the grid the nodes of a trial must be in. A trial
// that wants nodes by name, in an order of its own, or in a reservation, looks at
// all of its nodes instead.
func (f *finder) onGrid(t *trial) {
	n := t.need
	t.anywhere = t.class.Features != nil && t.class.Features.IsPerNode() && !t.part.LLN && !n.Contiguous && !n.Spread && !n.SocketBound() && !t.mayBorrow() &&
		len(n.NodeCounts) == 0 && !t.strict() && len(n.GRES.Job) == 0 && (n.UseMinNodes || n.MaxNodes <= max(1, n.MinNodes)) && !n.MustChooseGPUType(t.hosts)
	t.plain = t.anywhere && !t.spreads()
	if f.grid == nil || t.resv != nil || t.named || !t.rising || t.class.Request.Placement.Prefer != "" || t.high < 0 || t.apart() || n.SocketBound() || t.mayBorrow() {
		return
	}
	g := f.grid
	t.floor = f.floorOf(t)
	t.floor.idle = n.WholeNodes || n.Isolated
	t.rows = g.rowsOf(t.floor, n.TrackMemory)
	t.alike = t.takesAlike()
}

// rowsOf lists the highest rows of each kind that a level is in, the scarcest first.
func (g *grid) rowsOf(l level, memory bool) []int {
	var rows []int
	if l.idle {
		rows = append(rows, g.idleRow())
	}
	if l.gpus > 0 {
		rows = append(rows, len(g.cores)+len(g.memory)+l.gpus-1)
	}
	rows = append(rows, max(0, l.cores-1))
	if l.memory > 0 && memory {
		rows = append(rows, len(g.cores)+l.memory-1)
	}
	return rows
}

// floorOf is the least that a node must have free to be part of a placement, over
// all kinds of nodes.
func (f *finder) floorOf(t *trial) level {
	g := f.grid
	m, ok := t.measure()
	if !ok {
		return level{}
	}
	return level{cores: step(g.cores, m.cores), memory: step(g.memory, m.memory), gpus: step(g.gpus, m.gpus)}
}

// measure sets t.min and t.uneven, and returns the least amounts; false if some kind of node has too little.
func (t *trial) measure() (least, bool) {
	n := t.need
	cores, memory, gpus := int64(never), int64(never), int64(never)
	for k := range t.kinds {
		h := t.kinds[k].host
		free := h.Total()
		if !n.ComputeShare(h, &free, leastTasks(n), nil, &t.cost) {
			t.uneven = true
			return least{}, false
		}
		sum := int64(0)
		for d, count := range t.cost.Devices {
			if h.Kinds[d].Name == "gpu" && !n.WholeNodes {
				sum += count
			}
		}
		if !n.WholeNodes && jobGPUs(n) > 0 {
			sum = max(sum, 1) // each node gives one of them
		}
		need := int64(max(t.cost.Cores, (n.MinCPUs+h.Threads-1)/h.Threads))
		t.uneven = t.uneven || k > 0 && (need != cores || t.cost.MemoryMB != memory || sum != gpus)
		cores, memory, gpus = min(cores, need), min(memory, t.cost.MemoryMB), min(gpus, sum)
	}
	t.min = least{cores: cores, memory: memory, gpus: gpus}
	if !n.TrackMemory {
		t.min.memory = math.MinInt64 // what is free may be less than nothing
	}
	return least{cores: cores, memory: memory, gpus: gpus}, true
}

// freeNow lists the nodes of a trial that are in some rows of the grid from now on for so many
// columns, by word from t.low on. The next call overwrites the list.
func (f *finder) freeNow(t *trial, rows []int, columns int) []uint64 {
	f.freeWords = append(f.freeWords[:0], t.bits[t.low:t.high+1]...)
	for _, row := range rows {
		in := f.grid.now.span(row, columns)[t.low:][:len(f.freeWords)]
		for w := range f.freeWords {
			f.freeWords[w] &= in[w]
		}
	}
	f.steps += len(f.freeWords)
	return f.freeWords
}

// anyNow tells whether the grid leaves any node to a job of the trial that starts now.
func (f *finder) anyNow(t *trial) bool {
	f.steps += t.high - t.low + 1 // as many as it stands for
	t.none = !f.grid.now.any(t.where, t.rows, f.grid.until(endOf(f.now, t.limit)))
	return !t.none
}

// enoughNow tells whether the grid leaves as many nodes as it needs to a job of the trial that starts now.
func (f *finder) enoughNow(t *trial) bool {
	if !f.anyNow(t) || t.least == 1 {
		return !t.none
	}
	nodes := 0
	for _, set := range f.freeNow(t, t.rows, f.grid.until(endOf(f.now, t.limit))) {
		nodes += bits.OnesCount64(set)
	}
	return nodes >= t.least
}

// placeByGrid is place for a trial with rows: nodes that the grid or their outlines rule out are
// not looked at, and if the first that suffice are as good as any, nor are those
// behind them.
func (f *finder) placeByGrid(t *trial, from, to job.Time) ([]placement.Assignment, bool) {
	later := from > f.now
	if later && t.alike && f.others.Empty() {
		return f.placeAlike(t, from, to)
	}
	if t.inBlocks() && !f.blocksMayHold(t, from, to) {
		return nil, false
	}
	nodes := f.leftNow(t, f.grid.until(to))
	if later {
		nodes = f.leftLater(t, from, to)
	}
	tasks := 0
	for node := range nodes {
		got, all := f.offer(t, node, from, to)
		if tasks += got; got > 0 && t.plain && f.suffices(t, tasks, all) {
			return f.choose(t)
		}
	}
	if len(f.cands) < t.least || tasks < t.need.Tasks {
		return nil, false
	}
	return f.choose(t)
}

// leftLater goes through the nodes that are open to a trial for a later stretch of time.
func (f *finder) leftLater(t *trial, from, to job.Time) iter.Seq[int] {
	return func(yield func(int) bool) {
		for word := t.low; word <= t.high; word++ {
			for set := f.openIn(t, word, from, to); set != 0; {
				if !yield(word*64 + lowest(&set)) {
					return
				}
			}
		}
	}
}

// stays tells whether a node has free what a trial needs of each, for a stretch of time, and is not reserved then.
func (f *finder) stays(t *trial, node int, from, to job.Time) bool {
	f.steps++
	t.min.kinds = f.grid.own[node].gpus
	return f.line(node).hasAll(from, to, &t.min) && f.blocked(node, from, to, t) == nil
}

// offer makes a node a candidate if it can take some tasks, and tells how many,
// and whether that is all of the job.
func (f *finder) offer(t *trial, node int, from, to job.Time) (tasks int, all bool) {
	if f.others.Has(node) || from <= f.now && !f.stays(t, node, from, to) { // for later that is known
		return 0, false
	}
	x := f.addCandidate(t, node, false, from, to)
	want := max(leastTasks(t.need), t.need.Tasks)
	tasks = t.need.Capacity(x.Host, &x.Free, want, &t.cost)
	if tasks < leastTasks(t.need) {
		f.cands = f.cands[:len(f.cands)-1]
		return 0, false
	}
	return tasks, tasks == want
}

// suffices tells whether the candidates are enough, so that those after them
// would not be taken.
func (f *finder) suffices(t *trial, tasks int, all bool) bool {
	n := t.need
	switch {
	case t.least <= 1 && n.Tasks > 0: // one node for all of it is looked for first
		return all
	case n.MaxNodes > 0 && len(f.cands) > n.MaxNodes:
		return false
	}
	return len(f.cands) >= t.least && tasks >= n.Tasks
}
