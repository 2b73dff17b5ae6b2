package state

import (
	"fmt"

	"muster/health"
	"muster/job"
	"muster/partition"
)

// BreakerLimit returns the number of nodes that the health policy may act on, for each check, within the
// breakers' window.
func (s *Snapshot) BreakerLimit() int { return s.cluster.Health.Breaker.Limit(len(s.order)) }

// IsWithheldByBreaker reports whether a breaker has withheld the action of c.
func IsWithheldByBreaker(c *health.Condition) bool { return c.Withheld == health.WithheldBreaker }

// withheldBy returns a function that matches the conditions that the breaker of a check has withheld.
func withheldBy(check health.Check) func(*health.Condition) bool {
	return func(c *health.Condition) bool { return c.Finding.Breaker() == check && IsWithheldByBreaker(c) }
}

// guardedBy returns a function that matches the conditions that count toward the breaker of a check.
func guardedBy(check health.Check) func(*health.Condition) bool {
	return func(c *health.Condition) bool { return c.Finding.Breaker() == check && c.IsDisruptive() }
}

// breakerAllows reports whether the policy may act on a finding of a check on node n, and counts the node either
// way.
func (m *Machine) breakerAllows(n *partition.Node, check health.Check) bool {
	config := &m.work.cluster.Health.Breaker
	b := m.work.breakers.Get(check)
	wasOpen := b.IsOpen()
	allowed := b.Allow(config, len(m.work.order), n.ID, m.work.now)
	if !allowed && !n.Health.Any(withheldBy(check)) {
		b.Faults++
	}
	m.setBreaker(b)
	if b.IsOpen() && !wasOpen {
		detail := fmt.Sprintf("%s: more than %d of %d nodes had faults within %d s", check, m.work.BreakerLimit(), len(m.work.order), config.Window)
		m.recordTransition(health.Transition{Kind: health.BreakerOpened, Check: check, Detail: detail})
	}
	return allowed
}

// forgetRecovered stops counting a node toward the limits of the checks that no longer find a fault there. status
// may be nil.
func (m *Machine) forgetRecovered(id job.NodeID, status *health.Status) {
	for _, b := range m.work.breakers.List {
		if !status.Any(guardedBy(b.Check)) && b.Forget(id) {
			m.setBreaker(b)
		}
	}
}

// recordBreakerClosed records that a breaker, which must still be stored as open, is closing. user is the
// administrator who closed it, if any.
func (m *Machine) recordBreakerClosed(check health.Check, detail, user string) {
	m.recordTransition(health.Transition{Kind: health.BreakerClosed, Check: check, Detail: string(check) + ": " + detail, User: user})
}

// resetBreakers closes all breakers and restarts their counts. Withheld actions stay withheld.
func (m *Machine) resetBreakers(detail string) {
	for _, b := range m.work.breakers.List {
		if b.IsOpen() {
			m.recordBreakerClosed(b.Check, detail, m.actor.User)
		}
		m.setBreaker(health.Breaker{Check: b.Check})
	}
}

// planBreaker returns what is due for a breaker at time now.
func (s *Snapshot) planBreaker(b health.Breaker, now job.Time) health.BreakerPlan {
	if !b.IsOpen() && b.ClosedAt == 0 {
		return health.BreakerPlan{}
	}
	flood := health.Flood{Nodes: len(s.order)}
	isGuarded := guardedBy(b.Check)
	isWithheld := withheldBy(b.Check)
	mayPass := func(c *health.Condition) bool {
		awaitsReset := c.Action == health.ActionRepair && len(c.Finding.Indexes) > 0 && !c.Finding.NeedsReboot
		return isWithheld(c) && c.Finding.Response().Basis != health.Certain && !awaitsReset
	}
	for n := range s.Nodes() {
		if n.Health.Any(isGuarded) {
			flood.Affected++
		}
		if n.Health.Any(isWithheld) {
			flood.Withheld = append(flood.Withheld, n.ID)
			flood.MayPass = flood.MayPass || n.Health.Any(mayPass)
		}
	}
	return b.Plan(&s.cluster.Health.Breaker, &flood, now)
}

// IsBreakerDue reports whether AdvanceHealth would change a breaker at time now.
func (s *Snapshot) IsBreakerDue(now job.Time) bool {
	for _, b := range s.breakers.List {
		if s.planBreaker(b, now).Changed {
			return true
		}
	}
	return false
}

// advanceBreakers closes the breakers whose floods have ended, and carries out the actions that they have
// withheld.
func (m *Machine) advanceBreakers() {
	for _, listed := range m.work.breakers.List {
		b := m.work.breakers.Get(listed.Check)
		plan := m.work.planBreaker(b, m.work.now)
		if !plan.Changed {
			continue
		}
		if b.IsOpen() && !plan.Next.IsOpen() {
			m.recordBreakerClosed(b.Check, "the flood of faults has ended", "")
		}
		m.setBreaker(plan.Next)
		for _, id := range plan.Release {
			e := m.editHealth(m.work.Node(id))
			e.applyWithheld(withheldBy(b.Check))
			e.commit()
		}
	}
}

// applyWithheld carries out the actions of the withheld conditions that match.
func (e *healthEdit) applyWithheld(match func(*health.Condition) bool) {
	for i := range e.status.Conditions {
		if c := &e.status.Conditions[i]; match(c) {
			c.Withheld = 0
			e.announce(health.Updated, c, "withheld action applied")
		}
	}
}
