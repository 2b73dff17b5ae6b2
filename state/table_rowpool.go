package state

// rowPool recycles the job rows that a simulation has replaced, so that long runs need little
// memory. Rows that belong to a published snapshot may have readers and are never recycled.
type rowPool struct {
	free     []*jobRow
	retired  []*jobRow // replaced since the last call to Changes, and not reported yet
	reported []*jobRow // reported by the last call to Changes; readable until the next call
}

// get returns a row for the caller to overwrite.
func (p *rowPool) get() *jobRow {
	last := len(p.free) - 1
	if last < 0 {
		return new(jobRow)
	}
	r := p.free[last]
	p.free = p.free[:last]
	return r
}

// retireRow schedules a row that has left the job table for recycling, unless a published snapshot
// or the outbox refers to it.
func (t *tables) retireRow(r *jobRow) {
	if t.changes == nil || r == nil || r.epoch != t.epoch {
		return
	}
	if first, _ := t.work.OutboxRange(); r.lastOutbox < first {
		t.rowPool.retired = append(t.rowPool.retired, r)
	}
}

// rotate frees the rows reported by the previous call to Changes. It is called on each such call.
func (p *rowPool) rotate() {
	p.free = append(p.free, p.reported...)
	p.retired, p.reported = p.reported[:0], p.retired
}
