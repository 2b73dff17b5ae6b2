package sched

import (
	"muster/internal/bitset"
	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/preempt"
	"muster/sched/quota"
	"muster/sched/view"
)

// starter starts the jobs that fit now.
type starter struct {
	cycle     *cycle.State
	preemptor *preempt.Preemptor
	plan      *Plan

	idleCores     int                 // on available nodes; maintained only in quick cycles
	lacksChannels map[*fit.Query]bool // see startInOtherFabric
	replicas      replicaCounts       // see countReplicas
}

// startTasks starts a job, or as many tasks of an array as possible. If any remains pending for
// another cause than a lack of resources, the refusal has a reason.
func (st *starter) startTasks(j *cycle.Candidate) (refusal fit.Refusal, allStarted bool) {
	for {
		refusal, ok := st.startTask(j)
		switch {
		case !ok:
			return refusal, false
		case !j.AdvanceAfterStart():
			return fit.Refusal{}, true
		case j.Tasks == 0:
			return fit.Refusal{Reason: st.cycle.Throttles.Reason(j.Pending)}, false
		}
	}
}

// startTask starts a job, or the next task of an array, if it fits and nothing refuses it.
func (st *starter) startTask(j *cycle.Candidate) (fit.Refusal, bool) {
	c := st.cycle
	if reason := c.Limits.CachedRefusal(j); reason.IsSet() {
		return fit.Refusal{Reason: reason}, false
	}
	slots := c.Promises.Due(j)
	if whole := c.Promises.WithWholeShare(j, slots); whole != nil && !st.start(j, j.Queries, c.Guarantees.PreferOwned(j, whole)).Reason.IsSet() {
		return fit.Refusal{}, true // otherwise, a limit may still allow the promised share
	}
	// Cores that are free elsewhere may have been freed for another job.
	if slots == nil && c.Promises.IsDueOnSuspended(j) {
		if _, ok := st.preemptor.StartOverSuspended(j, j.Queries[0], st.start); ok {
			return fit.Refusal{}, true
		}
	}
	if slots == nil {
		slots = st.fitNow(j)
	}
	if slots == nil {
		return st.preemptor.StartOverSuspended(j, j.Queries[0], st.start)
	}

	slots = c.Guarantees.PreferOwned(j, slots)
	refusal := st.start(j, j.Queries, slots)
	if !refusal.Reason.IsSet() {
		return refusal, true
	}
	if j.IsHeterogeneous() {
		return refusal, false
	}
	if refusal.NodesWithoutChannels() != nil {
		return refusal, st.startInOtherFabric(j, slots[0].Limit, refusal)
	}
	if refusal.SocketsUntil != 0 {
		return st.startOffClaimedSockets(j, slots[0].Limit, refusal)
	}
	return refusal, st.startOnFewerNodes(j, &slots[0])
}

// fitNow returns the best slots for a job that starts now, or nil.
func (st *starter) fitNow(j *cycle.Candidate) []fit.Slot {
	c := st.cycle
	queries := j.Queries
	if j.HasPreempted() && j.PromisedTask(0) != nil && c.Promises.Keep(j) != nil {
		queries = c.Promises.AvoidClearedNodes(j, queries) // it may take any node once its own are lost
	}
	if j.IsHeterogeneous() {
		var slots []fit.Slot
		slots, j.Stuck = c.Finder.AllNow(queries)
		return slots
	}
	s, ok := c.Finder.Now(queries[0])
	if !ok && c.Finder.HasOwnedNodes() && j.Pending.Job.Owner != nil {
		s, ok = c.Finder.NowOnOwnedNodes(queries[0], j.Pending.Job.Owner.UID)
	}
	if !ok {
		return nil
	}
	if j.Pending.Job.Request.IsReplica() {
		s = st.spreadReplica(j.Pending.Job, queries[0], s)
	}
	return []fit.Slot{s}
}

// start starts a job in the given slots, unless a limit or a job ahead forbids that. Every start
// passes through here.
func (st *starter) start(j *cycle.Candidate, queries []*fit.Query, slots []fit.Slot) fit.Refusal {
	c := st.cycle
	runs := make([]limits.Run, len(slots))
	var one [1]job.Allocation // avoids an allocation in the common case
	withRoles := one[:0]
	var channels fit.ChannelClaim
	for i, q := range queries {
		record := j.Components[i].Job
		if reason := c.Timetable.CheckOpenEnded(q, &slots[i]); reason.IsSet() {
			return fit.Refusal{Reason: reason}
		}
		alloc, refusal := c.Finder.Allocate(record.ID, q, &slots[i])
		if refusal.Reason.IsSet() {
			return refusal
		}
		withRoles = append(withRoles, c.Finder.AssignRoles(q, &slots[i], alloc, record.Request))
		if refusal := c.Finder.ClaimChannels(&channels, q, record.Request, &withRoles[i], &slots[i]); refusal.Reason.IsSet() {
			return refusal
		}
		runs[i] = limits.Run{Job: record, Alloc: &alloc, Limit: c.View.StartLimit(record, q.Partition, c.Now, slots[i].Limit)}
	}
	if reason := st.chargeQuotas(j, queries, slots, runs); reason.IsSet() {
		return fit.Refusal{Reason: reason}
	}

	c.Finder.TakeChannels(&channels)
	for i, run := range runs {
		s := &slots[i]
		if run.Limit < s.Limit { // a deadline or MaxTime has lowered it
			s.Shorten(queries[i], run.Limit)
		}
		c.Finder.Commit(queries[i], s, run.Alloc)
		c.Timetable.Add(&cycle.Booking{Kind: cycle.BookedStart, Entry: j.Entry, Job: &j.Components[i], Task: j.Task, Query: queries[i], Slot: *s, Kept: j.IsPromised(i, c.View, s)})
		alloc := *run.Alloc
		alloc.Nodes = withRoles[i].Nodes
		alloc.BatchNode = withRoles[i].BatchNode
		st.plan.Starts = append(st.plan.Starts, Start{Job: run.Job.ID, Task: j.Task, Alloc: alloc, Limit: run.Limit})
		for k := range s.Nodes {
			st.idleCores -= s.Nodes[k].Cores
			if run.Job.Request.IsReplica() {
				st.countReplicas().add(run.Job, s.Nodes[k].Candidate)
			}
		}
	}
	if c.Timetable.Planned > 0 {
		st.plan.Backfilled += len(runs)
	}
	c.Throttles.Add(j.Pending, 1)
	c.Promises.MarkStarted(j.Components)
	return fit.Refusal{}
}

// startWithLimit searches again for nodes for a non-heterogeneous job, using the given time limit,
// and starts the job if it fits.
func (st *starter) startWithLimit(j *cycle.Candidate, q *fit.Query, limit job.Minutes) (fit.Refusal, bool) {
	s, ok := st.cycle.Finder.AtWithLimit(q, st.cycle.Now, limit)
	if !ok {
		return fit.Refusal{}, false
	}
	st.cycle.Finder.SeekWholeShare(q, &s)
	refusal := st.start(j, []*fit.Query{q}, []fit.Slot{s})
	return refusal, !refusal.Reason.IsSet()
}

// startOffClaimedSockets tries other nodes for a job that was refused because a reservation ahead
// needs its sockets.
func (st *starter) startOffClaimedSockets(j *cycle.Candidate, limit job.Minutes, refusal fit.Refusal) (fit.Refusal, bool) {
	var avoid bitset.Set
	for next := refusal; next.SocketsUntil != 0 && !avoid.Has(next.Node); {
		avoid.Add(next.Node)
		var started bool
		next, started = st.startWithLimit(j, j.Queries[0].Excluding(&avoid), limit)
		if started {
			return next, true
		}
	}
	return refusal, false
}

// startInOtherFabric tries other nodes for a job that was refused for a lack of IMEX channels. If that fails, later
// jobs of its class do not try in this cycle.
func (st *starter) startInOtherFabric(j *cycle.Candidate, limit job.Minutes, refusal fit.Refusal) (started bool) {
	if st.lacksChannels[j.Queries[0]] {
		return false
	}
	var avoid bitset.Set
	for refusal.NodesWithoutChannels() != nil {
		for _, node := range refusal.NodesWithoutChannels() {
			avoid.Add(node)
		}
		if refusal, started = st.startWithLimit(j, j.Queries[0].Excluding(&avoid), limit); started {
			return true
		}
	}
	if st.lacksChannels == nil {
		st.lacksChannels = map[*fit.Query]bool{}
	}
	st.lacksChannels[j.Queries[0]] = !refusal.Reason.IsSet()
	return false
}

// startOnFewerNodes starts a job with a range of node counts on as many nodes as its limits allow:
// -N1-4 under MaxNodes=2 runs on two. refused is the slot that was too large.
func (st *starter) startOnFewerNodes(j *cycle.Candidate, refused *fit.Slot) bool {
	narrow := st.cycle.Limits.Narrow(j.Pending, j.Queries[0], refused)
	if narrow == nil {
		return false
	}
	_, started := st.startWithLimit(j, narrow, refused.Limit)
	return started
}

// startInMagneticReservations evaluates a Magnetic entry. It starts the job, or tasks of an array,
// in the advance reservations that attract it and have room now. Whatever remains waits at the
// job's other entry, as if those reservations did not exist.
func (st *starter) startInMagneticReservations(j *cycle.Candidate) (allStarted bool) {
	c := st.cycle
	if j.Pending.Summary.ReadyAt > c.Now {
		return false
	}
	record := j.Pending.Job
	cp := j.Classes[0]
	checked := false
	for _, r := range c.View.Reservations {
		if !c.View.Attracts(r, record, int(cp.Index), c.Now) {
			continue
		}
		q := c.QueryFor(cp, r, c.WaitsForSwitches(record))
		for {
			s, ok := c.Finder.Now(q)
			if !ok || isCutShort(q, &s) {
				break
			}
			if !checked && !st.mayStartInMagnet(j) {
				return false
			}
			checked = true
			if refusal := st.start(j, []*fit.Query{q}, []fit.Slot{s}); refusal.Reason.IsSet() {
				break
			}
			if !j.AdvanceAfterStart() {
				return true
			}
			if j.Tasks == 0 {
				return false
			}
		}
	}
	return false
}

func (st *starter) mayStartInMagnet(j *cycle.Candidate) bool {
	c := st.cycle
	if len(c.CheckRules(j.Pending, j.Classes[0])) > 0 || c.Limits.CheckMinimum(j.Pending, j.Classes[0]).IsSet() {
		return false
	}
	return !j.Pending.Summary.InArray || c.SetTaskAllowance(j)
}

// isCutShort reports whether the end of a magnetic reservation would give a job less time than it
// needs. A job without a time limit needs no particular time, and a job that names the reservation
// accepts its end.
func isCutShort(q *fit.Query, s *fit.Slot) bool {
	needed := q.Limit
	if q.MinLimit != 0 {
		needed = q.MinLimit
	}
	return needed != job.Unlimited && s.End < view.EndOf(s.Start, needed) && q.Target.Class.Request.Reservation == ""
}

// chargeQuotas counts a start against the job's limits and guarantees, or returns why they do not
// allow it. The slices have one element per component.
func (st *starter) chargeQuotas(j *cycle.Candidate, queries []*fit.Query, slots []fit.Slot, runs []limits.Run) job.PendingReason {
	c := st.cycle
	if reason := c.Guarantees.Check(j, queries, slots); reason.IsSet() {
		return reason
	}
	reason := c.Limits.Charge(j, queries[0], runs)
	if !reason.IsSet() && c.Guarantees.IsCharged(j, queries[0], &slots[0]) {
		c.Guarantees.Ledger.Book(c.Guarantees.ChargeOf(j, queries, slots), quota.Running)
	}
	return reason
}
