package sched

import (
	"slices"

	"muster/job"
	"muster/partition/placement"
)

// A job of many nodes leaves the same free on all of them. So alike nodes share the segments of equal lines: what
// a spot takes of them is worked out once, and who has asked one need not ask the next. A line gets segments of its
// own only when it changes and the others do not.

// segments are what one or more lines say: each from its time to the next one's, the last for ever.
type segments struct {
	at    []job.Time
	free  []int64 // width numbers for each segment: cores, MB, then each kind of device
	width int
	users int        // lines that have them
	store *lineStore // that they are from
}

// lineStore has the memory for the segments of some lines.
type lineStore struct {
	spare []*segments
	// changesNow is another number, from 1 on, whenever one of these lines may have something else free now.
	changesNow uint64
}

// next are segments to be overwritten, which no line has yet.
func (st *lineStore) next() *segments {
	last := len(st.spare) - 1
	if last < 0 {
		return &segments{store: st}
	}
	s := st.spare[last]
	st.spare = st.spare[:last]
	return s
}

// fork takes so many users from segments, and makes a copy for them.
func (l *segments) fork(users int) *segments {
	c := l.store.next()
	c.at, c.free, c.width = append(c.at[:0], l.at...), append(c.free[:0], l.free...), l.width
	c.users, l.users = users, l.users-users
	return c
}

// drop leaves a line without segments.
func (l *line) drop() {
	s := l.segments
	if s == nil {
		return
	}
	s.store.changesNow++
	if s.users--; s.users == 0 {
		s.store.spare = append(s.store.spare, s)
	}
	l.segments = nil
}

// copy makes a line the same as another one.
func (l *line) copy(from *line) {
	s := from.segments
	s.users++
	l.drop()
	l.segments = s
}

// changeAll is change for the nodes of a spot, as far as their lines have segments.
func changeAll(lines []line, s *spot, sign int) {
	for rest := s.placed; len(rest) > 0; {
		p, n := &rest[0], 1
		shared := lines[p.Candidate].segments
		for n < len(rest) && lines[rest[n].Candidate].segments == shared && rest[n].Candidate > rest[n-1].Candidate && sameAmount(&p.Resources, &rest[n].Resources) {
			n++
		}
		if shared != nil {
			if shared.users > n {
				shared = shared.fork(n)
			}
			shared.apply(s.start, s.end, &p.Resources, sign)
			for i := range n {
				lines[rest[i].Candidate] = line{segments: shared, changed: true}
			}
		}
		rest = rest[n:]
	}
}

func sameAmount(a, b *placement.Resources) bool {
	return a.Cores == b.Cores && a.MemoryMB == b.MemoryMB && slices.Equal(a.Devices, b.Devices)
}

// sharesLine tells whether two nodes are alike and share their segments, in the picture that the search goes by.
func (f *finder) sharesLine(a, b int) bool {
	return f.line(a).segments == f.line(b).segments && (f.reserved == nil || f.alike(a, b))
}

// twinsUntil is the first node behind one, and before another, that is not alike or does not share its segments in the
// free picture.
func (f *finder) twinsUntil(node, end int) int {
	lines, next := f.lines[:end], node+1
	for s := lines[node].segments; next < end && lines[next].segments == s && (f.reserved == nil || f.alike(node, next)); {
		next++
	}
	return next
}
