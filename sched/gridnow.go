package sched

// Most of what a cycle asks is whether a job can start now. For that there are sets
// of the nodes that are in a row without a break from the first column on,
// for some numbers of columns. One look tells what walking through all of a
// job's time would, and all words of a look are neighbours in memory.

// nowSets lie by row, span, word.
type nowSets struct {
	sets  []uint64
	some  []uint64 // which words of sets are not empty, 64 in a word: by row, span
	spans []int    // numbers of columns, ascending, the last is all
	of    []uint8  // by a number of columns: the place of the largest span up to it
	words int
}

// newNowSets chooses the spans: each is about a fifth above the one before.
func newNowSets(rows, columns, words int) nowSets {
	s := nowSets{words: words, of: make([]uint8, columns+1)}
	for n := 1; n < columns; n = max(n+1, n+n/5) {
		s.spans = append(s.spans, n)
	}
	s.spans = append(s.spans, columns)
	for n, k := 1, 0; n <= columns; n++ {
		if k+1 < len(s.spans) && s.spans[k+1] <= n {
			k++
		}
		s.of[n] = uint8(k)
	}
	s.sets, s.some = make([]uint64, rows*len(s.spans)*words), make([]uint64, rows*len(s.spans)*wordsFor(words))
	return s
}

// emptied is the sets of the last plan, or new ones, without any node.
func (s *nowSets) emptied(g *grid) nowSets {
	if s.sets == nil {
		*s = newNowSets(g.rows, len(g.start), wordsFor(len(g.own)))
	}
	clear(s.sets)
	clear(s.some)
	return *s
}

// wordsFor is how many words a set of numbers below n takes.
func wordsFor(n int) int { return (n + 63) / 64 }

// notEmpty lists the words that are not empty in a row for a span.
func (s *nowSets) notEmpty(row, span int) []uint64 {
	n := wordsFor(s.words)
	at := (row*len(s.spans) + span) * n
	return s.some[at : at+n]
}

// any tells whether some node of a part is in all of some rows for the largest span up to
// a number of columns.
func (s *nowSets) any(w *where, rows []int, columns int) bool {
	span := int(s.of[columns])
	for k, words := range w.full {
		for _, row := range rows {
			words &= s.notEmpty(row, span)[k]
		}
		for words != 0 {
			word := k*64 + lowest(&words)
			set := w.bits[word]
			for _, row := range rows {
				set &= *s.at(row, span, word)
			}
			if set != 0 {
				return true
			}
		}
	}
	return false
}

// at is the word of nodes that are in a row for a span.
func (s *nowSets) at(row, span, word int) *uint64 {
	return &s.sets[(row*len(s.spans)+span)*s.words+word]
}

// span is the nodes that are in a row for the largest span up to a number of columns, by
// word.
func (s *nowSets) span(row, columns int) []uint64 {
	at := (row*len(s.spans) + int(s.of[columns])) * s.words
	return s.sets[at : at+s.words]
}

// pick leaves of some nodes of a word those that are in all of some rows for so many columns. It may leave nodes
// that are in them for a little less.
func (s *nowSets) pick(word int, set uint64, rows []int, end int) uint64 {
	for _, row := range rows {
		set &= *s.at(row, int(s.of[end]), word)
	}
	return set
}

// mark puts some nodes of a word into a row for the longest span within so many columns. They are in the shorter
// ones after spread.
func (s *nowSets) mark(word int, set uint64, row, columns int) {
	if columns > 0 {
		k := int(s.of[columns])
		*s.at(row, k, word) |= set
		s.notEmpty(row, k)[word/64] |= 1 << (word % 64)
	}
}

// spread puts the nodes that are in a row for a span into it for all shorter ones.
func (s *nowSets) spread(rows int) {
	for row := range rows {
		for k := len(s.spans) - 1; k > 0; k-- {
			to, from, marked := s.span(row, s.spans[k-1]), s.span(row, s.spans[k]), uint64(0)
			some := s.notEmpty(row, k-1)
			for i, words := range s.notEmpty(row, k) {
				marked |= some[i]
				some[i] |= words
			}
			if marked == 0 {
				copy(to, from)
				continue
			}
			for word, set := range from {
				to[word] |= set
			}
		}
	}
}

// add puts some nodes of a word into a row for so many columns.
func (s *nowSets) add(word int, set uint64, row, columns int) {
	for k := int(s.of[columns]); columns > 0 && k >= 0 && *s.at(row, k, word)&set != set; k-- {
		s.mark(word, set, row, s.spans[k])
	}
}

// cut takes some nodes of a word out of a row from a column on.
func (s *nowSets) cut(word int, set uint64, row, column int) {
	k := 0
	if column > 0 {
		k = int(s.of[column]) + 1
	}
	for ; k < len(s.spans); k++ {
		in := s.at(row, k, word)
		if *in&set == 0 {
			return // nor are they in the longer ones
		}
		if *in &^= set; *in == 0 {
			s.notEmpty(row, k)[word/64] &^= 1 << (word % 64)
		}
	}
}

// now is the level by which a node is in the sets of now: in none without a free core, since
// whoever starts takes some.
func (l level) now() level {
	if l.cores == 0 {
		return level{}
	}
	return l
}

// drawAllNow draws the sets of now.
func (g *grid) drawAllNow(f *finder) {
	g.now = f.nowRoom.emptied(g)
	for word := range g.now.words {
		g.markNow(f, word)
	}
	g.now.spread(g.rows)
	if len(f.setAside) > 0 {
		g.aside = f.asideRoom.emptied(g)
		for _, node := range f.setAside {
			g.drawFree(f, node, len(g.start), func(row, columns int) { g.aside.mark(node/64, 1<<(node%64), row, columns) })
		}
		g.aside.spread(g.rows)
	}
}

// markNow marks the nodes of a word. Most never have less than they have now: these are sorted by their level of each
// resource, and marked together.
func (g *grid) markNow(f *finder, word int) {
	f.byLevel = cleared(f.byLevel, g.rows+2)
	cores, memory, gpus := f.byLevel[:len(g.cores)+1], f.byLevel[len(g.cores)+1:][:len(g.memory)+1], f.byLevel[len(g.cores)+len(g.memory)+2:]
	var idle [2]uint64
	for node, next, end := word*64, 0, min(len(f.lines), word*64+64); node < end; node = next {
		next = f.twinsUntil(node, end)
		switch o, bit := &f.origins[node], members(node-word*64, next-word*64); {
		case !o.rises || f.lines[node].changed || f.isReserved(node):
			g.drawFree(f, node, g.unreservedFor(f, node), func(row, columns int) { g.now.mark(word, bit, row, columns) })
		case o.level.cores > 0:
			cores[o.level.cores] |= bit
			memory[o.level.memory] |= bit
			gpus[o.level.gpus] |= bit
			if o.level.idle {
				idle[1] |= bit
			}
		}
	}
	base := 0
	for _, at := range [...][]uint64{cores, memory, gpus, idle[:]} {
		set := uint64(0)
		for l := len(at) - 1; l > 0; l-- {
			if set |= at[l]; set != 0 {
				g.now.mark(word, set, base+l-1, gridColumns)
			}
		}
		base += len(at) - 1
	}
}

// unreservedFor is the number of columns before the next reservation of a node.
func (g *grid) unreservedFor(f *finder, node int) int {
	end := len(g.start)
	if f.reserved != nil {
		for _, r := range f.reserved[node] {
			if start, _, ok := r.Occurrence(f.now, never); ok {
				end = min(end, g.from(start))
			}
		}
	}
	return end
}

// drawFree tells for how many columns from now on, up to end, a node's line keeps it in each row.
func (g *grid) drawFree(f *finder, node, end int, mark func(row, columns int)) {
	ln := &f.lines[node]
	w := ln.width
	have := g.levelOf(node, ln.free[0], ln.free[1], ln.free[2:w]).now()
	for i := 1; i < len(ln.at) && have != (level{}); i++ {
		col := g.from(ln.at[i])
		if col >= end {
			break
		}
		if i+1 < len(ln.at) && g.from(ln.at[i+1]) == col {
			continue // it is over before a column begins
		}
		s := ln.free[i*w : (i+1)*w]
		less := have.least(g.levelOf(node, s[0], s[1], s[2:])).now()
		g.between(less, have, func(row int) { mark(row, col) })
		have = less
	}
	g.each(have, func(row int) { mark(row, end) })
}

// redrawNow draws one node anew.
func (g *grid) redrawNow(f *finder, node int) {
	bit := uint64(1) << (node % 64)
	g.lose(f, &loss{word: node / 64, had: g.top()}, bit)
	g.raise(f, node, bit)
}

// raiseNow puts into the sets of now what nodes have after a spot was given back to their lines.
func (g *grid) raiseNow(f *finder, s *spot) {
	for rest := s.placed; len(rest) > 0; {
		node, set := rest[0].Candidate, uint64(0)
		for ; len(rest) > 0 && rest[0].Candidate/64 == node/64 && f.alike(node, rest[0].Candidate) && f.lines[node].equal(&f.lines[rest[0].Candidate]); rest = rest[1:] {
			set |= 1 << (rest[0].Candidate % 64)
		}
		g.raise(f, node, set)
	}
}

// raise puts a set of a node's twins into all sets of now that its line allows.
func (g *grid) raise(f *finder, node int, set uint64) {
	g.drawFree(f, node, g.unreservedFor(f, node), func(row, columns int) { g.now.add(node/64, set, row, columns) })
	if f.isReserved(node) {
		g.drawFree(f, node, gridColumns, func(row, columns int) { g.aside.add(node/64, set, row, columns) })
	}
}
