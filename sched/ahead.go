package sched

import (
	"math/bits"
	"slices"
)

// A job without a promise that comes ahead of others with one looks at the free picture: they may have to
// make room for it (see promises). The sets of the grid are of the kept picture. Most plans have few jobs
// in that place, and each draws a grid of its own, with the one row that it asks for. But where one takes
// what many had been promised, all of these come to be in that place. Then they share a whole grid.

// mostSingle is how many jobs draw a row of their own: about as many as cost what a whole grid does, which
// takes a good deal of memory the first time.
const mostSingle = 10

// inFront is what a finder has for such jobs.
type inFront struct {
	front  *grid // of the free picture; nil: there is none
	fronts int   // how many have asked for it
}

// sweepAhead is sweep for such a job.
func (f *finder) sweepAhead(t *trial) (spot, bool) {
	if t.after <= f.now {
		if s, ok := f.at(t, f.now, t.limit, false); ok {
			return s, true
		}
	}
	shared, rows, enough, after := f.grid, t.rows, t.enough, t.after
	t.after = max(after, f.grid.start[1])
	if f.fronts++; f.fronts > mostSingle || t.totals != (totals{}) { // totals are summed over all rows
		f.grid = f.frontGrid()
	} else {
		f.grid, t.rows, t.enough = f.drawFor(t), anyCore, anyCore
	}
	s, ok := f.sweepColumns(t)
	if f.grid, t.rows, t.enough = shared, rows, enough; !ok {
		t.after = after
	}
	return s, ok
}

// frontGrid is the grid of the free picture. Its sets of now are never asked for.
func (f *finder) frontGrid() *grid {
	if f.front == nil {
		g := f.grid
		f.front = &grid{start: g.start, zones: g.zones, scale: g.scale, ends: g.ends, free: true}
	}
	return f.front
}

// drawFor draws a grid with one row: the nodes that have free what a trial asks of each.
func (f *finder) drawFor(t *trial) *grid {
	g := newGrid(f.now)
	words := wordsFor(len(f.view.Nodes))
	g.rows, g.own, g.count, g.dips = 1, f.grid.own, make([]*tally, len(f.view.Partitions)), make([]uint64, words)
	g.sets = f.single.resize(words)
	g.drawn.parts = make([]bool, len(f.view.Partitions))
	g.drawn.parts[t.partAt] = true
	for word := t.low; word <= t.high; word++ {
		for set := t.bits[word]; set != 0; {
			i := lowest(&set)
			f.markFor(t, g, word*64+i, &f.marks[0], 1<<i)
		}
		g.strip(word, 0).draw(&f.marks[0])
		g.leaveReserved(f, word, t.bits[word]&f.asideBits[word])
	}
	return g
}

// leaveReserved takes some nodes of a word out of a grid's only row while reservations hold them.
func (g *grid) leaveReserved(f *finder, word int, nodes uint64) {
	for nodes != 0 {
		node, set := word*64+bits.TrailingZeros64(nodes), uint64(0)
		for nodes != 0 && slices.Equal(f.reserved[node], f.reserved[word*64+bits.TrailingZeros64(nodes)]) {
			set |= 1 << lowest(&nodes)
		}
		from := 0
		g.unreserved(f, node, 0, gridColumns, func(first, end int) {
			g.strip(word, 0).put(set, from, first, false)
			from = end
		})
		g.strip(word, 0).put(set, from, gridColumns, false)
	}
}

// markFor marks the columns with which a node comes to have what a trial asks of it, and those with
// which it has not.
func (f *finder) markFor(t *trial, g *grid, node int, m *marks, bit uint64) {
	least := t.min
	least.kinds = g.own[node].gpus
	if t.floor.idle {
		least.cores = max(least.cores, g.own[node].all)
	}
	l, had := &f.lines[node], false
	w := l.width
	for i := range l.at {
		has := l.has(i, w, &least)
		if has == had {
			continue
		}
		col := g.from(l.at[i])
		if col == gridColumns {
			return
		}
		if m.toggle(bit, col); had && l.at[i] < g.start[col] { // twice if it is over before a column begins
			g.dips[node/64] |= bit
		}
		had = has
	}
}
