package state

import (
	"fmt"
	"slices"
	"strconv"

	"muster/accounting"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/job"
)

// AckOutbox removes the outbox records numbered up to and including Through, once all voters have
// written them to their ledgers.
type AckOutbox struct {
	Through uint64 `wire:"1"`
}

// Kind implements Command.
func (*AckOutbox) Kind() Kind { return KindAckOutbox }

// apply removes the acknowledged records. Outbox numbers are contiguous.
func (c *AckOutbox) apply(m *Machine) Result {
	first, next := m.work.OutboxRange()
	for n := first; n < next && n <= c.Through; n++ {
		m.deleteOutbox(n)
	}
	// After a skipped command the ledgers may hold more records than the log now produces. Reusing
	// their numbers would make the ledgers ignore new records.
	m.work.counters.Outbox = max(next, c.Through+1)
	return Result{}
}

// AmendHistory corrects the ledger records of ended jobs. The sender must ensure that the records
// exist.
type AmendHistory struct{ accounting.Correction }

// Kind implements Command.
func (*AmendHistory) Kind() Kind { return KindAmendHistory }

func (c *AmendHistory) apply(m *Machine) Result {
	if n := len(c.Attempts); n == 0 || n > accounting.MaxCorrectedAttempts {
		return Result{Code: Invalid, Text: fmt.Sprintf("a correction must cover 1 to %d records, got %d", accounting.MaxCorrectedAttempts, n)}
	}
	correction := c.Correction
	correction.At = m.work.now
	m.appendOutbox(&outboxRow{correction: &correction})
	return Result{}
}

// auditPart returns the audit entry that names the amended jobs and their new values. The old
// values remain in the original ledger records.
func (c *AmendHistory) auditPart() accounting.AuditPart {
	var ids []job.ID
	for _, a := range c.Attempts {
		ids = append(ids, a.ID)
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = strconv.Itoa(int(id))
	}
	p := accounting.AuditPart{Kind: accounting.AuditRecord}
	p.SetObjects(hostlist.Compress(names), len(ids))
	for _, x := range []struct {
		name string
		to   *string
	}{{"Comment", c.Comment}, {"AdminComment", c.AdminComment}, {"SystemComment", c.SystemComment}, {"Extra", c.Extra}, {"WCKey", c.WCKey}} {
		if x.to != nil {
			p.Changes = append(p.Changes, accounting.AuditChange{Field: x.name, After: english.Truncate(*x.to, 256)})
		}
	}
	for _, a := range c.TRES {
		p.Changes = append(p.Changes, accounting.AuditChange{Field: "TRES " + a.Name, After: strconv.FormatUint(a.Count, 10)})
	}
	if c.Exit != nil {
		p.Changes = append(p.Changes, accounting.AuditChange{Field: "DerivedExitCode", After: strconv.Itoa(int(*c.Exit))})
	}
	return p
}

// SetRetention sets the end times from which the ledgers keep each kind of record. The cutoffs
// only move forward, so records that an earlier command dropped do not return.
type SetRetention struct {
	From accounting.Retention `wire:"1"`
}

// Kind implements Command.
func (*SetRetention) Kind() Kind { return KindSetRetention }

func (c *SetRetention) apply(m *Machine) Result {
	if from := &c.From; max(from.Jobs, from.Steps, from.Events, from.Usage) > m.work.now {
		return Result{Code: Invalid, Text: "retention cutoff is in the future"}
	}
	m.work.counters.Retention.Advance(c.From)
	return Result{}
}

// Retention returns the current retention cutoffs of the ledgers.
func (s *Snapshot) Retention() accounting.Retention { return s.counters.Retention }

// SetJobCompCursor stores the number of the first outbox record that has not been passed to the
// job completion program (settings.Completion.Program). 0 means that no such program is
// configured.
type SetJobCompCursor struct {
	Next uint64 `wire:"1"`
}

// Kind implements Command.
func (*SetJobCompCursor) Kind() Kind { return KindSetJobCompCursor }

func (c *SetJobCompCursor) apply(m *Machine) Result {
	m.work.counters.JobCompCursor = c.Next
	return Result{}
}

// JobCompCursor returns the value stored by the last SetJobCompCursor.
func (s *Snapshot) JobCompCursor() uint64 { return s.counters.JobCompCursor }
