package sched

// A job without a promise that comes ahead of others with one looks at the free picture: they may have to
// make room for it (see promises). The sets of the grid are of the kept picture. Most plans have few jobs
// in that place, and these scan the lines. But where one takes what many had been promised, all of these come
// to be in that place. Then they share a grid of their own.

// sweepAhead is sweep for such a job.
func (f *finder) sweepAhead(t *trial) (spot, bool) {
	if t.after <= f.now {
		if s, ok := f.at(t, f.now, t.limit, false); ok {
			return s, true
		}
	}
	shared, after := f.grid, t.after
	t.after, f.grid = max(after, f.grid.start[1]), f.frontGrid()
	s, ok := f.sweepColumns(t)
	if f.grid = shared; !ok {
		t.after = after
	}
	return s, ok
}

// frontGrid is the grid of the free picture. Its sets of now are never asked for.
func (f *finder) frontGrid() *grid {
	if f.front == nil {
		g := f.grid
		f.front = &grid{start: g.start, zones: g.zones, scale: g.scale, ends: g.ends, free: true}
	}
	return f.front
}
