package state

import (
	"muster/accounting"
	"muster/internal/wire"
)

// SetRetention sets the end times from which the ledgers keep each kind of record. The cutoffs
// only move forward, so records that an earlier command dropped do not return.
type Retain struct{ From accounting.Kept }

// Kind implements Command.
func (*Retain) Kind() Kind { return KindRetain }

// Code implements wire.Message.
func (r *Retain) Code(c *wire.Coder) { wire.Struct(c, 1, &r.From) }

// Retention returns the current retention cutoffs of the ledgers.
func (s *Snapshot) Kept() accounting.Kept { return s.counters.Kept }

func (c *Retain) apply(m *Machine) Result {
	if from := &c.From; max(from.Jobs, from.Steps, from.Events, from.Usage) > m.work.now {
		return Result{Code: Invalid, Text: "records are kept from a time on that has not come"}
	}
	m.work.counters.Kept.Raise(c.From)
	return Result{}
}
