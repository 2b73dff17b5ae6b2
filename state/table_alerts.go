package state

import (
	"fmt"
	"iter"

	"muster/event"
	"muster/health"
	"muster/internal/paged"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
)

// maxAlertBytes bounds the alert queue by event.Alert.Size, so that a receiver that stays
// unreachable cannot exhaust the controllers' memory.
const maxAlertBytes = 16 << 20

// alertCursor returns the number of the last alert that a receiver no longer needs.
func (c *counters) alertCursor(r event.Receiver) *uint64 {
	if r == event.Webhook {
		return &c.WebhookCursor
	}
	return &c.ProgramCursor
}

// PendingAlerts yields the alerts that a receiver has not acknowledged, oldest first, with their
// numbers. dropped counts the alerts before them that it has missed because the queue was full.
func (s *Snapshot) PendingAlerts(r event.Receiver) (alerts iter.Seq2[uint64, *event.Alert], dropped uint64) {
	next := *s.counters.alertCursor(r) + 1
	first := max(next, s.alerts.first())
	return paged.From(&s.alerts.items, first), first - next
}

// RetainedAlerts yields the whole queue, including the alerts that all receivers have acknowledged.
func (s *Snapshot) RetainedAlerts() iter.Seq2[uint64, *event.Alert] {
	return paged.From(&s.alerts.items, s.alerts.first())
}

// LastAlert returns the number of the alert that was queued last.
func (s *Snapshot) LastAlert() uint64 { return s.alerts.last }

// OpenAlerts returns an alert for each problem that lasts and is severe enough to be sent. It does not depend on the
// queue, so it lacks what only a transition knows, such as the affected jobs.
func (s *Snapshot) OpenAlerts() []*event.Alert {
	var open []*event.Alert
	add := func(a event.Alert) {
		if a.Start != 0 && a.Severity >= s.cluster.Notify.MinSeverity {
			open = append(open, new(a))
		}
	}
	for n := range s.Nodes() {
		add(event.Alert{Name: event.AlertNodeDown, Severity: health.SeverityBroken, Node: n.Name, Start: lostSince(n)})
		add(event.Alert{Name: event.AlertRepair, Severity: health.SeverityBroken, Node: n.Name, Start: exhaustedSince(n)})
		if n.Health == nil {
			continue
		}
		for _, c := range n.Health.Conditions {
			raised := &health.Transition{Kind: health.Raised, Node: n.Name, At: c.First, Condition: &c}
			add(event.Alert{Name: event.AlertCondition, Severity: c.Finding.Severity, Node: n.Name, Start: c.First, Transition: raised})
		}
	}
	for _, b := range s.breakers.List {
		opened := &health.Transition{Kind: health.BreakerOpened, Check: b.Check, At: b.OpenedAt}
		add(event.Alert{Name: event.AlertBreaker, Severity: health.SeverityBroken, Start: b.OpenedAt, Transition: opened})
	}
	for _, d := range s.counters.DaemonAlerts {
		add(event.Alert{Name: d.Name, Severity: health.SeverityBroken, Start: d.Start, Daemon: &d})
	}
	if a := s.rollout.alert(); a != nil {
		add(*a)
	}
	return open
}

// queueAlert queues a for the configured receivers if it is severe enough.
func (t *tables) queueAlert(a *event.Alert) {
	config := &t.work.cluster.Notify
	hasReceiver := config.Has(event.Webhook) || config.Has(event.Program)
	if !hasReceiver || a.Severity < config.MinSeverity {
		return
	}
	ringAppend(&t.work.alerts, t.epoch, a, maxAlertBytes)
	for _, r := range event.Receivers() {
		if !config.Has(r) { // if it is configured later, it starts with the alerts after that
			*t.work.counters.alertCursor(r) = t.work.alerts.last
		}
	}
}

// loadAlert restores item n of the alert queue from a snapshot file.
func (t *tables) loadAlert(n uint64, record []byte) error {
	a := &event.Alert{}
	if err := wire.DecodeStrict(record, a); err != nil {
		return fmt.Errorf("alert %d: %w", n, err)
	}
	ringPut(&t.work.alerts, t.epoch, n, a)
	return nil
}

// queueNodeAlerts queues the alerts that begin or end when the record old is replaced with updated,
// which is nil if the node is being removed.
func (t *tables) queueNodeAlerts(old, updated *partition.Node) {
	t.queueNodeAlert(event.AlertNodeDown, old.Name, lostSince(old), lostSince(updated))
	t.queueNodeAlert(event.AlertRepair, old.Name, exhaustedSince(old), exhaustedSince(updated))
}

// queueNodeAlert queues an alert if a node's problem has begun or ended. before and after are the
// start of the problem, or 0 if the node does not have it.
func (t *tables) queueNodeAlert(name event.AlertName, node string, before, after job.Time) {
	switch {
	case before == 0 && after != 0:
		t.queueAlert(&event.Alert{Name: name, Severity: health.SeverityBroken, Node: node, Start: after})
	case before != 0 && after == 0:
		t.queueAlert(&event.Alert{Name: name, Severity: health.SeverityBroken, Node: node, Start: before, End: t.work.now})
	}
}

// queueRolloutAlert queues an alert if the rolling update has stopped, or is no longer stopped.
func (t *tables) queueRolloutAlert(before, after *event.Alert) {
	switch {
	case before == nil && after != nil:
		t.queueAlert(after)
	case before != nil && after == nil:
		before.End = t.work.now
		t.queueAlert(before)
	}
}

// lostSince returns when n was set down for not responding, or 0. n may be nil.
func lostSince(n *partition.Node) job.Time {
	if n == nil || n.Flags&partition.NodeLost == 0 || n.IsStopped() {
		return 0
	}
	return n.Since
}

// exhaustedSince returns when the repair of n ran out of steps, or 0. n may be nil.
func exhaustedSince(n *partition.Node) job.Time {
	if n == nil || n.Health == nil {
		return 0
	}
	for _, r := range n.Health.Repairs {
		if r.Device == "" && r.Phase == health.PhaseExhausted {
			return r.Since
		}
	}
	return 0
}

// queueHealthAlerts queues the alerts for a health transition. It must be called before the change
// is stored.
func (t *tables) queueHealthAlerts(transition *health.Transition) {
	switch transition.Kind {
	case health.Raised:
		t.queueConditionAlert(transition, 0)
	case health.Cleared:
		t.queueConditionAlert(transition, transition.At)
	case health.Updated:
		t.queueSeverityChange(transition)
	case health.BreakerOpened, health.BreakerClosed:
		a := &event.Alert{Name: event.AlertBreaker, Severity: health.SeverityBroken, Start: t.work.breakers.Get(transition.Check).OpenedAt, Transition: transition}
		if transition.Kind == health.BreakerClosed {
			a.End = transition.At
		}
		t.queueAlert(a)
	}
}

func (t *tables) queueConditionAlert(transition *health.Transition, end job.Time) {
	c := transition.Condition
	t.queueAlert(&event.Alert{
		Name: event.AlertCondition, Severity: c.Finding.Severity, Start: c.First, End: end, Node: transition.Node, Transition: transition,
	})
}

// queueSeverityChange replaces the alert of a condition whose severity has changed. Receivers
// identify an alert by its labels, and the severity is one of them.
func (t *tables) queueSeverityChange(transition *health.Transition) {
	c := transition.Condition
	old := t.work.NodeByName(transition.Node).Health.Find(c.Finding.Key(), c.Owner)
	if old != nil && old.Finding.Severity == c.Finding.Severity {
		return
	}
	t.queueConditionAlert(transition, 0)
	if old != nil {
		replaced := health.Transition{Kind: health.Updated, Node: transition.Node, At: transition.At, Condition: new(*old)}
		replaced.Detail = "the condition is now " + c.Finding.Severity.String()
		t.queueConditionAlert(&replaced, transition.At)
	}
}
