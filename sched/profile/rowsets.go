package profile

import "muster/sched/view"

// spans lists the durations, in columns, for which rowSets keeps sets. Each is about a fifth longer
// than the previous one. spanWithin maps a number of columns to the longest span that it covers.
var spans, spanWithin = makeSpans()

func makeSpans() (spans []int, within [numColumns + 1]int) {
	for n := 1; n < numColumns; n = max(n+1, n+n/5) {
		spans = append(spans, n)
	}
	spans = append(spans, numColumns)
	for span, columns := range spans {
		for n := columns; n <= numColumns; n++ {
			within[n] = span
		}
	}
	return spans, within
}

// rowSets answers the most frequent question of a cycle, whether a job can start now. For each row
// and span, it holds the nodes that reach the row without interruption from now for that span.
type rowSets struct {
	words    int      // per set
	sets     []uint64 // by row, span and word
	nonEmpty []uint64 // by row and span: the indexes of the set's nonzero words
}

func (s *rowSets) reset(rows, nodes int) {
	if s.sets == nil {
		s.words = wordsFor(nodes)
		s.sets = make([]uint64, rows*len(spans)*s.words)
		s.nonEmpty = make([]uint64, rows*len(spans)*wordsFor(s.words))
	}
	clear(s.sets)
	clear(s.nonEmpty)
}

func (s *rowSets) nodes(row, span int) Mask {
	at := (row*len(spans) + span) * s.words
	return s.sets[at : at+s.words]
}

func (s *rowSets) nonEmptyWords(row, span int) Mask {
	n := wordsFor(s.words)
	at := (row*len(spans) + span) * n
	return s.nonEmpty[at : at+n]
}

// any reports whether one of the nodes is in all the rows for the given number of columns.
func (s *rowSets) any(nodes *NodeSet, rows []int, columns int) bool {
	span := spanWithin[columns]
	for k, words := range nodes.nonEmpty {
		for _, row := range rows {
			words &= s.nonEmptyWords(row, span)[k]
		}
		for words != 0 {
			word := k*64 + popLowest(&words)
			set := nodes.Mask[word]
			for _, row := range rows {
				set &= s.nodes(row, span)[word]
			}
			if set != 0 {
				return true
			}
		}
	}
	return false
}

// mark adds the nodes in set, one bitmap word, to a row for the longest span within columns.
// propagate adds them to the shorter spans.
func (s *rowSets) mark(word int, set uint64, row, columns int) {
	if columns > 0 {
		span := spanWithin[columns]
		s.nodes(row, span)[word] |= set
		s.nonEmptyWords(row, span).Add(word)
	}
}

func (s *rowSets) propagate(rows int) {
	for row := range rows {
		for span := len(spans) - 1; span > 0; span-- {
			union(s.nodes(row, span-1), s.nodes(row, span))
			union(s.nonEmptyWords(row, span-1), s.nonEmptyWords(row, span))
		}
	}
}

func union(to, from Mask) {
	for word, set := range from {
		to[word] |= set
	}
}

// add adds the nodes in set, one bitmap word, to a row for all spans within columns.
func (s *rowSets) add(word int, set uint64, row, columns int) {
	if columns == 0 {
		return
	}
	for span := spanWithin[columns]; span >= 0 && s.nodes(row, span)[word]&set != set; span-- {
		s.mark(word, set, row, spans[span])
	}
}

// remove removes the nodes in set, one bitmap word, from a row for all spans that include the given
// column.
func (s *rowSets) remove(word int, set uint64, row, column int) {
	first := 0
	if column > 0 {
		first = spanWithin[column] + 1
	}
	for span := first; span < len(spans); span++ {
		in := &s.nodes(row, span)[word]
		if *in&set == 0 {
			return // nor are they in the longer spans
		}
		*in &^= set
		if *in == 0 {
			s.nonEmptyWords(row, span)[word/64] &^= bitOf(word)
		}
	}
}

func (g *grid) buildRowSets() {
	p := g.profile
	g.free.reset(g.scale.rows, len(p.nodes))
	for word := range g.free.words {
		g.markWord(word)
	}
	g.free.propagate(g.scale.rows)
	if !p.HasReservations() {
		return
	}
	g.reserved.reset(g.scale.rows, len(p.nodes))
	for node := range p.calendar.reserved.All() {
		g.rowDurations(node, numColumns, func(row, columns int) { g.reserved.mark(node/64, bitOf(node), row, columns) })
	}
	g.reserved.propagate(g.scale.rows)
}

// markWord marks the 64 nodes of a bitmap word. On most nodes, free resources never fall below
// their current amount; these nodes are grouped by their highest row of each resource and marked
// together.
func (g *grid) markWord(word int) {
	p := g.profile
	s := &g.scale
	clear(g.byLevel)
	for node := word * 64; node < min(len(p.nodes), word*64+64); node++ {
		o := &p.origins[node]
		if !o.rising || p.nodes[node].modified || p.calendar.on(node) != nil {
			g.rowDurations(node, g.unreservedColumns(node), func(row, columns int) { g.free.mark(word, bitOf(node), row, columns) })
			continue
		}
		l := o.level
		below := level{cores: max(0, l.cores-1), memory: max(0, l.memory-1), gpus: max(0, l.gpus-1)}
		s.rowsBetween(below, l, func(row int) { g.byLevel[row] |= bitOf(node) })
	}

	bounds := [...]int{0, s.memoryRow(0), s.gpuRow(0), s.idleRow(), s.rows}
	for resource := range len(bounds) - 1 {
		var set uint64
		for row := bounds[resource+1] - 1; row >= bounds[resource]; row-- {
			set |= g.byLevel[row]
			if set != 0 {
				g.free.mark(word, set, row, numColumns)
			}
		}
	}
}

// unreservedColumns returns the number of columns before a node's next advance reservation.
func (g *grid) unreservedColumns(node int) int {
	columns := numColumns
	for _, r := range g.profile.calendar.on(node) {
		if start, _, ok := r.Occurrence(g.profile.now, view.Never); ok {
			columns = min(columns, g.column(start))
		}
	}
	return columns
}

// rowDurations calls f with each row that a node reaches now, and the number of columns, at most
// end, for which it stays there.
func (g *grid) rowDurations(node, end int, f func(row, columns int)) {
	seg := g.profile.nodes[node].seg
	current := g.scale.levelOf(node, seg.at(0)).usable()
	for i := 1; i < len(seg.starts) && current != (level{}); i++ {
		column := g.column(seg.starts[i])
		if column >= end {
			break
		}
		if i+1 < len(seg.starts) && g.column(seg.starts[i+1]) == column {
			continue // the segment contains no column boundary
		}
		lower := current.min(g.scale.levelOf(node, seg.at(i))).usable()
		g.scale.rowsBetween(lower, current, func(row int) { f(row, column) })
		current = lower
	}
	g.scale.rowsBetween(level{}, current, func(row int) { f(row, end) })
}

// redraw recomputes the sets for one node.
func (g *grid) redraw(node int) {
	g.applyDrop(levelDrop{word: node / 64, from: g.scale.top()}, bitOf(node))
	g.addRows(node, bitOf(node))
}

// raise updates the sets after a claim was released.
func (g *grid) raise(c *Claim) {
	for i := range c.Nodes {
		node := c.Nodes[i].Candidate
		g.addRows(node, bitOf(node))
	}
}

func (g *grid) addRows(node int, set uint64) {
	g.rowDurations(node, g.unreservedColumns(node), func(row, columns int) { g.free.add(node/64, set, row, columns) })
	if g.profile.calendar.on(node) != nil {
		g.rowDurations(node, numColumns, func(row, columns int) { g.reserved.add(node/64, set, row, columns) })
	}
}

// levelDrop describes a decrease in the free resources of nodes in one 64-node bitmap word: at the
// given time column, they fall from one level to another.
type levelDrop struct {
	word, column int
	from, to     level
}

func (g *grid) applyDrop(d levelDrop, set uint64) {
	g.scale.rowsBetween(d.to, d.from, func(row int) {
		g.free.remove(d.word, set, row, d.column)
		if g.profile.HasReservations() {
			g.reserved.remove(d.word, set, row, d.column)
		}
	})
}

// lower updates the sets after a claim was reserved. Neighbors with the same drop are updated
// together.
func (g *grid) lower(c *Claim) {
	var pending levelDrop
	var pendingNodes uint64
	firstColumn := g.column(c.Start)
	endColumn := g.column(c.End)
	for i := range c.Nodes {
		node := c.Nodes[i].Candidate
		if !g.inAnyRow(node) {
			continue
		}
		seg := g.profile.nodes[node].seg
		for column := firstColumn; column < endColumn; {
			k := seg.find(g.starts[column])
			drop := levelDrop{
				word:   node / 64,
				column: column,
				from:   g.scale.levelWith(node, seg.at(k), &c.Nodes[i].Resources).usable(),
				to:     g.scale.levelOf(node, seg.at(k)).usable(),
			}
			if drop != pending {
				g.applyDrop(pending, pendingNodes)
				pending = drop
				pendingNodes = 0
			}
			pendingNodes |= bitOf(node)
			if k+1 == len(seg.starts) {
				break
			}
			column = g.column(seg.starts[k+1])
		}
	}
	g.applyDrop(pending, pendingNodes)
}

func (g *grid) inAnyRow(node int) bool {
	return g.free.nodes(0, 0).Has(node) || g.profile.calendar.on(node) != nil && g.reserved.nodes(0, 0).Has(node)
}
