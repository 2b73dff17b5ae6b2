package sched

import (
	"iter"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/queue"
	"muster/sched/view"
)

// limitGuard applies association and QOS limits during a cycle.
//
// Jobs compete for the headroom under a shared limit as they do for nodes, so a pending job keeps
// its queue position under its limits. As in EASY backfill, a later job under the same limit starts
// only if it ends before the earlier job can start, or if both fit under the limit at that time. A
// cycle only records the waiting jobs; their start times are computed when a later job is about to
// start (limitorder.go).
type limitGuard struct {
	view    *view.View
	tracker *limits.Tracker // nil if accounting is not enforced
	scopes  []limits.Scope  // by partition

	minBilling map[*classPartition]uint64

	waiters  []limitWaiter // in queue order
	enqueued int           // number of waiters already added to queues
	queues   map[int]*limitQueue
	holders  map[placeKey]bool
	refusals map[refusalKey]job.PendingReason // for jobs that would delay a higher-priority job

	planned      limits.Reservations
	plannedFull  map[subjectPartition]bool // a job was denied a reservation
	plannedUnder map[limits.Subject]bool   // see reserveUnderLimit
}

type subjectPartition struct {
	subject   limits.Subject
	partition int16
}

// refusalKey identifies jobs that have the same request and the same limits.
type refusalKey struct {
	subject limits.Subject
	query   *fit.Query
}

func newLimitGuard(v *view.View, now job.Time) limitGuard {
	if v.Limits == nil {
		return limitGuard{}
	}
	g := limitGuard{
		view:         v,
		tracker:      v.Limits.Begin(now),
		minBilling:   map[*classPartition]uint64{},
		queues:       map[int]*limitQueue{},
		holders:      map[placeKey]bool{},
		refusals:     map[refusalKey]job.PendingReason{},
		plannedFull:  map[subjectPartition]bool{},
		plannedUnder: map[limits.Subject]bool{},
	}
	for _, p := range v.Partitions {
		g.scopes = append(g.scopes, g.tracker.ScopeOf(p.Name))
	}
	return g
}

func (g *limitGuard) isEnforced() bool { return g.tracker != nil && g.tracker.Rules.Limits }

// checkMinimum returns the limit that keeps a job from starting in a partition on any nodes.
func (g *limitGuard) checkMinimum(p *view.PendingJob, cp *classPartition) job.PendingReason {
	if g.tracker == nil || cp.index < 0 || g.tracker.QuickCheck(g.scopes[cp.index], p.Summary.Subject, &p.Summary.MinUsage, cp.limit) {
		return job.PendingReason{}
	}
	partition := g.view.Partitions[cp.index].Partition
	usage := p.Info.MinUsage
	// Billing depends on the partition and is costly, so it is added only where it is limited.
	if g.tracker.LimitsBilling(p.Info.Subject, partition.Name) {
		billing, cached := g.minBilling[cp]
		if !cached {
			billing = accounting.MinRequested(p.Class.Request, partition, g.view.Policy).Billing
			g.minBilling[cp] = billing
		}
		usage.Billing = billing
	}
	limit := cp.limit
	if p.Info.AdminLimit {
		limit = 0
	}
	refusal := g.tracker.CheckMinimum(p.Info.Subject, &usage, partition.Name, limit)
	return refusal.Reason.With(refusal.Detail)
}

// cachedRefusal returns the reason for which an identical job was refused, so that the search is
// not repeated for thousands of jobs.
func (g *limitGuard) cachedRefusal(j *candidate) job.PendingReason {
	if len(g.refusals) == 0 || j.isHeterogeneous() || j.pending.Summary.HasDeadline {
		return job.PendingReason{}
	}
	return g.refusals[refusalKey{subject: *j.pending.Info.Subject, query: j.queries[0]}]
}

// chargeLimits counts a start against the job's limits, or returns why they do not allow it. runs
// has one element per component.
func (c *cycle) chargeLimits(j *candidate, q *fit.Query, runs []limits.Run) job.PendingReason {
	g := &c.limits
	if g.tracker == nil {
		return job.PendingReason{}
	}
	if refusal := g.tracker.CheckStarts(runs); refusal.Refused() {
		g.noteWaiting(j.entry, waitsForLimit, runs)
		return refusal.Reason.With(refusal.Detail)
	}
	reason := c.checkLimitOrder(j, runs)
	if !reason.IsSet() {
		reason = c.checkPreemptorsAhead(j, runs)
	}
	if reason.IsSet() {
		if !j.isHeterogeneous() {
			g.refusals[refusalKey{subject: *j.pending.Info.Subject, query: q}] = reason
		}
		return reason
	}

	if g.waiterOf(j.entry) != nil { // another placement was refused before
		g.waiters = g.waiters[:len(g.waiters)-1]
	}
	for _, run := range runs {
		g.tracker.RecordStart(run.Job, run.Alloc, run.Limit)
	}
	return job.PendingReason{}
}

// runOf converts a job and its slot to the limits.Run that is checked against limits.
func (c *cycle) runOf(j *job.Job, q *fit.Query, s *fit.Slot) limits.Run {
	alloc := c.finder.Amounts(q, s)
	return limits.Run{Job: j, Alloc: &alloc, Limit: c.view.StartLimit(j, q.Partition, s.Start, s.Limit)}
}

// runsOf returns a limits.Run for each backfill reservation in bookings that keep accepts.
func (c *cycle) runsOf(bookings []*booking, keep func(*booking) bool) []limits.Run {
	var runs []limits.Run
	for _, b := range bookings {
		if b.kind != bookedPlanned || !keep(b) {
			continue
		}
		if b.run == nil {
			b.run = new(c.runOf(b.job.Job, b.query, &b.slot))
		}
		runs = append(runs, *b.run)
	}
	return runs
}

// checkPreemptorsAhead returns a reason if a start would exceed a limit together with all
// higher-priority jobs that are waiting for their preemption victims to end. checkLimitOrder tests
// only some of these jobs, and each one separately.
func (c *cycle) checkPreemptorsAhead(j *candidate, runs []limits.Run) job.PendingReason {
	end := view.EndOf(c.now, runs[0].Limit)
	ahead := c.runsOf(c.timetable.preempting, func(b *booking) bool { return b.entry.Index != j.entry.Index && b.slot.Start < end })
	if ahead == nil {
		return job.PendingReason{}
	}
	refusal := c.limits.tracker.CheckStartsAfter(ahead, runs)
	if !refusal.Refused() {
		return job.PendingReason{}
	}
	return refusal.Reason.Withf("higher-priority jobs under the same limit have preempted others and are about to start (including them: %s)", refusal.Detail)
}

// limitsAllowLater reports whether limits would let runs start at a future time. Reservations that
// begin by then count too; otherwise all jobs under a limit would preempt, though few may start.
func (c *cycle) limitsAllowLater(j *candidate, runs []limits.Run, start job.Time) bool {
	if c.limits.tracker == nil {
		return true
	}
	by := max(start, c.preemptor.lastEnd)
	ahead := c.runsOf(c.timetable.all, func(b *booking) bool { return b.slot.Start <= by })
	if c.limits.tracker.CheckStartsAfter(ahead, runs).Refused() {
		return false
	}
	// checkLimitOrder assumes a start now, so extend the runs by the wait.
	runs = slices.Clone(runs)
	for i := range runs {
		if runs[i].Limit != job.Unlimited {
			runs[i].Limit += view.CeilMinutes(start - c.now)
		}
	}
	return !c.checkLimitOrder(j, runs).IsSet()
}

// withinPlannedLimits counts a job's planned slots against its limits and returns them. It returns
// nil if the backfill reservations of higher-priority jobs exhaust one of the limits at the planned
// start; later jobs with the same limits.Subject and partition then get no reservation either.
// Heterogeneous jobs and jobs with several partitions are not counted.
func (c *cycle) withinPlannedLimits(j *candidate, slots []fit.Slot) []fit.Slot {
	g := &c.limits
	if slots == nil || !g.isEnforced() || j.isHeterogeneous() || j.hasSeveralPartitions() {
		return slots
	}
	info := j.pending.Info
	planned := limits.Reservation{Usage: &info.MinUsage, Start: slots[0].Start, End: slots[0].End}
	if g.planned.Add(g.tracker, info.Subject, j.queries[0].Partition.Name, planned) {
		return slots
	}
	g.plannedFull[subjectPartition{subject: *info.Subject, partition: j.entry.Partition}] = true
	g.noteWaiting(j.entry, waitsForNodes, nil)
	j.markLimitFull()
	return nil
}

// isPlannedFull reports whether withinPlannedLimits has denied a backfill reservation to an earlier
// job with the same limits.Subject and partition.
func (g *limitGuard) isPlannedFull(j *candidate) bool {
	if len(g.plannedFull) == 0 || j.isHeterogeneous() || j.hasSeveralPartitions() {
		return false
	}
	return g.plannedFull[subjectPartition{subject: *j.pending.Info.Subject, partition: j.entry.Partition}]
}

func (j *candidate) markLimitFull() {
	j.limitFull = true
	j.notePromiseLost(plannedLimit.Detail, nil)
}

// reserveUnderLimit keeps a backfill reservation for a job that had a promise and is now blocked by
// a limit. The reservation starts no earlier than the limit allows. Without it the job could
// starve: other jobs would take its nodes while the limit is exhausted, and use up the limit while
// the nodes are busy. Only the first such job of a subject qualifies, because the forecast ignores
// other reservations.
func (c *cycle) reserveUnderLimit(j *candidate) {
	g := &c.limits
	if j.promisedTask(0) == nil || j.promise.started || j.isHeterogeneous() || j.hasSeveralPartitions() {
		return
	}
	subject := *j.pending.Info.Subject
	waiter := g.waiterOf(j.entry)
	if waiter == nil || waiter.cause != waitsForLimit || g.plannedUnder[subject] {
		return
	}
	wants := c.expectedRuns(j.entry, waiter.refused)
	if wants == nil || g.tracker.AwaitsDecay(wants) || !c.mayReserve(j, 0) {
		return
	}
	g.plannedUnder[subject] = true
	from := view.CeilSecond(g.tracker.Forecast(wants, c.now, c.runningJobs).Start)
	c.reserveFrom(j, from, from)
}

// runningJobs is the cycle's limits.RunningFunc. It groups the allocations by subject and
// partition, so that a forecast reads only the records of the jobs under its limit.
func (c *cycle) runningJobs() []limits.JobGroup {
	type groupKey struct {
		subject   uint32
		partition string
	}
	type nodeAlloc struct {
		node  job.NodeID
		alloc *view.NodeAlloc
	}
	var groups [][]nodeAlloc
	indexOf := map[groupKey]int{}
	for i := range c.view.Nodes {
		n := &c.view.Nodes[i]
		for k := range n.Allocs {
			a := &n.Allocs[k]
			if a.Record == nil {
				continue
			}
			key := groupKey{subject: a.Subject, partition: a.Partition}
			index, known := indexOf[key]
			if !known || a.Subject == 0 {
				index = len(groups)
				indexOf[key] = index
				groups = append(groups, nil)
			}
			groups[index] = append(groups[index], nodeAlloc{node: n.Host.Node.ID, alloc: a})
		}
	}

	endsOf := func(group []nodeAlloc) iter.Seq2[*job.Job, job.Time] {
		return func(yield func(*job.Job, job.Time) bool) {
			for _, x := range group {
				j := x.alloc.Record
				if j.UsesAllocation() && j.Alloc.FirstHeldNode() == x.node && !yield(j, view.AllocEnd(x.alloc.Until, c.now)) {
					return
				}
			}
		}
	}
	list := make([]limits.JobGroup, len(groups))
	for i, group := range groups {
		list[i] = limits.JobGroup{Example: group[0].alloc.Record, Ends: endsOf(group)}
	}
	return list
}

// waitCause tells limitGuard why a pending job cannot start.
type waitCause bool

const (
	waitsForNodes waitCause = false
	waitsForLimit waitCause = true
)

// noteWaiting records that an entry remains pending, unless it is already recorded. refused is the
// placement that a limit refused, if there was one.
func (g *limitGuard) noteWaiting(e *queue.Entry, cause waitCause, refused []limits.Run) {
	if g.isEnforced() && g.waiterOf(e) == nil {
		g.waiters = append(g.waiters, limitWaiter{entry: e, cause: cause, refused: refused})
	}
}

// waiterOf returns the record of the entry under evaluation, or nil.
func (g *limitGuard) waiterOf(e *queue.Entry) *limitWaiter {
	if last := len(g.waiters) - 1; last >= 0 && g.waiters[last].entry == e {
		return &g.waiters[last]
	}
	return nil
}
