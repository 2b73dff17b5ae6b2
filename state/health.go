package state

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"muster/health"
	"muster/job"
	"muster/partition"
)

// maxLatched bounds the latched conditions of a node. Its polled conditions are bounded by the size
// of a report.
const maxLatched = health.MaxFindings

// healthEdit collects the changes that one command makes to the health of one node.
type healthEdit struct {
	m        *Machine
	node     partition.Node
	status   *health.Status // node.Health; a copy whose conditions may be modified
	user     string         // the operator who requested the changes, if any
	effects  []jobEffect    // carried out by commit
	culprits []culprit      // stopped by commit
}

// editHealth begins a change to the health of node n. It takes effect with commit.
func (m *Machine) editHealth(n *partition.Node) *healthEdit {
	e := &healthEdit{m: m, node: *n, status: &health.Status{}}
	if n.Health != nil {
		*e.status = *n.Health
		e.status.Conditions = slices.Clone(n.Health.Conditions)
	}
	e.node.Health = e.status
	return e
}

// commit stores the node, and then notifies and ends the affected jobs.
func (e *healthEdit) commit() {
	// The conditions of one outage, such as an Xid and the loss of the GPU, count as one fault.
	if e.status.Any(countsAsFault) && !e.m.work.Node(e.node.ID).Health.Any(countsAsFault) {
		e.status.Score = e.status.Score.WithFault(e.m.work.now)
		if finding, ok := e.m.work.cluster.Health.RiskFinding(e.status.Score); ok {
			e.raise(finding, health.OwnerEvent)
		}
	}
	awaitedDevices := e.m.work.Node(e.node.ID).Health.Any((*health.Condition).AwaitsDevice)
	e.m.putNode(e.node)
	e.m.forgetRecovered(e.node.ID, e.status)
	for i := range e.effects {
		e.m.notifyJobs(&e.node, &e.effects[i])
	}
	for i := range e.culprits {
		e.m.stopCulprit(&e.node, &e.culprits[i])
	}
	for i := range e.effects {
		e.m.reviseFailedJobs(&e.node, &e.effects[i])
		e.m.failJobs(&e.node, &e.effects[i])
	}
	if awaitedDevices {
		e.m.reviewJobsAwaitingDevices(e.node.ID)
	}
}

// countsAsFault reports whether a condition raises the node's fault score. A condition that the
// breaker withholds probably has a cause outside the node, as does an error that programs can imitate.
func countsAsFault(c *health.Condition) bool {
	isNodes := !IsWithheldByBreaker(c) && c.Finding.Response().Program != health.MayImitate
	return c.Action >= health.ActionRepair && c.IsConfirmed() && isNodes
}

// raiseFaultScore raises the fault score of n, which the caller stores.
func (m *Machine) raiseFaultScore(n *partition.Node) {
	status := m.editHealth(n).status
	status.Score = status.Score.WithFault(m.work.now)
	n.Health = status
}

// raise records that f was observed once, just now.
func (e *healthEdit) raise(f health.Finding, owner health.Owner) {
	now := e.m.work.now
	e.observe(health.Condition{Finding: f, Owner: owner, First: now, Last: now, Count: 1})
}

// observe records occurrences of a finding, as a new condition or by updating the existing one.
func (e *healthEdit) observe(seen health.Condition) {
	c := e.status.Find(seen.Finding.Key(), seen.Owner)
	if c == nil {
		e.add(seen)
		return
	}
	before := *c
	c.Last = max(c.Last, seen.Last)
	c.Count += min(seen.Count, math.MaxUint32-c.Count)
	// A latched fault has not become less severe because a milder error followed it.
	if seen.Owner == health.OwnerProbe || seen.Finding.Severity >= c.Finding.Severity {
		c.Finding = seen.Finding
		c.Holder = cmp.Or(seen.Holder, c.Holder)
	}
	isWorse := c.Finding.Severity > before.Finding.Severity || seen.Owner == health.OwnerEvent && seen.Finding.Severity == health.SeverityBroken
	if c.Withheld == health.WithheldOverride && isWorse && c.Finding.Response().Basis == health.Certain {
		c.Withheld = 0
	}
	if seen.Owner != health.OwnerProbe {
		c.Finding.NeedsReboot = before.Finding.NeedsReboot || seen.Finding.NeedsReboot
	}
	e.countUser(c)
	e.update(c, &before, "")
}

// add stores a new condition with the action that the policy gives it.
func (e *healthEdit) add(c health.Condition) {
	e.countUser(&c)
	e.applyPolicy(&c, &health.Condition{})
	fits := c.Owner == health.OwnerProbe || e.makeRoom(&c)
	e.announce(health.Raised, &c, "")
	if !fits {
		e.record(health.Transition{Kind: health.Cleared, Condition: &c, Detail: tooManyConditions})
		return
	}
	e.status.Conditions = append(e.status.Conditions, c)
}

// update applies the policy to an existing condition, and announces the condition if its effect has
// changed since before or its recurrence is news to a job.
func (e *healthEdit) update(c, before *health.Condition, detail string) {
	e.applyPolicy(c, before)
	sameAction := c.Action == before.Action && c.Withheld == before.Withheld && c.Lasted == before.Lasted
	isUnchanged := sameAction && c.Finding.SameEffect(&before.Finding)
	hasRecurred := c.Count != before.Count
	if !isUnchanged || hasRecurred && e.m.work.isNewsToJobs(&e.node, c) {
		e.announce(health.Updated, c, detail)
	}
}

// revise changes the conditions that match, and then updates them.
func (e *healthEdit) revise(match func(*health.Condition) bool, change func(*health.Condition), detail string) {
	for i := range e.status.Conditions {
		if c := &e.status.Conditions[i]; match(c) {
			before := *c
			change(c)
			e.update(c, &before, detail)
		}
	}
}

// applyPolicy sets the action of c and decides whether to withhold it. The breaker is asked once, when the
// condition becomes disruptive.
func (e *healthEdit) applyPolicy(c, before *health.Condition) {
	config := &e.m.work.cluster.Health
	isOverridden := c.Withheld == health.WithheldOverride
	c.Action = config.ActionFor(&c.Finding)
	c.Withheld = 0
	switch {
	case c.Action == health.ActionRecord:
	case isOverridden:
		c.Withheld = health.WithheldOverride
	case config.DryRun:
		c.Withheld = health.WithheldDryRun
	case !c.IsDisruptive() || config.Breaker.Window == 0:
	case before.IsDisruptive():
		c.Withheld = before.Withheld
	case !e.m.breakerAllows(&e.node, c.Finding.Breaker()):
		c.Withheld = health.WithheldBreaker
	}
}

// countUser attributes an application error to the user whose job holds the device. Once enough
// users have encountered such errors there, the device may be the cause, and the node is tested.
func (e *healthEdit) countUser(c *health.Condition) {
	threshold := int(e.m.work.cluster.Health.EscalateUsers)
	isApplicationError := c.Owner == health.OwnerEvent && c.Finding.Severity == health.SeverityApplication
	if threshold == 0 || !isApplicationError || len(c.Finding.Indexes) == 0 {
		return
	}
	var holders []uint32
	for _, j := range e.m.work.affectedJobs(&e.node, c) {
		holders = withUser(holders, j.Owner.UID)
	}
	if len(holders) != 1 || len(c.Users) >= threshold || slices.Contains(c.Users, holders[0]) {
		return // the error cannot be attributed if several users hold shards of the device
	}
	c.Users = withUser(c.Users, holders[0])
	users := c.Users
	for i := range e.status.Conditions {
		other := &e.status.Conditions[i]
		if other.Finding.Device != c.Finding.Device {
			continue
		}
		for _, uid := range other.Users {
			users = withUser(users, uid)
		}
	}
	if len(users) >= threshold {
		e.status.SuspectedAt = e.m.work.now
		detail := fmt.Sprintf("jobs of %d users had errors on %s, so it should be tested", len(users), c.Finding.Device)
		e.record(health.Transition{Kind: health.TestRequested, Detail: detail})
	}
}

// withUser returns users with uid added if it is missing. It does not modify users.
func withUser(users []uint32, uid uint32) []uint32 {
	if slices.Contains(users, uid) {
		return users
	}
	return append(slices.Clip(users), uid)
}

// tooManyConditions is the detail of a transition that drops a condition to stay within maxLatched.
const tooManyConditions = "the node has too many conditions"

// makeRoom reports whether there is room for the new latched condition c. If the node has too many,
// it drops the least serious one that is harmless or whose device stays covered by another.
func (e *healthEdit) makeRoom(c *health.Condition) bool {
	latched := 0
	var victim *health.Condition
	for i := range e.status.Conditions {
		old := &e.status.Conditions[i]
		if old.Owner == health.OwnerProbe {
			continue
		}
		latched++
		if (victim == nil || old.Compare(victim) < 0) && e.isExpendable(old, c) {
			victim = old
		}
	}
	if latched < maxLatched {
		return true
	}
	if victim == nil {
		return false
	}
	key := victim.Finding.Key()
	owner := victim.Owner
	e.clear(func(old *health.Condition) bool { return old.Owner == owner && old.Finding.Key() == key }, tooManyConditions)
	return true
}

// isExpendable reports whether the latched condition old may be dropped in favor of c.
func (e *healthEdit) isExpendable(old, c *health.Condition) bool {
	if old.Action == health.ActionRecord {
		return true
	}
	covers := func(other *health.Condition) bool {
		sameDevice := other.Finding.Device == old.Finding.Device
		return other != old && other.Owner == old.Owner && sameDevice && other.Compare(old) >= 0
	}
	return c.Action != health.ActionRecord && e.status.Any(covers)
}

// clear removes the conditions for which match returns true. detail gives the cause for the
// history.
func (e *healthEdit) clear(match func(*health.Condition) bool, detail string) {
	e.status.Conditions = slices.DeleteFunc(e.status.Conditions, func(c health.Condition) bool {
		if !match(&c) {
			return false
		}
		e.record(health.Transition{Kind: health.Cleared, Condition: &c, Detail: detail})
		if detail != tooManyConditions {
			e.beginProbation(&c)
			e.status.Remember(c, e.m.work.now)
		}
		return true
	})
}

// maxTransitionJobs bounds Transition.Jobs.
const maxTransitionJobs = 256

// announce records a transition of c and arranges for commit to carry out its effect on jobs.
func (e *healthEdit) announce(kind health.TransitionKind, c *health.Condition, detail string) {
	var ids []job.ID
	for _, j := range e.m.work.affectedJobs(&e.node, c) {
		ids = append(ids, j.ID)
	}
	e.record(health.Transition{Kind: kind, Condition: c, Detail: detail, Jobs: ids[:min(len(ids), maxTransitionJobs)]})
	e.effects = append(e.effects, jobEffect{condition: *c, jobs: ids})
}

// record appends a transition of the node to the history.
func (e *healthEdit) record(t health.Transition) {
	t.Node = e.node.Name
	if t.User == "" {
		t.User = e.user
	}
	e.m.recordTransition(t)
}

// recordTransition appends t to the outbox and the event log, with the current time and a copy of its condition.
func (m *Machine) recordTransition(t health.Transition) {
	t.At = m.work.now
	if t.Condition != nil {
		c := *t.Condition
		t.Condition = &c
	}
	m.emitHealthEvent(&t)
	m.appendOutbox(&outboxRow{transition: &t})
}

// forgetHealth records the end of the conditions of a node that is being removed.
func (m *Machine) forgetHealth(n *partition.Node) {
	m.editHealth(n).clear(func(*health.Condition) bool { return true }, "node removed")
	m.forgetRecovered(n.ID, nil)
}

// reevaluateHealth applies a new configuration to the breaker and to all existing conditions.
func (m *Machine) reevaluateHealth() {
	config := &m.work.cluster.Health
	if config.Breaker.Window == 0 || config.DryRun {
		m.resetBreakers("configuration changed")
	}
	isOutdated := func(c *health.Condition) bool {
		action := config.ActionFor(&c.Finding)
		isDryRun := config.DryRun && action != health.ActionRecord && c.Withheld != health.WithheldOverride
		breakerRemoved := c.Withheld == health.WithheldBreaker && config.Breaker.Window == 0
		return action != c.Action || isDryRun != (c.Withheld == health.WithheldDryRun) || breakerRemoved
	}
	for n := range m.work.Nodes() {
		if !n.Health.Any(isOutdated) {
			continue
		}
		e := m.editHealth(n)
		e.user = m.actor.User
		e.revise(isOutdated, func(*health.Condition) {}, "policy changed")
		e.commit()
	}
	for n := range m.work.Nodes() {
		m.enforceVersions(n)
	}
}
