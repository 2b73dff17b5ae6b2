package state

import (
	"muster/internal/paged"
	"muster/internal/wire"
)

// record returns the content of a row that holds no job, and the table under which it is hashed and stored.
func (r *outboxRow) record() (table byte, m wire.Message) {
	switch {
	case r.event != nil:
		return tableEvents, r.event
	case r.audit != nil:
		return tableAudits, r.audit
	case r.correction != nil:
		return tableCorrections, r.correction
	case r.transition != nil:
		return tableTransitions, r.transition
	}
	return tableIncidents, r.incident
}

// appendOutbox appends a row that holds no job to the outbox.
func (t *tables) appendOutbox(row *outboxRow) {
	n := t.work.counters.Outbox
	t.work.counters.Outbox++
	table, record := row.record()
	row.hash = t.hasher.hashRecord(table, n, record)
	t.work.hash.add(row.hash)
	paged.Set(&t.work.outbox, t.epoch, n, row)
}

// deleteOutbox deletes outbox record n, which must exist.
func (t *tables) deleteOutbox(n uint64) {
	row := t.work.outbox.Get(n)
	t.work.hash.sub(row.hash)
	if row.job != nil {
		t.dropRefs(row.job)
	}
	paged.Set(&t.work.outbox, t.epoch, n, nil)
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
