package state

import "muster/internal/wire"

// SetJobCompCursor stores the number of the first outbox record that has not been passed to the
// job completion program (partition.Policy.CompletionProgram). 0 means that no such program is
// configured.
type SetJobCompCursor struct{ Next uint64 }

// Kind implements Command.
func (*SetJobCompCursor) Kind() Kind { return KindSetJobCompCursor }

// Code implements wire.Message.
func (t *SetJobCompCursor) Code(c *wire.Coder) { c.Uint64(1, &t.Next) }

// JobCompCursor returns the value stored by the last SetJobCompCursor.
func (s *Snapshot) TellNext() uint64 { return s.counters.TellNext }

func (c *SetJobCompCursor) apply(m *Machine) Result {
	m.work.counters.TellNext = c.Next
	return Result{}
}
