package sched

import (
	"muster/job"
	"muster/partition/placement"
)

// This file takes out of the sets of the grid what a plan gives away.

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
func (g *grid) levels(node int, free []int64, r *placement.Resources, sign int) (now, had level) {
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
		word, bit := p.Candidate/64, uint64(1)<<(p.Candidate%64)
		for rest = rest[1:]; len(rest) > 0 && rest[0].Candidate/64 == word && f.lines[p.Candidate].segments == f.lines[rest[0].Candidate].segments &&
			f.alike(p.Candidate, rest[0].Candidate) && sameAmount(&p.Resources, &rest[0].Resources); rest = rest[1:] {
			bit |= 1 << (rest[0].Candidate % 64)
		}
		if *g.now.at(0, 0, word)&bit == 0 && (!f.isReserved(p.Candidate) || *g.aside.at(0, 0, word)&bit == 0) {
			continue
		}
		g.stretches(&f.lines[p.Candidate], s.start, s.end, func(first, _ int, free []int64) {
			now, had := g.levels(p.Candidate, free, &p.Resources, -1)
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
