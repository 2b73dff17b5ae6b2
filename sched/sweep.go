package sched

import (
	"cmp"
	"iter"
	"math"
	"math/bits"
	"slices"

	"muster/job"
	"muster/partition"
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
	t.anywhere = t.class.Features != nil && t.class.Features.Plain() && !t.part.LLN && !n.Contiguous && !n.Spread && !n.SocketBound() && !t.mayBorrow() &&
		len(n.Counts) == 0 && !t.strict() && len(n.Gres.Job) == 0 && (n.Fewest || n.MaxNodes <= max(1, n.MinNodes)) && !n.PicksType(t.hosts)
	t.plain = t.anywhere && !t.spreads()
	if f.grid == nil || t.resv != nil || t.named || !t.rising || t.class.Request.Place.Prefer != "" || t.high < 0 || t.apart() || n.SocketBound() || t.mayBorrow() {
		return
	}
	g := f.grid
	t.floor = f.floorOf(t)
	t.floor.idle = n.Whole || n.Alone
	t.rows = g.rowsOf(t.floor, n.Track)
	if t.alike = t.takesAlike(); t.alike {
		t.enough = g.enoughRows(t)
	}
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

// nowhere stands for a word of nodes that a trial has no use for.
const nowhere = 1<<16 - 1

// reached readies a trial for looks at later columns.
func (t *trial) reached() {
	if t.rows == nil || t.reach != nil {
		return
	}
	t.reach = &reach{since: make([]uint16, t.high-t.low+1)}
	for w := range t.since {
		if t.bits[t.low+w] == 0 {
			t.since[w] = nowhere
		}
	}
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
		free := h.All()
		if !n.Cost(h, &free, leastTasks(n), nil, &t.cost) {
			t.uneven = true
			return least{}, false
		}
		sum := int64(0)
		for d, count := range t.cost.Devices {
			if h.Kinds[d].Name == "gpu" && !n.Whole {
				sum += count
			}
		}
		if !n.Whole && jobGPUs(n) > 0 {
			sum = max(sum, 1) // each node gives one of them
		}
		need := int64(max(t.cost.Cores, (n.MinCPUs+h.Threads-1)/h.Threads))
		t.uneven = t.uneven || k > 0 && (need != cores || t.cost.MemoryMB != memory || sum != gpus)
		cores, memory, gpus = min(cores, need), min(memory, t.cost.MemoryMB), min(gpus, sum)
	}
	t.min = least{cores: cores, memory: memory, gpus: gpus}
	if !n.Track {
		t.min.memory = math.MinInt64 // what is free may be less than nothing
	}
	return least{cores: cores, memory: memory, gpus: gpus}, true
}

// drawFor readies the sets by column for questions about a trial, unless a scan has the answers.
func (f *finder) drawFor(t *trial) {
	if f.open == nil {
		f.grid.draw(f, t.partAt)
	}
}

// inWord lists the nodes of a word that the grid leaves to a trial for a window of
// columns, and the next column with which a window may have others. whole says that
// the window is as long as the jobs of the trial: what it finds empty is noted.
func (f *finder) inWord(t *trial, word, first, end int, whole bool) (set uint64, next int) {
	if t.bits[word] == 0 {
		return 0, nowhere
	}
	if f.open != nil {
		return f.open[word], first + 1
	}
	if t.reach != nil && whole && int(t.since[word-t.low]) > first {
		return 0, int(t.since[word-t.low])
	}
	f.steps++
	set, next = f.grid.pick(word, t.bits[word], t.rows, first, end)
	if set == 0 && whole && t.reach != nil {
		t.since[word-t.low] = uint16(next)
	}
	return set, next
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

// placeByGrid is place for a trial with rows: nodes that the grid rules out are
// not looked at, and if the first that suffice are as good as any, nor are those
// behind them.
func (f *finder) placeByGrid(t *trial, from, to job.Time) ([]partition.Placed, bool) {
	first, end := f.grid.from(from), f.grid.until(to)
	if first > 0 && t.alike && f.others.Empty() {
		return f.placeAlike(t, from, to, first, end)
	}
	if t.inBlocks() && !f.blocksMayHold(t, first, end) {
		return nil, false
	}
	nodes := f.leftNow(t, end)
	if first > 0 {
		nodes = f.leftLater(t, first, end, to == endOf(from, t.limit))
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
	f.nextColumn = 0
	return f.choose(t)
}

// leftLater goes through the nodes that the grid leaves to a trial in a window of columns.
// whole is as for inWord.
func (f *finder) leftLater(t *trial, first, end int, whole bool) iter.Seq[int] {
	return func(yield func(int) bool) {
		f.drawFor(t)
		for word := t.low; word <= t.high; word++ {
			set, next := f.inWord(t, word, first, end, whole)
			f.nextColumn = min(f.nextColumn, next)
			for set != 0 {
				if !yield(word*64 + lowest(&set)) {
					return
				}
			}
		}
	}
}

// stays tells whether a node has free what a trial needs of each, for a stretch of time.
func (f *finder) stays(t *trial, node int, from, to job.Time) bool {
	f.steps++
	t.min.kinds = f.grid.own[node].gpus
	if at := f.line(node).opens(from, to-from, &t.min); at > from {
		f.nextColumn = min(f.nextColumn, f.grid.from(at))
		return false
	}
	if f.others.Has(node) || f.blocked(node, from, to, t) != nil {
		f.nextColumn = 0 // what else keeps the job off may change at any time
		return false
	}
	return true
}

// offer makes a node a candidate if it can take some tasks, and tells how many,
// and whether that is all of the job.
func (f *finder) offer(t *trial, node int, from, to job.Time) (tasks int, all bool) {
	if !f.stays(t, node, from, to) {
		return 0, false
	}
	x := f.addCandidate(t, node, false, from, to)
	want := max(leastTasks(t.need), t.need.Tasks)
	tasks = t.need.Capacity(x.Host, &x.Free, want, &t.cost)
	if tasks < leastTasks(t.need) {
		f.cands = f.cands[:len(f.cands)-1]
		f.nextColumn = 0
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

// sweep finds the first column at whose beginning a job of the trial can start.
func (f *finder) sweep(t *trial) (spot, bool) {
	switch {
	case f.scans(t):
		return f.scan(t)
	case f.keeping() && !f.careful():
		return f.sweepAhead(t)
	}
	return f.sweepColumns(t)
}

// sweepColumns is sweep by the grid as it is.
func (f *finder) sweepColumns(t *trial) (spot, bool) {
	g := f.grid
	if t.before != 0 && g.from(t.after) >= g.until(t.before) {
		return spot{}, false // no column begins in between, and the sets need not be drawn
	}
	g.draw(f, t.partAt)
	t.reached()
	if f.careful() { // what is found out holds in this picture only
		t.reach = &reach{since: slices.Clone(t.since), inherited: true}
	}
	length := t.length()
	from := max(g.from(t.after), f.proven(t))
	if t.plain && t.need.MaxNodes == 1 && len(t.class.Licenses.List) == 0 {
		return f.sweepOne(t, from, length)
	}
	ends := g.endsOf(length)
	checked := from // columns from the start up to here have enough nodes
	together, last := t.inFullestBlock(), g.until(cmp.Or(t.before, never))
	if together > 1 {
		clear(t.network.from)
	}
	for col := from; col < last; {
		if col, checked = f.enough(t, col, checked, ends); col >= last || f.spent() {
			break
		}
		if together > 1 {
			if next := f.firstInOneBlock(t, together, col, last, ends); next > col {
				col = next
				continue
			}
		}
		start := g.start[col]
		if !t.alike || len(t.class.Licenses.List) > 0 { // else it is seen to by at
			if next := f.mayFit(t, col, int(ends[col])); next > col {
				col = next
				continue
			}
		}
		if col > 0 && t.totals != (totals{}) && !f.mayHoldTotals(t, col, int(ends[col])) {
			col++
			continue
		}
		f.nextColumn = len(g.start)
		if s, ok := f.at(t, start, t.limit, false); ok {
			t.after = start
			f.prove(t, col)
			return s, true
		}
		if col++; t.anywhere && t.need.Tasks == 0 && len(t.class.Licenses.List) == 0 {
			col = max(col, f.nextColumn)
		}
	}
	return spot{}, false
}

// sweepOne is sweep for a job that fits on one node: all words of nodes are followed
// together, from column to column at which one of them may have a node. Of words with a
// node at the same column the first counts.
func (f *finder) sweepOne(t *trial, col int, length job.Time) (spot, bool) {
	g := f.grid
	ends, end := g.endsOf(length), len(g.start)
	if t.before != 0 {
		end, _ = slices.BinarySearch(g.start, t.before)
	}
	for col < end && !f.spent() {
		next := end
		for w := range t.since {
			if int(t.since[w]) <= col {
				if s, ok := f.inColumn(t, t.low+w, col, int(ends[col])); ok {
					t.after = s.start
					f.prove(t, col)
					return s, true
				}
			}
			next = min(next, int(t.since[w]))
		}
		col = next
	}
	return spot{}, false
}

// inColumn places a job of the trial on a node of a word at the beginning of a column. If
// there is none, it notes with which column there may be one.
func (f *finder) inColumn(t *trial, word, col, end int) (spot, bool) {
	start := f.grid.start[col]
	s := spot{start: start, end: endOf(start, t.limit), limit: t.limit}
	set, next := f.inWord(t, word, col, end, true)
	f.nextColumn = next
	for set != 0 {
		f.cands = f.cands[:0]
		if got, _ := f.offer(t, word*64+lowest(&set), start, s.end); got == 0 {
			continue
		}
		var ok bool
		if s.placed, ok = f.choose(t); ok {
			return s, true
		}
	}
	if at := &t.since[word-t.low]; int(*at) <= col { // the grid left nodes, their lines do not
		*at = uint16(max(col+1, f.nextColumn))
	}
	return spot{}, false
}

// enough is the first column, not before col, from which on each row has enough
// nodes of the partition for as long as the job lasts. The columns from col to
// checked are known to have.
func (f *finder) enough(t *trial, col, checked int, ends []uint16) (at, upTo int) {
	g := f.grid
	checked = max(checked, col)
	for col < len(g.start) {
		end := int(ends[col])
		short := -1
		for _, row := range t.rows {
			counts := f.counts(g, t.partAt, row)
			for k := end - 1; k >= checked && k > short; k-- {
				if int(counts[k]) < t.least {
					short = k
				}
			}
		}
		f.steps += max(0, end-checked) / 16
		if short < 0 {
			return col, max(checked, end)
		}
		col, checked = short+1, max(short+1, end)
	}
	return len(g.start), len(g.start)
}

// mayFit tells whether the grid leaves enough nodes for a window of columns: then
// it is first, else the next column with which a window may begin.
func (f *finder) mayFit(t *trial, first, end int) int {
	nodes, next := 0, len(f.grid.start)
	for word := t.low; word <= t.high; word++ {
		set, change := f.inWord(t, word, first, end, true)
		if nodes += bits.OnesCount64(set); nodes >= t.least {
			return first
		}
		next = min(next, change)
	}
	return max(next, first+1)
}
