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

// Plan holds the choices of one cycle.
type Plan struct {
	// Complete lists the recoveries that end now: every failed node has a replacement, or the
	// deadline has passed.
	Complete []Recovery
	// Shrinks lists the elastic jobs that give up failed nodes. Their recoveries complete after that.
	Shrinks []Shrink
	// Served lists the jobs that have a replacement for every failed node, which is up but may not be free yet.
	Served []job.ID
	// PowerUp lists the replacements that are off. Their recoveries complete once they are up.
	PowerUp []job.NodeID
	// Holders maps each node that is set aside as a replacement to the job that needs it.
	Holders map[job.NodeID]job.ID
	// Waits says why jobs do not have their nodes yet.
	Waits map[job.ID][]job.PendingReason

	chooser *chooser
}

// Recovery is the outcome of one job's recovery.
type Recovery struct {
	Job          job.ID
	Attempt      uint32
	Replacements []Replacement
	// RestartScript is set, without replacements, if only a restart of the script can complete the recovery.
	RestartScript bool
	// GiveUp lists, without replacements, the job.Recovery.Suspects that the job no longer waits for.
	GiveUp []job.NodeID
}

// Shrink names the failed nodes that an elastic job does without.
type Shrink struct {
	Job     job.ID
	Attempt uint32
	Nodes   []job.NodeID
	Cause   job.ResizeCause
}

// Replacement is a job's share of the node that takes over from a failed node.
type Replacement struct {
	Failed job.NodeID
	Share  job.Share
}

// NewPlan returns an empty plan whose choices take resources from f, which must have begun a cycle for v.
// If preemptor is nil, only free nodes are chosen.
func NewPlan(f *fit.Finder, v *view.View, now job.Time, preemptor Preemptor) *Plan {
	p := &Plan{Holders: map[job.NodeID]job.ID{}, Waits: map[job.ID][]job.PendingReason{}}
	p.chooser = &chooser{finder: f, view: v, now: now, plan: p, preemptor: preemptor}
	return p
}

// Choose finds replacements for the failed nodes of View.Recovering. Jobs are served in order, except that
// those which have preempted come first, and that a job which cannot replace all its nodes does not block a
// job which can.
func (p *Plan) Choose() {
	c := p.chooser
	jobs := slices.Clone(c.view.Recovering)
	slices.SortStableFunc(jobs, func(a, b *job.Job) int {
		return compareBools(b.Alloc.Recovery.HasPreempted, a.Alloc.Recovery.HasPreempted)
	})
	for _, j := range jobs {
		c.noteVacated(j)
	}
	var short []*job.Job
	for _, j := range jobs {
		if !c.serve(j) {
			short = append(short, j)
		}
	}
	for _, j := range short {
		c.conclude(j, c.match(j))
	}
	for _, j := range jobs {
		c.holdBlockedNodes(j)
	}
}

// serve chooses nodes for a job. It takes none and returns false if the job has to wait for more.
func (c *chooser) serve(j *job.Job) bool {
	if isOverdue(j, c.now) && !isReady(j, c.now) { // the job's nodes did not stop in time
		c.plan.Complete = append(c.plan.Complete, Recovery{Job: j.ID, Attempt: j.Attempt.Number})
		return true
	}
	if nodes := c.giveUpSuspects(j); nodes != nil {
		c.plan.Complete = append(c.plan.Complete, Recovery{Job: j.ID, Attempt: j.Attempt.Number, GiveUp: nodes})
		return true
	}
	r := j.Alloc.Recovery
	matches := c.match(j)
	if nodes := nodesToGiveUp(j, matches); nodes != nil {
		c.shrink(j, nodes, matches)
		return true
	}
	canEscalate := slices.ContainsFunc(matches, isUnmatched) && c.canEscalate(j)
	// Only after the fence is it known whether the failed nodes can serve again. A job can fake a straggler.
	mayPreempt := (r.Fenced || r.HasPreempted) && !canEscalate
	hasMadeRoom := c.makeRoom(j, matches, mayPreempt)
	isShort := slices.ContainsFunc(matches, isUnmatched)
	switch {
	case isShort && canEscalate && isReady(j, c.now):
		c.plan.Complete = append(c.plan.Complete, Recovery{Job: j.ID, Attempt: j.Attempt.Number, RestartScript: true})
	case isShort && !hasMadeRoom && !r.HasPreempted && !isOverdue(j, c.now):
		return false
	default:
		c.conclude(j, matches)
	}
	return true
}

func isUnmatched(m match) bool { return !m.found }

// canEscalate reports whether a job that waits to restart a step would find enough nodes if it restarted its
// script, which lets it use nodes that have left its attempt.
func (c *chooser) canEscalate(j *job.Job) bool {
	if !j.MayEscalateRecovery() {
		return false
	}
	restarting := *j
	restarting.Alloc = new(*j.Alloc)
	restarting.Alloc.Recovery = new(*j.Alloc.Recovery)
	restarting.Alloc.Recovery.Phase = job.RecoveryRestarting
	return !slices.ContainsFunc(c.match(&restarting), isUnmatched)
}

// conclude takes the matched nodes, and completes the job's recovery if it is due. The waits for preempted
// jobs and for transient conditions extend the deadline.
func (c *chooser) conclude(j *job.Job, matches []match) {
	if !slices.ContainsFunc(matches, func(m match) bool { return !m.found || m.source == offNode }) {
		c.plan.Served = append(c.plan.Served, j.ID)
	}
	replacements, awaitsVictims := c.take(j, matches)
	c.noteConfined(j, matches)
	if c.awaitsHealth(j, matches) || awaitsVictims {
		return
	}
	if isOverdue(j, c.now) || len(replacements) == len(matches) && isReady(j, c.now) {
		c.plan.Complete = append(c.plan.Complete, Recovery{Job: j.ID, Attempt: j.Attempt.Number, Replacements: replacements})
	}
}

// noteConfined explains the first vacancy that only a node of one block or NVLink domain can fill.
func (c *chooser) noteConfined(j *job.Job, matches []match) {
	for _, m := range matches {
		if m.found || m.vacancy == nil {
			continue
		}
		if place := m.vacancy.Confinement(); place != "" {
			c.note(j, job.ReasonNodeDown.Withf("the replacement for %s must be in %s, where no suitable node is free", m.failed.Name, place))
			return
		}
	}
}

// take allocates or holds the matched nodes, and returns those that are ready.
func (c *chooser) take(j *job.Job, matches []match) (ready []Replacement, awaitsVictims bool) {
	for _, m := range matches {
		if m.found && m.source == clearedNode && m.opening.Share == nil {
			awaitsVictims = true
		} else if m.found && m.source == offNode {
			c.awaitBoot(j, &m)
		} else if share, ok := c.shareOf(j, &m); ok {
			ready = append(ready, Replacement{Failed: m.failed.Node, Share: share})
		}
	}
	return ready, awaitsVictims
}

func (c *chooser) note(j *job.Job, reason job.PendingReason) {
	c.plan.Waits[j.ID] = append(c.plan.Waits[j.ID], reason)
}

// awaitBoot requests that the node of a match be powered up, and keeps other jobs off it. The boot
// does not extend the job's deadline.
func (c *chooser) awaitBoot(j *job.Job, m *match) {
	if isOverdue(j, c.now) {
		return
	}
	id := c.node(m.node).ID
	c.finder.HoldNode(m.node, view.AllocEnd(j.Times.LimitEnd, c.now))
	c.note(j, job.ReasonResources.Withf("node %s is powering up", c.node(m.node).Name))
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
	if m.source == clearedNode {
		return *m.opening.Share, true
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
