package sched

import (
	"math/bits"

	"muster/job"
)

// openings say with which columns a job's time may begin on each node, as changes of a set of nodes from column to
// column. What these nodes have for it together is noted in the same way (a difference array).
type openings struct {
	changes []change
	last    [gridColumns + 1]int32  // by column: its last change, from 1 on
	gain    [gridColumns + 1]supply // by column
	noted   int64                   // how often a node has come
	openNow
}

// openNow is what is open in the column that is tried.
type openNow struct {
	nodes    []uint64
	sum      supply
	together int   // so many nodes of one leaf are needed, see inFullestBlock
	inLeaf   []int // counted only if that is more than one
	leaves   int   // that have so many
}

// change is that some nodes of a word come into the set, or leave it.
type change struct {
	nodes  uint64
	word   int32
	before int32 // the change of the same column before this one, 0: none
}

// supply is a number of nodes, with what they have free for the whole of a job's time.
type supply struct {
	nodes int64
	totals
}

func (s *supply) add(o *supply) {
	s.nodes, s.cores, s.gpus = s.nodes+o.nodes, s.cores+o.cores, s.gpus+o.gpus
}

func (s supply) times(n int64) supply { return supply{s.nodes * n, totals{s.cores * n, s.gpus * n}} }

func (s *supply) covers(o *supply) bool {
	return s.nodes >= o.nodes && s.cores >= o.cores && s.gpus >= o.gpus
}

// begin forgets those of the last search.
func (o *openings) begin() {
	o.changes, o.noted = o.changes[:0], 0
	clear(o.last[:])
	clear(o.gain[:])
}

// firstWith is the first column of [from, end) in which enough is open; else it is end.
func (o *openings) firstWith(enough supply, from, end int) int {
	var sum supply
	for col := from; col < end; col++ {
		if sum.add(&o.gain[col]); sum.covers(&enough) {
			return col
		}
	}
	return end
}

// rewind goes before the first column.
func (o *openings) rewind(t *trial) {
	o.openNow = openNow{nodes: cleared(o.nodes, len(t.bits)), together: t.inFullestBlock(), inLeaf: o.inLeaf}
	if o.together > 1 {
		o.inLeaf = cleared(o.inLeaf, len(t.network.Leaves))
	}
}

// advance goes on to a column from the one before, and tells whether it is worth a try.
func (o *openings) advance(t *trial, col int) bool {
	o.sum.add(&o.gain[col])
	for i := o.last[col]; i != 0; i = o.changes[i-1].before {
		x := &o.changes[i-1]
		o.nodes[x.word] ^= x.nodes
		for set := x.nodes; set != 0 && o.together > 1; {
			i := lowest(&set)
			o.countIn(t.network.leaf[int(x.word)*64+i], o.nodes[x.word]&(1<<i) != 0)
		}
	}
	wanted := t.wanted()
	return o.sum.covers(&wanted) && (o.together <= 1 || o.leaves > 0)
}

// countIn counts a node of a leaf that has come or left.
func (o *openNow) countIn(leaf int, comes bool) {
	if comes {
		o.inLeaf[leaf]++
		o.leaves += int(bit(o.inLeaf[leaf] == o.together, 0))
		return
	}
	o.leaves -= int(bit(o.inLeaf[leaf] == o.together, 0))
	o.inLeaf[leaf]--
}

// opening notes when a node and its twins are open.
type opening struct {
	*finder
	node   int
	twins  uint64
	length job.Time // of the job
	end    int      // columns from here on are of no use
}

// columns are those with which the job may begin within a stretch of time: [first, behind). It is false if there are none.
func (x *opening) columns(from, to job.Time) (first, behind int, any bool) {
	if plus(from, x.length) > to {
		return 0, 0, false
	}
	if first, behind = x.grid.from(from), gridColumns; to != never {
		behind = x.grid.until(to - x.length + 1)
	}
	return first, behind, first < min(x.end, behind)
}

// note notes a stretch of time in which the nodes have room for a part of a trial's job.
func (x *opening) note(t *trial, from, to job.Time) {
	first, behind, any := x.columns(from, to)
	if !any {
		return
	}
	o, n := &x.openings, int64(bits.OnesCount64(x.twins))
	for _, col := range [...]int{first, behind} {
		o.changes = append(o.changes, change{x.twins, int32(x.node / 64), o.last[col]})
		o.last[col] = int32(len(o.changes))
	}
	o.gain[first].nodes += n
	o.gain[behind].nodes -= n
	o.noted += n
	if t.totals.cores > 0 {
		x.layers(coresIn, from, to, 0, func(col int, amount int64) { o.gain[col].cores += n * amount })
	}
	if t.totals.gpus > 0 {
		x.layers(x.gpusIn, from, to, 0, func(col int, amount int64) { o.gain[col].gpus += n * amount })
	}
}

// layers tells by how much the least that the node has during the job's time changes with each column, beyond a floor
// that it has all through a stretch: first the layer that lasts as long as the stretch, then those on top of it.
func (x *opening) layers(of resource, from, to job.Time, floor int64, gain func(col int, amount int64)) {
	first, behind, any := x.columns(from, to)
	if !any {
		return
	}
	l := x.line(x.node)
	amount := func(seg int) int64 { return of(x.node, l.free[seg*l.width:]) }
	low, high := l.segment(from), l.segment(to-1)
	least := amount(low)
	for seg := low + 1; seg <= high; seg++ {
		least = min(least, amount(seg))
	}
	least = max(least, floor)
	gain(first, least-floor)
	gain(behind, floor-least)
	for seg := low; seg <= high; seg++ {
		begin := seg
		for seg <= high && amount(seg) > least {
			seg++
		}
		if until := to; seg > begin {
			if seg <= high {
				until = l.at[seg]
			}
			x.layers(of, max(from, l.at[begin]), until, least, gain)
		}
	}
}
