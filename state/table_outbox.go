package state

import "muster/internal/paged"

// appendOutbox appends a row to the outbox. Its hash must have been computed for the next outbox
// number.
func (t *tables) appendOutbox(row *outboxRow) {
	n := t.work.counters.Outbox
	t.work.counters.Outbox++
	t.work.hash.add(row.hash)
	paged.Set(&t.work.outbox, t.epoch, n, row)
}

// recordAttempt appends the record of an ended attempt to the outbox.
func (t *tables) recordAttempt(r *jobRow) {
	n := t.work.counters.Outbox
	t.work.counters.Outbox++
	r.lastOutbox = n
	t.addRefs(r)
	if t.changes == nil { // the rows of a simulation have no sizes
		t.charge(max(r.owner.size+r.request.size-recordBytes, 0) / bytesPerWork)
	}
	paged.Set(&t.work.outbox, t.epoch, n, &outboxRow{job: r})
	t.dirty.records = append(t.dirty.records, n)
}
