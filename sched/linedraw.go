package sched

import (
	"muster/job"
	"muster/partition"
)

// From one plan to the next most nodes are as they were, so their lines stay in the memory. A line is drawn anew if
// the node has other holds, a plan has changed the line, or the end of a hold has come.

// origin is what a line was drawn from.
type origin struct {
	host    *partition.Host
	version uint64   // of the node
	until   job.Time // the last moment at which it would be drawn the same
	level   level    // by which the node is in the sets of now, if the line rises
	unowned bool     // it was seen that no user has the node alone
	rises   bool     // nothing ever gets less; worked out for a grid only
}

// newLines are empty lines for the nodes of a view. They lie in one stretch of memory, with room for some more segments.
func newLines(v *View) []line {
	const spare = 4
	segments, numbers := 0, 0
	for i := range v.Nodes {
		n := &v.Nodes[i]
		segments += len(n.Holds) + 1 + spare
		numbers += (len(n.Holds) + 1 + spare) * (2 + len(n.Host.Kinds))
	}
	lines, at, free := make([]line, len(v.Nodes)), make([]job.Time, segments), make([]int64, numbers)
	for i := range v.Nodes {
		n := &v.Nodes[i]
		k := len(n.Holds) + 1 + spare
		w := k * (2 + len(n.Host.Kinds))
		lines[i] = line{at: at[:0:k], free: free[:0:w]}
		at, free = at[k:], free[w:]
	}
	return lines
}

// drawLines works out what running jobs leave free of each node.
func (f *finder) drawLines() {
	nodes, now := f.view.Nodes, f.now
	lines, origins := f.lines[:len(nodes)], f.origins[:len(nodes)]
	for i := range nodes {
		n, l, o := &nodes[i], &lines[i], &origins[i]
		same := n.Version != 0 && n.Version == o.version && n.Host == o.host
		if same && !l.changed && l.at[0] <= now && now <= o.until {
			l.at[0] = now
			continue
		}
		f.drawLine(l, n)
		l.changed = false
		*o = origin{host: n.Host, version: n.Version, until: l.after(now) - overdue, unowned: same && o.unowned}
		if f.gridded {
			o.level, o.rises = f.scale.levelOf(i, l.free[0], l.free[1], l.free[2:l.width]).now(), l.falls(now, never) == never
		}
	}
}

// drawLine works out the line of one node: what is free now, and a segment for each end.
func (f *finder) drawLine(l *line, n *Node) {
	all := n.Host.All()
	l.begin(f.now, &all)
	for i := range n.Holds {
		l.add(0, &n.Holds[i].Room, -1)
	}
	w, last := l.width, f.now
	for i := range n.Holds {
		h := &n.Holds[i]
		switch end := holdEnd(h.Until, f.now); {
		case end == never:
		case end < last: // the list is not sorted
			l.change(end, never, &h.Room, 1)
		default:
			if end > last {
				l.at, last = append(l.at, end), end
				l.free = append(l.free, l.free[len(l.free)-w:]...)
			}
			l.add(len(l.at)-1, &h.Room, 1)
		}
	}
}
