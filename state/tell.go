package state

import "muster/internal/wire"

// SetJobCompCursor says from which record of the outbox on the site's program for ended jobs
// has not heard yet (partition.Policy.CompletionProgram); 0: there is no such program.
type SetJobCompCursor struct{ Next uint64 }

// Kind implements Command.
func (*SetJobCompCursor) Kind() Kind { return KindSetJobCompCursor }

// Code implements wire.Message.
func (t *SetJobCompCursor) Code(c *wire.Coder) { c.Uint64(1, &t.Next) }

// TellNext is what the last SetJobCompCursor said.
func (r *Snapshot) TellNext() uint64 { return r.counters.TellNext }

func (m *Machine) tellFrom(c *SetJobCompCursor) Result {
	m.work.counters.TellNext = c.Next
	return Result{}
}
