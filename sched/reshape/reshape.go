// Package reshape finds nodes for running jobs, and keeps the spare pools of partitions filled.
//
// A job asks with a [view.Need], and the answer is a [job.Reshape]. The purpose of the need gives its rights, and its turn:
// recoveries and moves come before the queue, a new spare at its job's priority, and growth after the queue. No promise is
// stored. Every cycle finds the nodes again, and so keeps pending jobs off them.
package reshape

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/preempt"
	"muster/sched/queue"
	"muster/sched/view"
)

// rights says which nodes a need may have besides the idle ones, and how it may end.
type rights struct {
	// replaces is set if the job gives up a node for each new one. It then may use its spares, its partition's spare pool
	// and nodes that have been slow, and preempts whom it could preempt if it were pending. Other needs enlarge the job,
	// and must pass checkEnlargement.
	replaces       bool
	powersUp       bool // it waits for a node to boot
	settlesForLess bool // the job goes on with fewer nodes if its request allows that
}

var rightsOf = [...]rights{
	view.Recovery: {replaces: true, powersUp: true, settlesForLess: true},
	view.Move:     {replaces: true, powersUp: true},
	view.Spare:    {powersUp: true},
	view.Resize:   {},
}

// request is a need as the choice of nodes sees it.
type request struct {
	job     *job.Job // in which the nodes to replace have failed
	purpose view.Purpose
	avoid   *bitset.Set // indexes of nodes; may be nil
}

// Planner serves the needs of one cycle. It adds the changes to State.Reshapes, and the nodes that it sets aside to State.Held.
type Planner struct {
	// Recoveries lists the steps by which recoveries go on or end now. They are not in State.Reshapes.
	Recoveries []job.Reshape
	// Served lists the recovering jobs that have a replacement for every failed node, which is up but may not be free yet.
	Served []job.ID
	// Moves lists the jobs to ask to leave degraded nodes, because their next place is ready.
	Moves []job.ID
	// PowerUp lists the nodes that are off, and that jobs wait for.
	PowerUp []job.NodeID
	// Waits says why jobs do not have their nodes yet.
	Waits map[job.ID][]job.PendingReason

	cycle     *cycle.State
	preemptor *preempt.Preemptor
	finder    *fit.Finder
	view      *view.View
	now       job.Time

	turns    map[int][]*job.Job // see AssignTurns
	promised *bitset.Set        // IDs of the nodes promised to pending jobs; nil until needed
	vacated  bitset.Set         // IDs of the failed nodes that are fit for their jobs again
}

// New returns the Planner of a cycle.
func New(c *cycle.State, pr *preempt.Preemptor) *Planner {
	return &Planner{cycle: c, preemptor: pr, finder: c.Finder, view: c.View, now: c.Now, Waits: map[job.ID][]job.PendingReason{}}
}

// BeforeQueue serves the jobs that give up or replace nodes.
func (p *Planner) BeforeQueue() {
	p.yieldToReservations()
	p.serveRecoveries()
	p.serveMoves()
}

// InQueue serves the jobs whose turn comes after that many queue entries. If there are any, it first calls settle, which must
// give the jobs ahead their reservations.
func (p *Planner) InQueue(evaluated int, settle func()) {
	if !p.HasTurnsLeft() {
		return
	}
	for _, j := range p.turns[evaluated] {
		settle()
		p.addSpare(j)
	}
	delete(p.turns, evaluated)
}

// HasTurnsLeft reports whether InQueue has yet to serve any job.
func (p *Planner) HasTurnsLeft() bool { return len(p.turns) > 0 }

// note records why a job waits, unless the reason is not set.
func (p *Planner) note(j *job.Job, reason job.PendingReason) {
	if reason.IsSet() {
		p.Waits[j.ID] = append(p.Waits[j.ID], reason)
	}
}

// checkEnlargement returns a reason if a job may not have further nodes: because its partition or advance reservation would
// no longer start it, or because it would exceed a limit or delay a job that waits under one.
func (p *Planner) checkEnlargement(q *fit.Query, extra limits.Run) job.PendingReason {
	c := p.cycle
	if reason := q.Partition.StateReason(); reason != job.ReasonNone {
		return reason.Withf("partition %s is not starting jobs", q.Partition.Name)
	}
	requester := p.view.Requester(extra.Job, q.Target.Partition)
	if reason, detail := q.Partition.CheckAccess(&requester); reason != job.ReasonNone {
		return reason.With(detail)
	}
	if r := q.Target.Reservation; r != nil && !r.AcceptsJobsFrom(&requester) {
		return job.ReasonReservationInvalid.Withf("it may no longer use reservation %s", r.Name)
	}
	if !c.Limits.IsEnforced() {
		return job.PendingReason{}
	}
	whole := extra
	whole.Alloc = joinAllocations(extra.Job.Alloc, extra.Alloc)
	if reason := c.Limits.CheckInstead(whole); reason.IsSet() {
		return reason
	}
	last := &cycle.Candidate{Entry: &queue.Entry{Index: -1}}
	return c.Limits.CheckOrder(last, []limits.Run{extra})
}

// remainingRun returns the use of further nodes by a running job, until its time limit.
func (p *Planner) remainingRun(j *job.Job, extra *job.Allocation) limits.Run {
	run := limits.Run{Job: j, Alloc: extra, Limit: job.Unlimited}
	if j.Times.LimitEnd != 0 {
		run.Limit = job.Minutes(max(1, (j.Times.LimitEnd-p.now)/view.Minute))
	}
	return run
}

// joinAllocations returns a copy of a with the nodes of b.
func joinAllocations(a, b *job.Allocation) *job.Allocation {
	sum := *a
	sum.Nodes = slices.Concat(a.Nodes, b.Nodes)
	sum.CPUs += b.CPUs
	sum.MemoryMB += b.MemoryMB
	sum.Billing += b.Billing
	return &sum
}
