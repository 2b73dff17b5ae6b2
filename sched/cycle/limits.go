package cycle

import (
	"iter"
	"slices"
	"sort"

	"muster/accounting"
	"muster/job"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/queue"
	"muster/sched/view"
)

// Limits applies association and QOS limits during a cycle.
//
// Jobs compete for the headroom under a shared limit as they do for nodes, so a pending job keeps
// its queue position under its limits. As in EASY backfill, a later job under the same limit starts
// only if it ends before the earlier job can start, or if both fit under the limit at that time. A
// cycle only records the waiting jobs; their start times are computed when a later job is about to
// start (limitorder.go).
type Limits struct {
	cycle   *State
	Tracker *limits.Tracker // nil if accounting is not enforced
	scopes  []limits.Scope  // by partition

	minBilling map[*ClassPartition]uint64

	waiters  []limitWaiter // in queue order
	enqueued int           // number of waiters already added to queues
	queues   map[int]*limitQueue
	holders  map[placeKey]bool
	refusals map[RefusalKey]job.PendingReason // for jobs that would delay a higher-priority job

	planned      limits.Reservations
	plannedFull  map[subjectPartition]bool // a job was denied a reservation
	plannedUnder map[limits.Subject]bool   // see ReservationStart
}

type subjectPartition struct {
	subject   limits.Subject
	partition int16
}

// RefusalKey identifies jobs that have the same request and the same limits.
type RefusalKey struct {
	subject limits.Subject
	query   *fit.Query
}

// RefusalKey returns the key of the job with one of its queries.
func (j *Candidate) RefusalKey(q *fit.Query) RefusalKey {
	return RefusalKey{subject: *j.Pending.Info.Subject, query: q}
}

func newLimitGuard(c *State) Limits {
	v := c.View
	if v.Limits == nil {
		return Limits{cycle: c}
	}
	g := Limits{
		cycle:        c,
		Tracker:      v.Limits.Begin(c.Now),
		minBilling:   map[*ClassPartition]uint64{},
		queues:       map[int]*limitQueue{},
		holders:      map[placeKey]bool{},
		refusals:     map[RefusalKey]job.PendingReason{},
		plannedFull:  map[subjectPartition]bool{},
		plannedUnder: map[limits.Subject]bool{},
	}
	for _, p := range v.Partitions {
		g.scopes = append(g.scopes, g.Tracker.ScopeOf(p.Name))
	}
	return g
}

// IsEnforced reports whether the cluster enforces limits.
func (g *Limits) IsEnforced() bool { return g.Tracker != nil && g.Tracker.Rules.Limits }

// CheckMinimum returns the limit that keeps a job from starting in a partition on any nodes.
func (g *Limits) CheckMinimum(p *view.PendingJob, cp *ClassPartition) job.PendingReason {
	if g.Tracker == nil || cp.Index < 0 || g.Tracker.QuickCheck(g.scopes[cp.Index], p.Summary.Subject, &p.Summary.MinUsage, cp.Limit) {
		return job.PendingReason{}
	}
	partition := g.cycle.View.Partitions[cp.Index].Partition
	usage := p.Info.MinUsage
	// Billing depends on the partition and is costly, so it is added only where it is limited.
	if g.Tracker.LimitsBilling(p.Info.Subject, partition.Name) {
		billing, cached := g.minBilling[cp]
		if !cached {
			billing = accounting.MinRequested(p.Class.Request, partition, g.cycle.View.Policy).Billing
			g.minBilling[cp] = billing
		}
		usage.Billing = billing
	}
	limit := cp.Limit
	if p.Info.AdminLimit {
		limit = 0
	}
	refusal := g.Tracker.CheckMinimum(p.Info.Subject, &usage, partition.Name, limit)
	return refusal.Reason.With(refusal.Detail)
}

// CachedRefusal returns the reason for which an identical job was refused, so that the search is
// not repeated for thousands of jobs.
func (g *Limits) CachedRefusal(j *Candidate) job.PendingReason {
	if len(g.refusals) == 0 || j.IsHeterogeneous() || j.Pending.Summary.HasDeadline {
		return job.PendingReason{}
	}
	return g.refusals[j.RefusalKey(j.Queries[0])]
}

// Charge counts a start against the job's limits, or returns why they do not allow it. runs
// has one element per component.
func (g *Limits) Charge(j *Candidate, q *fit.Query, runs []limits.Run) job.PendingReason {
	if g.Tracker == nil {
		return job.PendingReason{}
	}
	if refusal := g.Tracker.CheckStarts(runs); refusal.Refused() {
		g.noteWaiting(j.Entry, waitsForLimit, runs)
		return refusal.Reason.With(refusal.Detail)
	}
	reason := g.CheckOrder(j, runs)
	if !reason.IsSet() {
		reason = g.checkPreemptorsAhead(j, runs)
	}
	if reason.IsSet() {
		if !j.IsHeterogeneous() {
			g.refusals[j.RefusalKey(q)] = reason
		}
		return reason
	}

	if g.waiterOf(j.Entry) != nil { // another placement was refused before
		g.waiters = g.waiters[:len(g.waiters)-1]
	}
	for _, run := range runs {
		g.Tracker.RecordStart(run.Job, run.Alloc, run.Limit)
	}
	return job.PendingReason{}
}

// RunOf converts a job and its slot to the limits.Run that is checked against limits.
func (c *State) RunOf(j *job.Job, q *fit.Query, s *fit.Slot) limits.Run {
	alloc := c.Finder.Amounts(q, s)
	return limits.Run{Job: j, Alloc: &alloc, Limit: c.View.StartLimit(j, q.Partition, s.Start, s.Limit)}
}

// RunsOf returns a limits.Run for each backfill reservation in bookings that keep accepts.
func (g *Limits) RunsOf(bookings []*Booking, keep func(*Booking) bool) []limits.Run {
	var runs []limits.Run
	for _, b := range bookings {
		if b.Kind != BookedPlanned || !keep(b) {
			continue
		}
		if b.run == nil {
			b.run = new(g.cycle.RunOf(b.Job.Job, b.Query, &b.Slot))
		}
		runs = append(runs, *b.run)
	}
	return runs
}

// checkPreemptorsAhead returns a reason if a start would exceed a limit together with all
// higher-priority jobs that are waiting for their preemption victims to end. CheckOrder tests
// only some of these jobs, and each one separately.
func (g *Limits) checkPreemptorsAhead(j *Candidate, runs []limits.Run) job.PendingReason {
	end := view.EndOf(g.cycle.Now, runs[0].Limit)
	ahead := g.RunsOf(g.cycle.Timetable.Preempting, func(b *Booking) bool { return b.Entry.Index != j.Entry.Index && b.Slot.Start < end })
	if ahead == nil {
		return job.PendingReason{}
	}
	refusal := g.Tracker.CheckStartsAfter(ahead, runs)
	if !refusal.Refused() {
		return job.PendingReason{}
	}
	return refusal.Reason.Withf("higher-priority jobs under the same limit have preempted others and are about to start (including them: %s)", refusal.Detail)
}

// AllowLater reports whether limits would let runs start at a future time. Reservations that
// begin no later than by count too; otherwise all jobs under a limit would preempt, though few may start.
func (g *Limits) AllowLater(j *Candidate, runs []limits.Run, start, by job.Time) bool {
	if g.Tracker == nil {
		return true
	}
	ahead := g.RunsOf(g.cycle.Timetable.All, func(b *Booking) bool { return b.Slot.Start <= by })
	if g.Tracker.CheckStartsAfter(ahead, runs).Refused() {
		return false
	}
	// CheckOrder assumes a start now, so extend the runs by the wait.
	runs = slices.Clone(runs)
	for i := range runs {
		if runs[i].Limit != job.Unlimited {
			runs[i].Limit += view.CeilMinutes(start - g.cycle.Now)
		}
	}
	return !g.CheckOrder(j, runs).IsSet()
}

// AddPlanned counts a job's planned slots against its limits and returns them. It returns
// nil if the backfill reservations of higher-priority jobs exhaust one of the limits at the planned
// start; later jobs with the same limits.Subject and partition then get no reservation either.
// Heterogeneous jobs and jobs with several partitions are not counted.
func (g *Limits) AddPlanned(j *Candidate, slots []fit.Slot) []fit.Slot {
	if slots == nil || !g.IsEnforced() || j.IsHeterogeneous() || j.HasSeveralPartitions() {
		return slots
	}
	info := j.Pending.Info
	planned := limits.Reservation{Usage: &info.MinUsage, Start: slots[0].Start, End: slots[0].End}
	if g.planned.Add(g.Tracker, info.Subject, j.Queries[0].Partition.Name, planned) {
		return slots
	}
	g.plannedFull[subjectPartition{subject: *info.Subject, partition: j.Entry.Partition}] = true
	g.noteWaiting(j.Entry, waitsForNodes, nil)
	j.MarkLimitFull()
	return nil
}

// IsPlannedFull reports whether AddPlanned has denied a backfill reservation to an earlier
// job with the same limits.Subject and partition.
func (g *Limits) IsPlannedFull(j *Candidate) bool {
	if len(g.plannedFull) == 0 || j.IsHeterogeneous() || j.HasSeveralPartitions() {
		return false
	}
	return g.plannedFull[subjectPartition{subject: *j.Pending.Info.Subject, partition: j.Entry.Partition}]
}

// PlannedLimitFull is the pending reason of a job with Candidate.LimitFull.
var PlannedLimitFull = job.ReasonPriority.With("it has no planned start yet, because the planned starts ahead of it exhaust a limit of its association or QOS")

// MarkLimitFull records that the reservations ahead leave the job no room under a limit.
func (j *Candidate) MarkLimitFull() {
	j.LimitFull = true
	j.NotePromiseLost(PlannedLimitFull.Detail, nil)
}

// ReservationStart returns from when a limit allows a backfill reservation for a job that had a promise and
// is now blocked by it, or false if the job keeps none. Without one the job could
// starve: other jobs would take its nodes while the limit is exhausted, and use up the limit while
// the nodes are busy. Only the first such job of a subject qualifies, because the forecast ignores
// other reservations.
func (g *Limits) ReservationStart(j *Candidate, mayReserve func() bool) (job.Time, bool) {
	if j.PromisedTask(0) == nil || j.Promise.started || j.IsHeterogeneous() || j.HasSeveralPartitions() {
		return 0, false
	}
	subject := *j.Pending.Info.Subject
	waiter := g.waiterOf(j.Entry)
	if waiter == nil || waiter.cause != waitsForLimit || g.plannedUnder[subject] {
		return 0, false
	}
	wants := g.ExpectedRuns(j.Entry, waiter.refused)
	if wants == nil || g.Tracker.AwaitsDecay(wants) || !mayReserve() {
		return 0, false
	}
	g.plannedUnder[subject] = true
	return view.CeilSecond(g.Tracker.Forecast(wants, g.cycle.Now, g.RunningJobs).Start), true
}

// RunningJobs is the cycle's limits.RunningFunc. It groups the allocations by subject and
// partition, so that a forecast reads only the records of the jobs under its limit.
func (g *Limits) RunningJobs() []limits.JobGroup {
	c := g.cycle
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
	for i := range c.View.Nodes {
		n := &c.View.Nodes[i]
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
				if j.UsesAllocation() && j.Alloc.FirstHeldNode() == x.node && !yield(j, view.AllocEnd(x.alloc.Until, c.Now)) {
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

// waitCause tells Limits why a pending job cannot start.
type waitCause bool

const (
	waitsForNodes waitCause = false
	waitsForLimit waitCause = true
)

// noteWaiting records that an entry remains pending, unless it is already recorded. refused is the
// placement that a limit refused, if there was one.
func (g *Limits) noteWaiting(e *queue.Entry, cause waitCause, refused []limits.Run) {
	if g.IsEnforced() && g.waiterOf(e) == nil {
		g.waiters = append(g.waiters, limitWaiter{entry: e, cause: cause, refused: refused})
	}
}

// waiterOf returns the record of the entry under evaluation, or nil.
func (g *Limits) waiterOf(e *queue.Entry) *limitWaiter {
	if last := len(g.waiters) - 1; last >= 0 && g.waiters[last].entry == e {
		return &g.waiters[last]
	}
	return nil
}

// Holds reports whether the job under evaluation waits for a limit.
func (g *Limits) Holds(j *Candidate) bool {
	waiter := g.waiterOf(j.Entry)
	return waiter != nil && waiter.cause == waitsForLimit
}

// KeepsPlace reports whether the job under evaluation has been recorded as waiting, for whatever cause.
func (g *Limits) KeepsPlace(j *Candidate) bool { return g.waiterOf(j.Entry) != nil }

// KeepPlace records that the job under evaluation waits for nodes.
func (g *Limits) KeepPlace(j *Candidate) { g.noteWaiting(j.Entry, waitsForNodes, nil) }

// Narrow returns a query for as many of a slot's nodes as the job's limits allow, or nil if
// those are all of them or too few.
func (g *Limits) Narrow(p *view.PendingJob, q *fit.Query, s *fit.Slot) *fit.Query {
	if g.Tracker == nil || len(s.Nodes) <= q.MinNodes {
		return nil
	}
	r := p.Job.Request
	// Without a node range, the job's tasks need about as much on fewer nodes.
	fixedTotal := q.Need.Tasks > 0 && !q.Need.WholeNodes && r.Size.MaxNodes == 0
	allowed := sort.Search(len(s.Nodes), func(n int) bool {
		usage := p.Info.MinUsage
		usage.Nodes = uint64(n + 1)
		if !fixedTotal {
			prefix := *s
			prefix.Nodes = slices.Clip(s.Nodes[:n+1])
			alloc := g.cycle.Finder.Amounts(q, &prefix)
			usage = accounting.EnforcedUse(r, accounting.AllocationInUse(&alloc))
		}
		return g.Tracker.CheckMinimum(p.Info.Subject, &usage, q.Partition.Name, 0).Refused()
	})
	if allowed < q.MinNodes || allowed == len(s.Nodes) || allowed == int(q.Target.Class.Request.Size.MaxNodes) {
		return nil
	}
	return g.cycle.Finder.WithMaxNodes(q, allowed)
}

// CheckInstead returns a reason if a running job's limits do not allow run in place of its allocation.
func (g *Limits) CheckInstead(run limits.Run) job.PendingReason {
	if !g.IsEnforced() {
		return job.PendingReason{}
	}
	refusal := g.Tracker.CheckStartsReplacing([]*job.Job{run.Job}, nil, []limits.Run{run})
	return refusal.Reason.With(refusal.Detail)
}

// SharesLimit reports whether a running job counts against any limit of a pending one.
func (g *Limits) SharesLimit(j *Candidate, running *job.Job) bool {
	return g.IsEnforced() && g.Tracker.SharesLimit(running, j.Pending.Info.Subject, j.Queries[0].Partition.Name)
}
