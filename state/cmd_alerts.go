package state

import "muster/event"

// AckAlerts records that a receiver has received the alerts numbered up to and including Through.
type AckAlerts struct {
	Receiver event.Receiver `wire:"1"`
	Through  uint64         `wire:"2"`
}

// Kind implements Command.
func (*AckAlerts) Kind() Kind { return KindAckAlerts }

func (c *AckAlerts) apply(m *Machine) Result {
	cursor := m.work.counters.alertCursor(c.Receiver)
	*cursor = max(*cursor, min(c.Through, m.work.alerts.last))
	return Result{}
}
