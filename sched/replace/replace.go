// Package replace chooses the nodes that take over from the failed nodes of jobs that recover in
// place, and the nodes that partitions keep in spare pools for that purpose.
//
// The choice is a pure function of a [view.View] and the time. The leader runs it before each
// scheduling cycle and commits the recoveries that can complete. Each cycle runs it again, which
// keeps pending jobs off the nodes that the remaining recoveries will need.
package replace

import (
	"slices"

	"muster/job"
	"muster/sched/fit"
	"muster/sched/view"
)

// Plan is the result of Choose.
type Plan struct {
	// Complete lists the recoveries that end now: every failed node has a replacement, or the
	// deadline has passed.
	Complete []Recovery
	// Preempt lists the jobs that must leave pool nodes.
	Preempt []Preemption
	// PowerUp lists the replacements that are off. Their recoveries complete once they are up.
	PowerUp []job.NodeID
	// Holders maps each node that is set aside as a replacement to the job that needs it.
	Holders map[job.NodeID]job.ID
}

// Recovery is the outcome of one job's recovery.
type Recovery struct {
	Job          job.ID
	Attempt      uint32
	Replacements []Replacement
	// RestartScript is set, without replacements, if only a restart of the script can complete the recovery.
	RestartScript bool
}

// Replacement is a job's share of the node that takes over from a failed node.
type Replacement struct {
	Failed job.NodeID
	Share  job.Share
}

// Planner runs Choose outside of scheduling cycles. The zero value is ready to use. It is not safe
// for concurrent use.
type Planner struct{ finder *fit.Finder }

// Plan is like Choose, but reuses its fit.Finder while the nodes and partitions are unchanged.
func (p *Planner) Plan(v *view.View, now job.Time) *Plan {
	if p.finder == nil || !p.finder.Matches(v, false) {
		p.finder = fit.NewFinder(v, false)
	}
	p.finder.Begin(v, now)
	return Choose(p.finder, v, now)
}

// Choose finds replacements for the failed nodes of v.Recovering, and takes their resources from f,
// which must have begun a cycle for v. Jobs are served in order, except that a job which cannot
// replace all its nodes does not block a job which can.
func Choose(f *fit.Finder, v *view.View, now job.Time) *Plan {
	c := &chooser{finder: f, view: v, now: now, plan: &Plan{Holders: map[job.NodeID]job.ID{}}}
	var short []*job.Job
	for _, j := range v.Recovering {
		if isOverdue(j, now) && !isReady(j, now) { // the job's nodes did not stop in time
			c.plan.Complete = append(c.plan.Complete, Recovery{Job: j.ID, Attempt: j.Attempt})
			continue
		}
		matches := c.match(j)
		isShort := slices.ContainsFunc(matches, isUnmatched)
		if isShort && c.escalate(j) {
			continue
		}
		if isShort && !isOverdue(j, now) {
			short = append(short, j)
			continue
		}
		c.take(j, matches)
	}
	for _, j := range short {
		c.take(j, c.match(j))
	}
	return c.plan
}

func isUnmatched(m match) bool { return !m.found }

// escalate plans a restart of the script for a job that finds too few nodes to restart a step, but enough
// if it may use nodes that have left its attempt. It reports whether it did.
func (c *chooser) escalate(j *job.Job) bool {
	if !j.MayEscalateRecovery() || !isReady(j, c.now) {
		return false
	}
	restarting := *j
	restarting.Alloc = new(*j.Alloc)
	restarting.Alloc.Recovery = new(*j.Alloc.Recovery)
	restarting.Alloc.Recovery.Phase = job.RecoveryRestarting
	if slices.ContainsFunc(c.match(&restarting), isUnmatched) {
		return false
	}
	c.plan.Complete = append(c.plan.Complete, Recovery{Job: j.ID, Attempt: j.Attempt, RestartScript: true})
	return true
}

// take allocates the matched nodes, and completes the job's recovery if it is due. The wait
// for preempted jobs extends the deadline.
func (c *chooser) take(j *job.Job, matches []match) {
	recovery := Recovery{Job: j.ID, Attempt: j.Attempt}
	awaitsVictims := false
	for _, m := range matches {
		if m.found && m.source.needsClearing() {
			c.clear(j, &m)
			awaitsVictims = true
		} else if m.found && m.source == offNode {
			c.awaitBoot(j, &m)
		} else if share, ok := c.shareOf(j, &m); ok {
			recovery.Replacements = append(recovery.Replacements, Replacement{Failed: m.failed.Node, Share: share})
		}
	}
	isRepaired := len(recovery.Replacements) == len(matches)
	if isOverdue(j, c.now) && !awaitsVictims || isRepaired && isReady(j, c.now) {
		c.plan.Complete = append(c.plan.Complete, recovery)
	}
}

// awaitBoot requests that the node of a match be powered up, and keeps other jobs off it. The boot
// does not extend the job's deadline.
func (c *chooser) awaitBoot(j *job.Job, m *match) {
	if isOverdue(j, c.now) {
		return
	}
	id := c.node(m.node).ID
	m.vacancy.Hold(m.node)
	c.plan.Holders[id] = j.ID
	c.plan.PowerUp = append(c.plan.PowerUp, id)
}

// shareOf allocates the node of a match, and returns the job's share of it.
func (c *chooser) shareOf(j *job.Job, m *match) (job.Share, bool) {
	if !m.found {
		return job.Share{}, false
	}
	if m.source == ownSpare {
		return job.Share{Node: c.node(m.node).ID}, true
	}
	share, ok := m.vacancy.Take(m.node)
	if ok {
		c.plan.Holders[c.node(m.node).ID] = j.ID
	}
	return share, ok
}

// isReady reports whether a job may continue as soon as it has its nodes.
func isReady(j *job.Job, now job.Time) bool {
	return j.Alloc.Recovery.Fenced && now >= j.Alloc.Recovery.NotBefore
}

func isOverdue(j *job.Job, now job.Time) bool { return now >= j.Alloc.Recovery.Deadline }

// NextWakeup returns the end of a recovering job's backoff or else its deadline, or 0 if both have
// passed.
func NextWakeup(j *job.Job, now job.Time) job.Time {
	r := j.Alloc.Recovery
	switch {
	case r.Fenced && r.NotBefore > now:
		return r.NotBefore
	case r.Deadline > now:
		return r.Deadline
	}
	return 0
}
