package sched

import (
	"cmp"
	"math/bits"

	"muster/job"
)

// On a large cluster a later start is found by a scan. It reads the lines that are worth it (outline.go), notes with which
// columns each node could begin to hold its part of the job (openings.go), and tries the columns in which that is enough.

// scan finds the first column at whose beginning a job of the trial can start.
func (f *finder) scan(t *trial) (spot, bool) {
	g := f.grid
	from, last := max(g.from(t.after), f.proven(t)), g.until(cmp.Or(t.before, never))
	// What is just enough most often does. If not, it looks ever further.
	for enough := t.wanted(); !f.spent(); enough = enough.times(16) {
		if from = f.firstLicensed(t, from, last); from >= last {
			break
		}
		complete, end := f.findOpenings(t, from, last, enough)
		if s, col, ok := f.tryOpenings(t, from, end); ok {
			t.after = s.start
			f.prove(t, col)
			return s, true
		}
		from = complete
	}
	return spot{}, false
}

// wanted is the least that must be open for a job of the trial.
func (t *trial) wanted() supply { return supply{int64(t.least), t.totals} }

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

// takesTheFirst tells whether a job of the trial takes the first nodes that are open, so that the others need not be
// known of a column in which there are enough.
func (t *trial) takesTheFirst() bool { return t.plain && (t.need.MaxNodes == 1 || t.need.Tasks <= 1) }

// findOpenings notes the openings of a trial's nodes in columns [from, last). Once enough is known to be open in one column
// it leaves out those behind that. The columns before end are worth a try, and of those before complete all is noted.
func (f *finder) findOpenings(t *trial, from, last int, enough supply) (complete, end int) {
	o, g, length := &f.openings, f.grid, t.length()
	o.begin()
	complete, end = last, last
	count := enough.nodes // so many must have been noted before they are summed up again
	for word := t.low; word <= t.high && from < complete; word++ {
		for set := f.worthReading(t, word, t.bits[word], g.start[complete-1], length); set != 0; {
			node := word*64 + bits.TrailingZeros64(set)
			if f.readLine(t, node, f.twinsOf(word, &set), from, complete); o.noted < count {
				continue
			}
			count = o.noted + 1 + o.noted/8
			col := o.firstWith(enough, from, complete)
			if col == complete {
				continue
			}
			if complete, end = col+1, col+1; t.takesTheFirst() {
				complete = col
			}
			if complete == from {
				break
			}
			set = f.worthReading(t, word, set, g.start[complete-1], length)
		}
	}
	return complete, end
}

// twinsOf takes the lowest node out of a set of a word, and the next ones that are alike and have an equal line. Whether they
// share it depends on the memory, and steps must not.
func (f *finder) twinsOf(word int, set *uint64) uint64 {
	first := word*64 + bits.TrailingZeros64(*set)
	l, twins := f.line(first), uint64(1)<<lowest(set)
	for *set != 0 {
		if next := word*64 + bits.TrailingZeros64(*set); !l.equal(f.line(next)) || !f.alike(first, next) {
			break
		}
		twins |= 1 << lowest(set)
	}
	return twins
}

// readLine notes the openings that begin in columns [from, end) of a node, and of a set of its twins.
func (f *finder) readLine(t *trial, node int, twins uint64, from, end int) {
	f.steps++
	g, l := f.grid, f.line(node)
	want, length, latest := t.min, t.length(), g.start[end-1]
	if want.cores = max(1, want.cores); t.floor.idle {
		want.cores = max(want.cores, g.own[node].all)
	}
	if want.gpus > 0 {
		want.kinds = g.own[node].gpus
	}
	x := opening{finder: f, node: node, twins: twins, length: length, end: end}
	for at, until := l.lasts(max(g.start[from], f.readFrom(t, node)), latest, length, &want); at != never; at, until = l.lasts(until, latest, length, &want) {
		for at < until && at <= latest {
			next, blocked := f.heldFor(node, at)
			if next = min(next, until); !blocked {
				x.note(t, at, next)
			}
			at = next
		}
	}
}

// tryOpenings places a job of a trial in the first column of [from, end) in which the open nodes will do.
func (f *finder) tryOpenings(t *trial, from, end int) (s spot, col int, ok bool) {
	o := &f.openings
	o.rewind(t)
	f.open = o.nodes
	defer func() { f.open = nil }()
	for col = from; col < end && !f.spent(); col++ {
		if !o.advance(t, col) {
			continue
		}
		if s, ok = f.at(t, f.grid.start[col], t.limit, false); ok {
			break
		}
	}
	return s, col, ok
}

// openIn lists the nodes of a word that have free what a trial needs of each, for a later stretch of time.
func (f *finder) openIn(t *trial, word int, from, to job.Time) (open uint64) {
	if f.open != nil {
		return f.open[word]
	}
	for set := f.worthReading(t, word, t.bits[word], from, to-from); set != 0; {
		node := word*64 + bits.TrailingZeros64(set)
		if twins := f.twinsOf(word, &set); f.stays(t, node, from, to) {
			open |= twins
		}
	}
	return open
}
