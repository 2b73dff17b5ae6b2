package state

import (
	"fmt"
	"slices"
	"strconv"

	"muster/accounting"
	"muster/internal/hostlist"
	"muster/internal/wire"
	"muster/job"
)

// AmendHistory corrects the ledger records of ended jobs. The sender must ensure that the records
// exist.
type AmendHistory struct{ accounting.Correction }

// Kind implements Command.
func (*AmendHistory) Kind() Kind { return KindAmendHistory }

// Code implements wire.Message.
func (c *AmendHistory) Code(w *wire.Coder) { c.Correction.Code(w) }

func (c *AmendHistory) apply(m *Machine) Result {
	if n := len(c.Of); n == 0 || n > accounting.MaxCorrected {
		return Result{Code: Invalid, Text: fmt.Sprintf("a correction is of 1 to %d records, not %d", accounting.MaxCorrected, n)}
	}
	correction := c.Correction
	correction.At = m.work.now
	m.appendOutbox(&outboxRow{correction: &correction, hash: m.hasher.hashRecord(tableCorrections, m.work.counters.Out, &correction)})
	return Result{}
}

// auditPart returns the audit entry that names the amended jobs and their new values. The old
// values remain in the original ledger records.
func (c *AmendHistory) auditPart() accounting.AuditPart {
	var ids []job.ID
	for _, a := range c.Of {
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
			p.Changes = append(p.Changes, accounting.AuditChange{Field: x.name, After: accounting.Brief(*x.to, 256)})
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
