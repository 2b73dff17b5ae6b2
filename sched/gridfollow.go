package sched

import (
	"muster/job"
	"muster/partition"
)

// This file keeps the sets of the grid up with the lines.

// stretches goes through the columns of a stretch of time in runs with the same free, by the line
// of a node.
func (g *grid) stretches(ln *line, from, to job.Time, visit func(first, end int, free []int64)) {
	first, end := g.from(from), g.until(to)
	if first >= end {
		return
	}
	w := ln.width
	i := ln.segment(g.start[first])
	for col := first; col < end; {
		for i+1 < len(ln.at) && ln.at[i+1] <= g.start[col] {
			i++
		}
		stop := end
		if i+1 < len(ln.at) {
			stop = min(end, g.from(ln.at[i+1]))
		}
		visit(col, stop, ln.free[i*w:(i+1)*w])
		col = stop
	}
}

// levels are those of a node with so much free, and before r was taken off, or with sign 1 given
// back.
func (g *grid) levels(node int, free []int64, r *partition.Room, sign int) (now, had level) {
	gpus, own := int64(0), &g.own[node]
	for _, k := range own.gpus {
		gpus += free[2+k]
		if k < len(r.Devices) {
			gpus -= int64(sign) * r.Devices[k]
		}
	}
	cores, memory := free[0]-int64(sign*r.Cores), free[1]-int64(sign)*r.MemoryMB
	return g.levelOf(node, free[0], free[1], free[2:]), level{
		cores: step(g.cores, cores), memory: step(g.memory, memory), gpus: step(g.gpus, gpus), idle: cores >= own.all,
	}
}

// loss is that nodes of a word have come down from one level to another, from a column on.
type loss struct {
	word, column int
	had, now     level
}

// lowerNow takes out of the sets of now what nodes no longer have after a spot was taken off their lines.
// Neighbours that lose the same are taken out together.
func (g *grid) lowerNow(f *finder, s *spot) {
	last, same := loss{}, uint64(0)
	for rest := s.placed; len(rest) > 0; {
		p := &rest[0]
		word, bit := p.At/64, uint64(1)<<(p.At%64)
		for rest = rest[1:]; len(rest) > 0 && rest[0].At/64 == word && f.lines[p.At].segments == f.lines[rest[0].At].segments &&
			f.alike(p.At, rest[0].At) && sameAmount(&p.Room, &rest[0].Room); rest = rest[1:] {
			bit |= 1 << (rest[0].At % 64)
		}
		if *g.now.at(0, 0, word)&bit == 0 && (!f.isReserved(p.At) || *g.aside.at(0, 0, word)&bit == 0) {
			continue
		}
		g.stretches(&f.lines[p.At], s.start, s.end, func(first, _ int, free []int64) {
			now, had := g.levels(p.At, free, &p.Room, -1)
			if l := (loss{word, first, had.now(), now.now()}); l != last {
				g.lose(f, &last, same)
				last, same = l, 0
			}
			same |= bit
		})
	}
	g.lose(f, &last, same)
}

func (g *grid) lose(f *finder, l *loss, set uint64) {
	g.between(l.now, l.had, func(row int) {
		g.now.cut(l.word, set, row, l.column)
		if len(f.setAside) > 0 {
			g.aside.cut(l.word, set, row, l.column)
		}
	})
}

// isReserved tells whether there are reservations of a node.
func (f *finder) isReserved(node int) bool { return f.reserved != nil && len(f.reserved[node]) > 0 }

// later keeps the sets by column up with a spot that the kept picture has given away, or with sign 1
// has back. A job gives the room of its promise back to look for something better and most often takes
// it again, so that is put off until somebody looks at the sets or something else changes.
func (g *grid) later(f *finder, s *spot, sign int) {
	if sign > 0 && g.sets != nil {
		g.due = *s
		return
	}
	g.follow(f, s, sign)
}

// catchUp does what later has put off. It comes before any other change of the kept picture.
func (g *grid) catchUp(f *finder) {
	if s := g.due; s.placed != nil {
		g.due = spot{}
		g.follow(f, &s, 1)
	}
}

// taken tells whether a spot that is about to be given away is the one that was put off, so that the
// sets need not follow.
func (g *grid) taken(f *finder, s *spot, sign int) bool {
	if d := &g.due; sign < 0 && len(d.placed) > 0 && len(d.placed) == len(s.placed) && &d.placed[0] == &s.placed[0] && d.start == s.start && d.end == s.end {
		g.due = spot{}
		return true
	}
	g.catchUp(f)
	return false
}

// follow keeps the sets by column up with a spot that was taken off the lines of the kept picture, or with sign 1
// given back. Twins of which it takes the same are followed together.
func (g *grid) follow(f *finder, s *spot, sign int) {
	if g.sets == nil {
		return
	}
	dips := sign < 0 && !g.begins(s.start)
	for rest := s.placed; len(rest) > 0; {
		p := &rest[0]
		word, set := p.At/64, uint64(1)<<(p.At%64)
		for rest = rest[1:]; len(rest) > 0 && rest[0].At/64 == word && sameAmount(&p.Room, &rest[0].Room) && g.twins(f, p.At, rest[0].At); rest = rest[1:] {
			set |= 1 << (rest[0].At % 64)
		}
		if !g.drawn.words[word] {
			continue
		}
		if dips {
			g.dips[word] |= set
		}
		g.stretches(g.line(f, p.At), s.start, s.end, func(first, end int, free []int64) {
			now, had := g.levels(p.At, free, &p.Room, sign)
			g.unreserved(f, p.At, first, end, func(first, end int) {
				g.between(now, had, func(row int) { g.move(f, word, set, row, first, end, -1) })
				g.between(had, now, func(row int) { g.move(f, word, set, row, first, end, 1) })
			})
		})
	}
}

// unreserved goes through the columns of [first, end) in which no reservation holds a node.
func (g *grid) unreserved(f *finder, node, first, end int, visit func(first, end int)) {
	for first < end {
		until, blocked := f.heldFor(node, g.start[first])
		next := min(end, g.from(until))
		if !blocked {
			visit(first, next)
		}
		first = next
	}
}

// move puts nodes of a word that were not there into a row in columns [first, end), or with sign -1 takes out some
// that were.
func (g *grid) move(f *finder, word int, set uint64, row, first, end, sign int) {
	g.strip(word, row).put(set, first, end, sign > 0)
	f.recount(g, word, set, row, first, end, sign)
}

// redraw draws a node's columns anew.
func (g *grid) redraw(f *finder, node int, from, to job.Time) {
	if g.sets == nil || !g.drawn.words[node/64] {
		return
	}
	word, bit := node/64, uint64(1)<<(node%64)
	if g.dipsIn(g.line(f, node)) {
		g.dips[word] |= bit
	}
	g.walk(f, node, g.from(from), g.until(to), func(first, end int, l level) {
		correct := func(row, sign int) {
			for col := first; col < end; {
				in, until := g.strip(word, row).steady(bit, col, end)
				if in != (sign > 0) {
					g.move(f, word, bit, row, col, until, sign)
				}
				col = until
			}
		}
		g.each(l, func(row int) { correct(row, 1) })
		g.between(l, g.top(), func(row int) { correct(row, -1) })
	})
}
