package sched

import (
	"cmp"

	"muster/job"
)

// Most plans look for few later starts: for the jobs that are new, and for those whose promises move. Drawing the
// sets by column and keeping them up would cost more than these searches. So the first ones of a plan read the line of
// each node once, and note with which columns it could begin to hold its part of the job. They find what a sweep would.

// DefaultScans is how many searches of a plan do so when the budget does not say: more than a controller makes. Lines
// grow with each planned start, so a plan for a whole queue goes on with the sets.
const DefaultScans = 3000

// openings are the columns with which a window may begin on each node, as changes of a set of nodes.
type openings struct {
	changes []change
	last    [gridColumns + 1]int32 // by column: its last change, from 1 on
	gain    [gridColumns + 1]int32 // by column: how many nodes come, less those that leave
	nodes   []uint64               // the set in the column that is tried
	inLeaf  []int32                // the same, counted by leaf
}

// change is that a node comes into the set, or leaves it.
type change struct {
	node   int32
	before int32 // the change of the same column before this one, 0: none
}

// scans tells whether the next search for a trial is a scan. Its totals are summed up on the sets alone.
func (f *finder) scans(t *trial) bool {
	return f.scanned < cmp.Or(f.budget.Scans, DefaultScans) && t.totals == totals{}
}

// scan is sweep on the lines of the picture that the search goes by.
func (f *finder) scan(t *trial) (spot, bool) {
	g := f.grid
	from, last := max(g.from(t.after), f.provenWithoutSets(t)), g.until(cmp.Or(t.before, never))
	if from >= last {
		return spot{}, false
	}
	f.scanned++
	t.reached()
	// Nodes that are just enough in number most often do. If they do not, it looks ever further.
	for enough := t.least; !f.spent(); enough *= 16 {
		if from = f.firstLicensed(t, from, last); from == last {
			break
		}
		end := f.findOpenings(t, from, last, enough)
		if s, col, ok := f.tryOpenings(t, from, min(last, end+t.firstWillDo())); ok {
			t.after = s.start
			f.prove(t, col)
			return s, true
		}
		from = end
	}
	return spot{}, false
}

// firstLicensed is the first column of [from, end) from which on a job of a trial has its licences; else it is end.
func (f *finder) firstLicensed(t *trial, from, end int) int {
	for ; from < end; from++ {
		start := f.grid.start[from]
		if _, ok := f.licensesAt(t, start, endOf(start, t.limit)); ok {
			break
		}
	}
	return from
}

// firstWillDo is 1 if a job of the trial takes the first nodes that are open, so that the others need not be known
// of the column in which there are enough; else it is 0.
func (t *trial) firstWillDo() int {
	return int(bit(t.plain && (t.need.MaxNodes == 1 || t.need.Tasks == 0), 0))
}

// findOpenings notes the openings of a trial's nodes in columns [from, end). Once so many nodes are known to be open
// in one column it leaves out those behind that. It returns the first column of which not all are noted.
func (f *finder) findOpenings(t *trial, from, end, enough int) int {
	o, g := &f.openings, f.grid
	o.changes = o.changes[:0]
	clear(o.last[:])
	clear(o.gain[:])
	count := 2 * enough // so many changes must there be before the open nodes are counted again
	for word := t.low; word <= t.high && from < end; word++ {
		for set := f.worthReading(t, word, t.bits[word], g.start[end-1]); set != 0; {
			if f.readLine(t, word*64+lowest(&set), from, end); len(o.changes) < count {
				continue
			}
			count = len(o.changes) + 1 + enough/2
			if end = min(end, o.firstWith(enough, from, end)+1-t.firstWillDo()); end == from {
				break
			}
			set = f.worthReading(t, word, set, g.start[end-1])
		}
	}
	return end
}

// readLine notes the openings of one node that begin in columns [from, end).
func (f *finder) readLine(t *trial, node, from, end int) {
	f.steps++
	g, l := f.grid, f.line(node)
	want, length, latest := t.min, t.length(), g.start[end-1]
	if want.cores = max(1, want.cores); t.floor.idle {
		want.cores = max(want.cores, g.own[node].all)
	}
	if want.gpus > 0 {
		want.kinds = g.own[node].gpus
	}
	for begin, until := l.lasts(g.start[from], latest, length, &want); begin != never; begin, until = l.lasts(until, latest, length, &want) {
		f.noteOpenings(node, begin, until, length, end)
	}
}

// noteOpenings notes the windows, of those that begin before a column, that lie in a stretch of time in which a node
// has room, and in no reservation.
func (f *finder) noteOpenings(node int, from, to, length job.Time, end int) {
	g := f.grid
	for from < to && from <= g.start[end-1] {
		until, blocked := f.heldFor(node, from)
		until = min(until, to)
		if !blocked && plus(from, length) <= until {
			first, behind := g.from(from), gridColumns
			if until != never {
				behind = g.until(until - length + 1)
			}
			if first < min(end, behind) {
				f.openings.note(node, first, 1)
				f.openings.note(node, behind, -1)
			}
		}
		from = until
	}
}

func (o *openings) note(node, col int, gain int32) {
	o.changes = append(o.changes, change{int32(node), o.last[col]})
	o.last[col] = int32(len(o.changes))
	o.gain[col] += gain
}

// firstWith is the first column of [from, end) in which so many nodes are open; else it is end.
func (o *openings) firstWith(nodes, from, end int) int {
	for col := from; col < end; col++ {
		if nodes -= int(o.gain[col]); nodes <= 0 {
			return col
		}
	}
	return end
}

// tryOpenings places a job of a trial in the first column of [from, end) in which the open nodes will do.
func (f *finder) tryOpenings(t *trial, from, end int) (s spot, col int, ok bool) {
	o := &f.openings
	o.nodes = cleared(o.nodes, len(t.bits))
	together := t.inFullestBlock()
	if together > 1 {
		o.inLeaf = cleared(o.inLeaf, len(t.network.Leaves))
	}
	f.open = o.nodes
	defer func() { f.open = nil }()
	open, leaves := 0, 0 // the latter have enough nodes together
	for col = from; col < end && !f.spent(); col++ {
		open += int(o.gain[col])
		for i := o.last[col]; i != 0; i = o.changes[i-1].before {
			node := int(o.changes[i-1].node)
			o.nodes[node/64] ^= 1 << (node % 64)
			if together > 1 {
				leaves += o.countIn(t.network.leaf[node], node, together)
			}
		}
		if open < t.least || together > 1 && leaves == 0 {
			continue
		}
		if s, ok = f.at(t, f.grid.start[col], t.limit, false); ok {
			break
		}
	}
	return s, col, ok
}

// countIn counts a node that has just come or left. It is 1 if its leaf has so many nodes by that, -1 if it no longer has.
func (o *openings) countIn(leaf, node, nodes int) int {
	had := bit(int(o.inLeaf[leaf]) >= nodes, 0)
	o.inLeaf[leaf] += 2*int32(o.nodes[node/64]>>(node%64)&1) - 1
	return int(bit(int(o.inLeaf[leaf]) >= nodes, 0)) - int(had)
}
