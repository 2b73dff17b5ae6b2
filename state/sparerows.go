package state

// rowPool recycles the job rows that a simulation has replaced, so that long runs need little
// memory. Rows that belong to a published snapshot may have readers and are never recycled.
type spareRows struct {
	free   []*jobRow
	newest []*jobRow // replaced since the last call to Changes, and not reported yet
	told   []*jobRow // reported by the last call to Changes; readable until the next call
}

// get returns a row for the caller to overwrite.
func (s *spareRows) next() *jobRow {
	last := len(s.free) - 1
	if last < 0 {
		return new(jobRow)
	}
	r := s.free[last]
	s.free = s.free[:last]
	return r
}

// retireRow schedules a row that has left the job table for recycling, unless a published snapshot
// or the outbox refers to it.
func (t *tables) replaced(r *jobRow) {
	if t.followed == nil || r == nil || r.made != t.epoch {
		return
	}
	if first, _ := t.work.OutboxRange(); r.out < first {
		t.spareRows.newest = append(t.spareRows.newest, r)
	}
}

// rotate frees the rows reported by the previous call to Changes. It is called on each such call.
func (s *spareRows) tell() {
	s.free = append(s.free, s.told...)
	s.newest, s.told = s.told[:0], s.newest
}
