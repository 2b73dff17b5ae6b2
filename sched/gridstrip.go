package sched

import "math/bits"

// Nodes come into a row and leave it a few times in hundreds of columns. So columns are grouped in runs, and
// single columns are written and read only for the nodes that come or leave within a run.

const (
	runLength = 16 // columns
	gridRuns  = (gridColumns + runLength - 1) / runLength
)

// strip says which nodes of a word are in one row, column by column.
type strip struct {
	runs    *[gridRuns]run
	columns *[gridRuns][runLength]uint64 // bits count for the nodes of run.partly alone
}

// run is the nodes that are in a row in all of its columns, and others that may be in some.
type run struct{ always, partly uint64 }

// sheet is the memory of strips. Their runs lie together, since these are read most.
type sheet struct {
	runs    [][gridRuns]run
	columns [][gridRuns][runLength]uint64
}

// resize makes room for so many strips, which are not drawn, and returns the sheet.
func (s *sheet) resize(strips int) *sheet {
	s.runs, s.columns = roomFor(s.runs, strips), roomFor(s.columns, strips)
	return s
}

// strip is that of a word of nodes and a row.
func (g *grid) strip(word, row int) strip {
	at := row*len(g.dips) + word
	return strip{&g.sets.runs[at], &g.sets.columns[at]}
}

// at is the nodes that are in the row in a column.
func (s strip) at(col int) uint64 {
	r := s.runs[col/runLength]
	return r.always | r.partly&s.columns[col/runLength][col%runLength]
}

// steady tells whether a node is in the row in a column, and the first column in which that is not so, or end.
func (s strip) steady(bit uint64, col, end int) (in bool, until int) {
	was := s.at(col) & bit
	for col < end && s.at(col)&bit == was {
		if s.runs[col/runLength].partly&bit == 0 {
			col |= runLength - 1
		}
		col++
	}
	return was != 0, min(col, end)
}

// put puts some nodes into the row in columns [first, end), or takes them out.
func (s strip) put(set uint64, first, end int, in bool) {
	to := uint64(0)
	if in {
		to = set
	}
	for k := first / runLength; k*runLength < end; k++ {
		r := &s.runs[k]
		low, high := max(0, first-k*runLength), min(runLength, end-k*runLength)
		if high-low == runLength {
			*r = run{r.always&^set | to, r.partly &^ set}
			continue
		}
		columns := &s.columns[k]
		if fresh := set &^ r.partly; fresh != 0 {
			for i := range columns {
				columns[i] = columns[i]&^fresh | r.always&fresh
			}
			*r = run{r.always &^ set, r.partly | set}
		}
		for i := low; i < high; i++ {
			columns[i] = columns[i]&^set | to
		}
	}
}

// count adds how many nodes of a set are in the row to a tally.
func (s strip) count(set uint64, into *tally) {
	before := 0
	for k, r := range s.runs {
		always := bits.OnesCount64(r.always & set)
		into.change[k*runLength] += int32(always - before)
		before = always
		if some := r.partly & set; some != 0 {
			sum := (*[runLength]int32)(into.sum[k*runLength:])
			for i, in := range &s.columns[k] {
				sum[i] += int32(bits.OnesCount64(in & some))
			}
		}
	}
	into.stale = true
}

// marks are the columns with which nodes of a word come into a row or leave it.
type marks struct {
	runs    uint32 // those with a mark behind their first column
	first   [gridRuns]uint64
	columns [gridRuns][runLength]uint64 // but for the first
}

// toggle marks a column for some nodes.
func (m *marks) toggle(set uint64, col int) {
	k, i := uint(col)/runLength, uint(col)%runLength
	if i == 0 {
		m.first[k] ^= set
		return
	}
	m.runs |= 1 << k
	m.columns[k][i] ^= set
}

// draw draws a strip anew from marks, and leaves these empty.
func (s strip) draw(m *marks) {
	in := uint64(0)
	for k := range s.runs {
		in ^= m.first[k]
		always, ever := in, in
		if m.runs&(1<<k) != 0 {
			for i, mark := range &m.columns[k] {
				in ^= mark
				s.columns[k][i], always, ever = in, always&in, ever|in
			}
			clear(m.columns[k][:])
		}
		s.runs[k] = run{always, ever &^ always}
	}
	clear(m.first[:])
	m.runs = 0
}

// pick lists the nodes of a word that are in all of some rows during columns
// [first, end). A window that begins at first or later, but before next, has no
// other nodes of the word.
func (g *grid) pick(word int, set uint64, rows []int, first, end int) (in uint64, next int) {
	if first == 0 && end > 0 {
		return g.now.pick(word, set, rows, end), 1
	}
	next = len(g.start)
	for _, row := range rows {
		s := g.strip(word, row)
		for col := end - 1; col >= first; col = col&^(runLength-1) - 1 {
			k := col / runLength
			r := s.runs[k]
			if set&^r.always == 0 {
				continue
			}
			if left := set & (r.always | r.partly); left != set {
				set, next = left, min(next, col+1)
			}
			for at, from := col, max(first, k*runLength); at >= from && set&r.partly != 0; at-- {
				if left := set & (r.always | s.columns[k][at%runLength]); left != set {
					set, next = left, min(next, at+1)
				}
			}
			if set == 0 {
				return 0, next
			}
		}
	}
	return set, next
}
