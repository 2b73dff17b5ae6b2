package fit

import (
	"muster/job"
	"muster/partition"
	"muster/sched/profile"
	"muster/sched/view"
)

// LacksResources is the reason of every job that simply does not fit. Package explain computes the
// particulars on demand.
var LacksResources = job.ReasonResources.With("the resources that it needs are not free")

// BehindOthers is the reason of a job that is not the first in its partition to wait for resources. Package explain
// adds the names of the others.
var BehindOthers = job.ReasonPriority.With("jobs ahead of it are waiting for the same nodes")

// The reasons of a job that advance reservations keep off its nodes, in Slurm's words.
var (
	ReservedForMaintenance = job.ReasonReqNodeNotAvail.With("Reserved for maintenance")
	ReservedForOthers      = job.ReasonReqNodeNotAvail.With("May be reserved for other job")
)

var lacksOnlyResources = []job.PendingReason{LacksResources}

// Shortages returns what keeps a job that does not fit now from starting: licenses, advance
// reservations, or resources on nodes. The result is computed once per cycle, is never empty, and
// must not be modified.
//
// Like Lacks, it uses no search steps, so that a cycle makes the same decisions with and without
// pending reasons.
func (f *Finder) Shortages(q *Query) []job.PendingReason {
	if q.memo.shortages == nil {
		defer f.discountSteps()()
		q.memo.shortages = f.findShortages(q)
	}
	return q.memo.shortages
}

func (f *Finder) findShortages(q *Query) []job.PendingReason {
	end := f.latestEndIfStartedNow(q)
	var reasons []job.PendingReason
	if _, ok := f.chooseLicenses(q, f.now, end); !ok {
		reasons = []job.PendingReason{job.ReasonLicenses.With("licenses are in use: " + q.request().Licenses)}
		if _, ok := f.place(q, f.now, end, nil); ok {
			return reasons
		}
	}
	if reason := f.checkReservations(q, end); reason.IsSet() {
		return append(reasons, reason)
	}
	if reasons == nil {
		return lacksOnlyResources
	}
	return append(reasons, LacksResources)
}

// checkReservations returns a reason if only advance reservations keep a job from starting now.
func (f *Finder) checkReservations(q *Query, end job.Time) job.PendingReason {
	if !f.profile.HasReservations() {
		return job.PendingReason{}
	}
	if q.filter != nil && !f.profile.AnyReservedFreeNow(q.Nodes, q.filter, end) {
		return job.PendingReason{}
	}
	if !q.set.memo.unreserved.run(q, func() bool { return f.fitsIgnoringReservations(q, end) }) {
		return job.PendingReason{}
	}
	for _, node := range q.Nodes.List {
		if r := f.profile.Conflict(node, f.now, end, q.access()); r != nil {
			return reservedBy(r)
		}
	}
	return job.PendingReason{}
}

func reservedBy(r *partition.Reservation) job.PendingReason {
	if r.IsMaintenance() {
		return ReservedForMaintenance
	}
	return ReservedForOthers
}

// AwaitedReservation returns a reason if a job is planned for the end of an advance reservation on one of its nodes,
// and could not finish before that reservation even if it started now. The jobs there then make no difference.
func (f *Finder) AwaitedReservation(q *Query, planned *Slot) job.PendingReason {
	if !f.profile.HasReservations() {
		return job.PendingReason{}
	}
	shortlyBefore := planned.Start - view.Minute - 1 // the grid rounds starts up to a minute
	for i := range planned.Nodes {
		r := f.profile.Conflict(planned.Nodes[i].Candidate, shortlyBefore, planned.Start, q.access())
		if r != nil && r.Overlaps(f.now, view.EndOf(f.now, planned.Limit)) {
			return reservedBy(r)
		}
	}
	return job.PendingReason{}
}

func (f *Finder) fitsIgnoringReservations(q *Query, end job.Time) bool {
	if q.filter == nil {
		if !f.requiredNodesHaveRoom(q, f.now, end) {
			return false
		}
		f.candidates = f.candidates[:0]
		for k, node := range q.Nodes.List {
			f.addCandidate(q, node, q.Nodes.Required[k], f.now, end)
		}
		_, ok := f.chooseByPreference(q)
		return ok
	}

	// Usually no blocked node has room, and the other nodes need not be examined.
	f.candidates = f.candidates[:0]
	isBlocked := func(node int) bool { return f.isBlocked(q, node, f.now, end) }
	if f.fitsAdding(q, f.profile.ReservedFreeNow(q.Nodes, q.filter, end), isBlocked, end) {
		return true
	}
	if len(f.candidates) == 0 {
		return false
	}
	isOpen := func(node int) bool { return !isBlocked(node) }
	return f.fitsAdding(q, f.profile.FreeNow(q.Nodes, q.filter, end), isOpen, end)
}

// fitsAdding adds the nodes that pass keep and have room now to f.candidates, and reports whether
// the job then fits. It stops early, because before a maintenance all nodes may have room.
func (f *Finder) fitsAdding(q *Query, nodes profile.Mask, keep func(node int) bool, end job.Time) bool {
	tasks := q.Need.MinTasksPerNode()
	nextAttempt := max(q.MinNodes, 4*len(f.candidates))
	for node := range nodes.All() {
		if !keep(node) || !f.profile.Passes(node, q.filter, f.now, end) {
			continue
		}
		c := f.addCandidate(q, node, false, f.now, end)
		if q.Need.Capacity(c.Host, &c.Free, tasks, &f.share) < tasks {
			f.dropLastCandidate()
			continue
		}
		if len(f.candidates) >= nextAttempt {
			if _, ok := f.selector.choose(q, f.candidates); ok {
				return true
			}
			nextAttempt *= 4
		}
	}
	if len(f.candidates) < q.MinNodes {
		return false
	}
	_, ok := f.selector.choose(q, f.candidates)
	return ok
}

// Lacks returns the reasons for which a job that is held back by something else could not start
// now in any case, or nil if it would fit.
func (f *Finder) Lacks(q *Query) []job.PendingReason {
	if q.memo.notBefore <= f.now && !q.memo.failedNow {
		// A job that may share cores or shorten its limit could still fit in another way.
		conclusive := q.Need.MaxCoreSharers == 0
		if conclusive && q.memo.fitsAt == f.profile.Version() {
			return nil
		}
		if f.wouldFitNow(q) {
			q.memo.fitsAt = f.profile.Version()
			return nil
		}
		q.memo.failedNow = conclusive && !q.canShorten()
	}
	if reasons := f.Infeasible(q); reasons != nil {
		return reasons
	}
	return f.Shortages(q)
}

// wouldFitNow is cheaper than Now, because any nodes will do.
func (f *Finder) wouldFitNow(q *Query) bool {
	size, comparable := q.size()
	comparable = comparable && q.filter != nil
	if comparable && q.set.memo.isKnownToFit(&size, f.profile.Version()) {
		return true
	}
	defer f.discountSteps()()
	probe := q
	if q.interchangeable && !q.firstFit {
		probe = q.clone()
		probe.network = nil
		probe.firstFit = true
	}
	_, ok := f.nowWithFullLimit(probe)
	if ok && comparable {
		q.set.memo.addFitting(size)
	}
	return ok
}
