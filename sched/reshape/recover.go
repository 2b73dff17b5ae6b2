package reshape

import (
	"slices"

	"muster/job"
	"muster/sched/view"
)

// serveRecoveries finds replacements for the failed nodes of recovering jobs. Jobs are served in order, except that
// those which have preempted come first, and that a job which cannot replace all its nodes does not block a
// job which can.
//
// Example: job 1 has lost two nodes and job 2 one, and a single node is idle. Job 2 gets it, and job 1 waits.
func (p *Planner) serveRecoveries() {
	jobs := p.view.JobsNeeding(view.Recovery)
	slices.SortStableFunc(jobs, func(a, b *job.Job) int {
		return compareBools(b.Alloc.Recovery.HasPreempted, a.Alloc.Recovery.HasPreempted)
	})
	for _, j := range jobs {
		p.noteVacated(j)
	}
	var short []*job.Job
	for _, j := range jobs {
		if !p.serve(j) {
			short = append(short, j)
		}
	}
	for _, j := range short {
		p.conclude(j, p.match(recoveryOf(j)))
	}
	for _, j := range jobs {
		p.holdBlockedNodes(j)
	}
}

// serve chooses nodes for a job. It takes none and returns false if the job has to wait for more.
func (p *Planner) serve(j *job.Job) bool {
	if isOverdue(j, p.now) && !isReady(j, p.now) { // the job's nodes did not stop in time
		p.Recoveries = append(p.Recoveries, j.NewReshape(job.Replace, nil))
		return true
	}
	if nodes := p.giveUpSuspects(j); nodes != nil {
		p.Recoveries = append(p.Recoveries, j.NewReshape(job.FailSuspects, nodes))
		return true
	}
	r := j.Alloc.Recovery
	matches := p.match(recoveryOf(j))
	if nodes := nodesToGiveUp(j, matches); nodes != nil {
		p.shrink(j, nodes, matches)
		return true
	}
	canEscalate := slices.ContainsFunc(matches, isUnmatched) && p.canEscalate(j)
	// Only after the fence is it known whether the failed nodes can serve again. A job can fake a straggler.
	mayPreempt := (r.Fenced || r.HasPreempted) && !canEscalate
	hasMadeRoom := p.makeRoom(recoveryOf(j), matches, mayPreempt)
	isShort := slices.ContainsFunc(matches, isUnmatched)
	mustKeepNodes := hasMadeRoom || r.HasPreempted || isOverdue(j, p.now)
	switch {
	case isShort && canEscalate && isReady(j, p.now):
		p.Recoveries = append(p.Recoveries, j.NewReshape(job.RestartScript, nil))
	case isShort && !mustKeepNodes:
		return false
	default:
		p.conclude(j, matches)
	}
	return true
}

func recoveryOf(j *job.Job) request { return request{job: j, purpose: view.Recovery} }

func isUnmatched(m match) bool { return !m.found }

func lacksPoweredNode(m match) bool { return !m.found || m.source == offNode }

// canEscalate reports whether a job that waits to restart a step would find enough nodes if it restarted its
// script, which lets it use nodes that have left its attempt.
func (p *Planner) canEscalate(j *job.Job) bool {
	if !j.MayEscalateRecovery() {
		return false
	}
	restarting := *j
	restarting.Alloc = new(*j.Alloc)
	restarting.Alloc.Recovery = new(*j.Alloc.Recovery)
	restarting.Alloc.Recovery.Phase = job.RecoveryRestarting
	return !slices.ContainsFunc(p.match(recoveryOf(&restarting)), isUnmatched)
}

// conclude takes the matched nodes, and completes the job's recovery if it is due. The waits for preempted
// jobs and for transient conditions extend the deadline.
func (p *Planner) conclude(j *job.Job, matches []match) {
	if !slices.ContainsFunc(matches, lacksPoweredNode) {
		p.Served = append(p.Served, j.ID)
	}
	ready, awaitsVictims := p.take(j, matches)
	p.noteConfined(j, matches)
	if p.awaitsHealth(recoveryOf(j), matches) || awaitsVictims {
		return
	}
	hasAllNodes := len(ready.Join) == len(matches)
	if isOverdue(j, p.now) || hasAllNodes && isReady(j, p.now) {
		p.Recoveries = append(p.Recoveries, ready)
	}
}

// noteConfined explains the first vacancy that only a node of one block or NVLink domain can fill.
func (p *Planner) noteConfined(j *job.Job, matches []match) {
	for _, m := range matches {
		if m.found || m.vacancy == nil {
			continue
		}
		if place := m.vacancy.Confinement(); place != "" {
			p.note(j, job.ReasonNodeDown.Withf("the replacement for %s must be in %s, where no suitable node is free", m.failed.Name, place))
			return
		}
	}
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

// AfterLoss returns v as it would be once a running job had lost the given nodes, in addition to those that have
// already failed, and had stopped. The job is the last to be served.
func AfterLoss(v *view.View, j *job.Job, lost []job.NodeID, now job.Time) *view.View {
	recovery := job.Recovery{Phase: job.RecoveryReplacing, Fenced: true, Deadline: now + 1}
	if j.CanReuseNodes() {
		recovery.Phase = job.RecoveryRestarting
	}
	var failed []job.NodeID
	for _, share := range j.Alloc.Workers() {
		if share.HasFailed() || slices.Contains(lost, share.Node) {
			failed = append(failed, share.Node)
		}
	}
	after := *v
	after.Needs = slices.DeleteFunc(slices.Clone(v.Needs), func(n view.Need) bool { return n.Job.ID == j.ID })
	after.Needs = append(after.Needs, view.Need{Job: withFailedNodes(j, failed, recovery), Purpose: view.Recovery})
	return &after
}

// nodesToGiveUp returns the nodes of the matches without a free replacement if an elastic job can do without them. It
// then neither waits nor preempts, because it can grow back. A mere risk is no reason to shrink.
func nodesToGiveUp(j *job.Job, matches []match) []job.NodeID {
	var nodes []job.NodeID
	for _, m := range matches {
		if lacksPoweredNode(m) {
			nodes = append(nodes, m.failed.Node)
		}
	}
	if j.SharesToReturn(nodes) == nil {
		return nil
	}
	return nodes
}

// shrink gives up some of a job's failed nodes, and holds the replacements of the others. Only after the fence is it known
// whether a failed node can serve again.
func (p *Planner) shrink(j *job.Job, nodes []job.NodeID, matches []match) {
	p.take(j, slices.DeleteFunc(matches, func(m match) bool { return slices.Contains(nodes, m.failed.Node) }))
	change := j.NewReshape(job.Shrink, nodes)
	change.Cause = job.ResizeFailure
	if j.Attempt.Ending.Cause == job.CauseDrain {
		change.Cause = job.ResizeDrain
	}
	if j.Alloc.Recovery.Fenced {
		p.cycle.AddReshape(change)
	}
}
