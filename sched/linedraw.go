package sched

import (
	"muster/job"
	"muster/partition/placement"
)

// From one plan to the next most nodes are as they were, so their lines stay in the memory. A line is drawn anew if
// the node has other holds, a plan has changed the line, or the end of a hold has come. Neighbours of one likeness whose
// lines come out the same share them, and get them back after a plan without drawing.

// origin is what a line was drawn from.
type origin struct {
	host    *placement.Host
	version uint64   // of the node
	drawn   line     // as it was before a plan changed it; kept only of one that is shared
	until   job.Time // the last moment at which it would be drawn the same
	level   level    // by which the node is in the sets of now, if the line rises
	unowned bool     // it was seen that no user has the node alone
	rises   bool     // nothing ever gets less; worked out for a grid only
}

// newLines are empty lines for the nodes of a view. They lie in one stretch of memory, with room for some more segments.
func newLines(v *View, store *lineStore) []line {
	const spare = 4
	times, numbers := 0, 0
	for i := range v.Nodes {
		n := &v.Nodes[i]
		times += len(n.Allocs) + 1 + spare
		numbers += (len(n.Allocs) + 1 + spare) * (2 + len(n.Host.Kinds))
	}
	lines, at, free := make([]line, len(v.Nodes)), make([]job.Time, times), make([]int64, numbers)
	own := make([]segments, len(v.Nodes))
	for i := range v.Nodes {
		n := &v.Nodes[i]
		k := len(n.Allocs) + 1 + spare
		w := k * (2 + len(n.Host.Kinds))
		own[i] = segments{at: at[:0:k], free: free[:0:w], users: 1, store: store}
		lines[i].segments = &own[i]
		at, free = at[k:], free[w:]
	}
	return lines
}

// drawLines works out what running jobs leave free of each node.
func (f *finder) drawLines() {
	for word := range f.words {
		w := &f.words[word]
		first, end := f.view.nodesOfWord(word)
		if w.same && w.from <= f.now && f.now <= w.until {
			f.restoreLines(first, end)
		} else {
			w.until = never
			for i := first; i < end; i++ {
				w.until = min(w.until, f.renewLine(i))
			}
		}
		w.from = f.now
	}
}

// restoreLines makes the lines of some nodes what they were when they were drawn, but from now on.
func (f *finder) restoreLines(first, end int) {
	lines, now := f.lines[first:end], f.now
	var last *segments
	for i := range lines {
		l := &lines[i]
		if l.changed {
			if o := &f.origins[first+i]; o.drawn.segments != nil {
				l.copy(&o.drawn)
				l.changed = false
			} else {
				f.redrawLine(first+i, o.unowned)
			}
		}
		if l.segments != last {
			l.at[0], last = now, l.segments
		}
	}
}

// renewLine draws the line of a node if need be, and tells until when it would be drawn the same.
func (f *finder) renewLine(i int) job.Time {
	n, o := &f.view.Nodes[i], &f.origins[i]
	same := n.Version != 0 && n.Version == o.version && n.Host == o.host
	if same && f.words[i/64].from <= f.now && f.now <= o.until {
		f.restoreLines(i, i+1)
	} else {
		f.redrawLine(i, same && o.unowned)
	}
	return o.until
}

// redrawLine draws the line of a node anew. Those before it are up to date.
func (f *finder) redrawLine(i int, unowned bool) {
	n, l, o, now := &f.view.Nodes[i], &f.lines[i], &f.origins[i], f.now
	o.drawn.drop()
	f.drawLine(l, n)
	l.changed = false
	*o = origin{host: n.Host, version: n.Version, until: l.after(now) - overdue, unowned: unowned}
	if i > 0 && f.group[i] == f.group[i-1] && l.equal(&f.lines[i-1]) {
		before := &f.origins[i-1]
		l.copy(&f.lines[i-1])
		before.drawn.copy(l)
		o.drawn.copy(l)
		o.level, o.rises = before.level, before.rises
	} else if f.gridded {
		o.level, o.rises = f.scale.levelOf(i, l.free[0], l.free[1], l.free[2:l.width]).now(), l.falls(now, never) == never
	}
}

// drawLine works out the line of one node: what is free now, and a segment for each end.
func (f *finder) drawLine(l *line, n *Node) {
	all := n.Host.Total()
	l.begin(f.store, f.now, &all)
	for i := range n.Allocs {
		l.add(0, &n.Allocs[i].Resources, -1)
	}
	w, last := l.width, f.now
	for i := range n.Allocs {
		h := &n.Allocs[i]
		switch end := holdEnd(h.Until, f.now); {
		case end == never:
		case end < last: // the list is not sorted
			l.change(end, never, &h.Resources, 1)
		default:
			if end > last {
				l.at, last = append(l.at, end), end
				l.free = append(l.free, l.free[len(l.free)-w:]...)
			}
			l.add(len(l.at)-1, &h.Resources, 1)
		}
	}
}
