package state

import (
	"muster/accounting"
	"muster/internal/wire"
)

// Retain says from which ends on the ledgers keep records (partition.Limits, Keep). What an
// earlier one gave up is not kept again.
type Retain struct{ From accounting.Kept }

// Kind implements Command.
func (*Retain) Kind() Kind { return KindRetain }

// Code implements wire.Message.
func (r *Retain) Code(c *wire.Coder) { wire.Struct(c, 1, &r.From) }

// Kept is what the last Retain left.
func (r *Snapshot) Kept() accounting.Kept { return r.counters.Kept }

func (m *Machine) retain(c *Retain) Result {
	if from := &c.From; max(from.Jobs, from.Steps, from.Events, from.Usage) > m.work.now {
		return Result{Code: Invalid, Text: "records are kept from a time on that has not come"}
	}
	m.work.counters.Kept.Raise(c.From)
	return Result{}
}
