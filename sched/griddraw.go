package sched

import (
	"muster/job"
	"slices"
)

// drawing is how far the sets by column of a grid are drawn: of the words of nodes that some partition
// has, once a start in it is to be planned.
type drawing struct {
	parts []bool // by place of the partition
	words []bool
}

// draw draws the lines of a partition's nodes, if that is not done: word by word, so that what is
// written is still near when it is summed.
func (g *grid) draw(f *finder, part int) {
	g.catchUp(f)
	if g.sets == nil {
		g.spread(f)
	}
	if g.drawn.parts[part] {
		return
	}
	g.drawn.parts[part] = true
	for word, of := range f.members[part] {
		if of != 0 && !g.drawn.words[word] {
			g.drawn.words[word] = true
			g.drawWord(f, word)
		}
	}
}

// spread makes room for the sets by column.
func (g *grid) spread(f *finder) {
	sheet := &f.sheet
	if g.free {
		sheet = &f.spare
	}
	words := wordsFor(len(f.view.Nodes))
	g.count = make([]*tally, len(f.view.Partitions)*g.rows)
	g.sets = sheet.resize(words * g.rows)
	g.dips = make([]uint64, words)
	g.drawn = drawing{make([]bool, len(f.view.Partitions)), make([]bool, words)}
}

// drawWord draws the nodes of a word. Neighbours that have the same jobs are drawn together.
func (g *grid) drawWord(f *finder, word int) {
	for node, end := word*64, min(len(f.view.Nodes), word*64+64); node < end; {
		next := node + 1
		for next < end && g.twins(f, node, next) {
			next++
		}
		g.mark(f, node, members(node-word*64, next-word*64))
		node = next
	}
	for row := range g.rows {
		g.strip(word, row).draw(&f.marks[row])
	}
}

// twins tells whether two nodes are sure to be in the same sets at all times.
func (g *grid) twins(f *finder, a, b int) bool {
	return f.alike(a, b) && g.line(f, a).equal(g.line(f, b))
}

// alike tells whether two nodes are of one likeness and in the same reservations.
func (f *finder) alike(a, b int) bool {
	return f.group[a] == f.group[b] && (f.reserved == nil || slices.Equal(f.reserved[a], f.reserved[b]))
}

// mark marks where a node comes into rows and leaves them, for a set of its twins.
func (g *grid) mark(f *finder, node int, set uint64) {
	last := level{}
	g.walk(f, node, 0, gridColumns, func(col, _ int, l level) {
		toggle := func(base, a, b int) {
			for row := base + min(a, b); row < base+max(a, b); row++ {
				f.marks[row].toggle(set, col)
			}
		}
		toggle(0, last.cores, l.cores)
		toggle(len(g.cores), last.memory, l.memory)
		toggle(len(g.cores)+len(g.memory), last.gpus, l.gpus)
		if last.idle != l.idle {
			toggle(g.idleRow(), 0, 1)
		}
		last = l
	})
	if g.dipsIn(g.line(f, node)) {
		g.dips[node/64] |= set
	}
}

// dipsIn tells whether a line has less at times within columns.
func (g *grid) dipsIn(l *line) bool {
	for i := 1; i < len(l.at); i++ {
		if l.lowers(i, l.width) && !g.begins(l.at[i]) {
			return true
		}
	}
	return false
}

// begins tells whether a column begins at a moment.
func (g *grid) begins(t job.Time) bool {
	col := g.from(t)
	return col < len(g.start) && (g.start[col] == t || col == 0)
}
