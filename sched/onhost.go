package sched

import (
	"slices"

	"muster/job"
)

// Without the grid a search asks each node when it has room for a part of a job. Most nodes are like their neighbours,
// and empty or full, so the last answers are kept.

// onHost is what is known of a job's least part on hosts of one likeness.
type onHost struct {
	group         int32 // the likeness, from 1 on
	tasks         int
	cores, memory int64
	known         bool // it can be said in cores and memory
	fit, unfit    seen // else the last segments that had room, and had none
}

// firstRoom is the earliest start, from one time up to another, of a stretch of time in which a node has room for some
// part of a job; else it is never. looks are the segments that were looked at.
func (f *finder) firstRoom(t *trial, node int, from, length, latest job.Time) (start job.Time, looks int) {
	x, h := &t.onHost, f.view.Nodes[node].Host
	tasks := leastTasks(t.need)
	if t.need.Tasks > 0 && len(t.nodes) == 1 { // all of it has to be here
		tasks = t.need.Tasks
	}
	if x.group != f.group[node]+1 || x.tasks != tasks {
		cores, memory, known := t.need.MinFree(h, tasks, &t.cost)
		*x = onHost{group: f.group[node] + 1, tasks: tasks, cores: int64(cores), memory: memory, known: known}
	}
	l := f.line(node)
	start = from
	for i := l.segment(from); i < len(l.at) && l.at[i] < plus(start, length); i++ {
		looks++
		if free := l.free[i*l.width:]; x.known && free[0] >= x.cores && free[1] >= x.memory || !x.known && f.hasRoom(t, node, l, i) {
			continue
		}
		if i+1 == len(l.at) || l.at[i+1] > latest {
			return never, looks
		}
		start = max(from, l.at[i+1])
	}
	return start, looks
}

// hasRoom tells whether a segment of a node's line has room for the least part of a job.
func (f *finder) hasRoom(t *trial, node int, l *line, segment int) bool {
	x, free := &t.onHost, l.free[segment*l.width:][:l.width]
	switch {
	case len(free) > len(x.fit.free):
	case x.fit.is(free):
		return true
	case x.unfit.is(free):
		return false
	}
	l.room(segment, &f.room)
	fits, last := t.need.Capacity(f.view.Nodes[node].Host, &f.room, x.tasks, &t.cost) >= x.tasks, &x.unfit
	if fits {
		last = &x.fit
	}
	last.width = copy(last.free[:], free)
	return fits
}

// seen is a copy of a segment of a node with few kinds of devices.
type seen struct {
	free  [4]int64
	width int
}

func (s *seen) is(free []int64) bool { return slices.Equal(s.free[:s.width], free) }

// tooFew is tooFull for jobs that ask for several nodes and the same of each: whether too few have room for a stretch
// of time.
func (f *finder) tooFew(t *trial, from, to job.Time) bool {
	if t.need.Tasks > 0 || t.need.MinNodes < 2 || f.joining || f.sharded || f.poolOf(t).hasParts() {
		return false
	}
	missing := t.need.MinNodes
	for _, node := range t.nodes {
		if start, _ := f.firstRoom(t, node, from, to-from, from); start == from {
			if missing--; missing == 0 {
				return false
			}
		}
	}
	return true
}
