package notify

import (
	"cmp"
	"slices"

	"muster/event"
	"muster/health"
	"muster/job"
	"muster/state"
)

// maxAlerts is the maximum number of alerts in one delivery, like Alertmanager's max_alerts.
const maxAlerts = 500

// groupKey names a group, for which a receiver opens one incident. A group holds the alerts of one kind that began in
// the same second. A later fault thus never joins an incident that someone has acknowledged, the number of incidents in a
// storm depends on its duration rather than on the cluster's size, and every leader derives the same groups.
type groupKey struct {
	name     event.AlertName
	severity string
	check    health.Check
	second   int64
}

func keyOf(a *event.Alert) groupKey {
	return groupKey{name: a.Name, severity: alertSeverity(a.Severity), check: subjectOf(a).finding.Check, second: a.Start.Unix()}
}

// subject is what an alert is about. It is the same when the problem begins and when it ends.
type subject struct {
	name     event.AlertName
	severity health.Severity
	host     string
	finding  health.Key
	owner    health.Owner
}

func subjectOf(a *event.Alert) subject {
	s := subject{name: a.Name, severity: a.Severity, host: a.Node}
	switch t := a.Transition; {
	case a.Daemon != nil:
		s.host = a.Daemon.Controller
	case a.Name == event.AlertBreaker:
		s.finding.Check = t.Check
	case a.Name == event.AlertCondition:
		s.finding, s.owner = t.Condition.Finding.Key(), t.Condition.Owner
	}
	return s
}

// group is the current content of a group.
type group struct {
	key     groupKey
	firing  []*event.Alert
	changes []change // that the receiver has not acknowledged, oldest first
}

// change is an alert with its number in the queue.
type change struct {
	number uint64
	alert  *event.Alert
}

// collectGroups returns the groups in which an alert fires, or has changed after the one with the number acked.
func collectGroups(snap *state.Snapshot, acked uint64) []*group {
	var groups []*group
	byKey := map[groupKey]*group{}
	groupOf := func(a *event.Alert) *group {
		key := keyOf(a)
		if byKey[key] == nil {
			byKey[key] = &group{key: key}
			groups = append(groups, byKey[key])
		}
		return byKey[key]
	}
	// An alert keeps the start with which it fired. That of a node's state moves whenever the state or its reason changes.
	fired := map[subject]*event.Alert{}
	withFirstStart := func(a *event.Alert) *event.Alert {
		if first := fired[subjectOf(a)]; first != nil && first.Start != a.Start {
			a = new(*a)
			a.Start = first.Start
		}
		return a
	}
	for number, a := range snap.RetainedAlerts() {
		if a.End == 0 {
			fired[subjectOf(a)] = a
		} else {
			a = withFirstStart(a)
			delete(fired, subjectOf(a))
		}
		if number > acked {
			g := groupOf(a)
			g.changes = append(g.changes, change{number, a})
		}
	}
	for _, a := range snap.OpenAlerts() {
		a = cmp.Or(fired[subjectOf(a)], a)
		g := groupOf(a)
		g.firing = append(g.firing, a)
	}
	return groups
}

// changesAfter returns the changes with higher numbers.
func (g *group) changesAfter(number uint64) []change {
	i, _ := slices.BinarySearchFunc(g.changes, number+1, func(c change, n uint64) int { return cmp.Compare(c.number, n) })
	return g.changes[i:]
}

// list returns the alerts of the next delivery, each once and in its latest state, and counts those that do not fit.
// It covers the changes after the number sent, up to the number through. The others need a further delivery.
func (g *group) list(sent uint64) (alerts []*event.Alert, truncated int, through uint64) {
	labelled := func(a *event.Alert) subject {
		s := subjectOf(a)
		s.owner = 0 // not a label, so receivers cannot tell such alerts apart
		return s
	}
	changes := g.changesAfter(sent)
	latest := map[subject]*event.Alert{}
	for _, c := range changes {
		latest[labelled(c.alert)] = c.alert
	}
	for _, a := range g.firing {
		latest[labelled(a)] = a
	}
	take := func(a *event.Alert) {
		if s := labelled(a); latest[s] != nil {
			alerts = append(alerts, latest[s])
			delete(latest, s)
		}
	}
	if len(g.firing) > 0 {
		take(g.firing[0]) // it decides the status
	}
	through = sent
	for _, c := range changes {
		if len(alerts) == maxAlerts && latest[labelled(c.alert)] != nil {
			break
		}
		take(c.alert)
		through = c.number
	}
	for _, a := range g.firing {
		if len(alerts) < maxAlerts {
			take(a)
		}
	}
	return alerts, len(latest), through
}

// nextRepeat returns the first time after t at which the group has lasted a multiple of repeatInterval.
func (g *group) nextRepeat(t job.Time) job.Time {
	start := job.Time(g.key.second * 1000)
	return start.Add(max(t.Sub(start), 0).Truncate(repeatInterval) + repeatInterval)
}
