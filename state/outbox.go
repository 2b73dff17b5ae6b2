package state

// appendOutbox appends a row to the outbox. Its hash must have been computed for the next outbox
// number.
func (t *tables) appendOutbox(row *outboxRow) {
	n := t.work.counters.Out
	t.work.counters.Out++
	t.work.hash.add(row.hash)
	t.work.outbox.Set(t.epoch, n, row)
}

// recordAttempt appends the record of an ended attempt to the outbox.
func (t *tables) recordAttempt(r *jobRow) {
	n := t.work.counters.Out
	t.work.counters.Out++
	r.lastOutbox = n
	t.addRefs(r)
	t.work.outbox.Set(t.epoch, n, &outboxRow{job: r})
	t.dirty.records = append(t.dirty.records, n)
}

// apply removes the acknowledged records. Outbox numbers are contiguous.
func (c *OutboxDone) apply(m *Machine) Result {
	first, next := m.work.OutboxRange()
	for n := first; n < next && n <= c.Through; n++ {
		row := m.work.outbox.Get(n)
		m.work.hash.sub(row.hash)
		if row.job != nil {
			m.dropRefs(row.job)
		}
		m.work.outbox.Set(m.epoch, n, nil)
	}
	return Result{}
}
