package state

import (
	"slices"

	"muster/event"
	"muster/health"
	"muster/job"
)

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

// SetDaemonAlerts replaces the open alerts about the cluster's daemons, and queues those that begin or end. An alert that
// is already open stays as it is.
type SetDaemonAlerts struct {
	Alerts []event.DaemonAlert `wire:"1"` // without Start
}

// Kind implements Command.
func (*SetDaemonAlerts) Kind() Kind { return KindSetDaemonAlerts }

func (c *SetDaemonAlerts) apply(m *Machine) Result {
	queue := func(a event.DaemonAlert, end job.Time) {
		m.queueAlert(&event.Alert{Name: a.Name, Severity: health.SeverityBroken, Start: a.Start, End: end, Daemon: &a})
	}
	before := m.work.counters.DaemonAlerts
	for _, a := range before {
		if !slices.ContainsFunc(c.Alerts, a.IsSame) {
			queue(a, m.work.now)
		}
	}
	var open []event.DaemonAlert
	for _, a := range c.Alerts {
		if i := slices.IndexFunc(before, a.IsSame); i >= 0 {
			a = before[i]
		} else {
			a.Start = m.work.now
			queue(a, 0)
		}
		open = append(open, a)
	}
	m.work.counters.DaemonAlerts = open
	return Result{}
}

// DaemonAlerts returns the open alerts about the cluster's daemons. The caller must not modify them.
func (s *Snapshot) DaemonAlerts() []event.DaemonAlert { return s.counters.DaemonAlerts }

// LacksGateway reports whether the leader has found that there are services, but no gateway.
func (s *Snapshot) LacksGateway() bool {
	return slices.ContainsFunc(s.counters.DaemonAlerts, event.DaemonAlert{Name: event.AlertNoGateway}.IsSame)
}
