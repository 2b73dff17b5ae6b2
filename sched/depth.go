package sched

import (
	"slices"

	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/queue"
)

// reservationDepth limits the backfill reservations among peers: consecutive jobs of the queue of which
// none outranks a later one. A job beyond the depth is deferred. It is planned only after its peers have
// had their turn to start, so its plan is tentative, but binds the jobs that it outranks.
//
// With a depth of 1 and no ranks, the starts are those of EASY backfill (Lifka, JSSPP 1995).
type reservationDepth struct {
	limit    int              // reservations per contention group; 0 means no limit
	peers    []*queue.Entry   // for each QOS, the last peer that has a reservation or is deferred
	reserved []*cycle.Booking // the peers' reservations
}

// isReached reports whether a query's contention group has all its reservations.
func (d *reservationDepth) isReached(q *fit.Query) bool {
	count := 0
	for _, ahead := range d.reserved {
		if ahead.Kind == cycle.BookedPlanned && ahead.Query.Target.Partition == q.Target.Partition && cycle.CompetesWith(ahead.Query, q) {
			count++
		}
	}
	return count >= d.limit
}

// isSubjectToDepth is false for a job that neither uses up the depth nor can be deferred.
func (bf *backfiller) isSubjectToDepth(j *cycle.Candidate) bool {
	if bf.depth.limit == 0 || j.Tentative {
		return false
	}
	return !j.Entry.Guaranteed && !j.LacksQuota && !j.Pending.Summary.Terminating && !j.Pending.IsExpedited()
}

// countTowardDepth records that a job's next task has got a reservation.
func (bf *backfiller) countTowardDepth(j *cycle.Candidate, b *cycle.Booking) {
	if d := &bf.depth; bf.isSubjectToDepth(j) {
		d.reserved = append(d.reserved, b)
		bf.notePeer(j)
	}
}

// notePeer keeps the entries that may outrank a later one. Standings only rise among peers, so the last
// entry of each QOS stands for the others.
func (bf *backfiller) notePeer(j *cycle.Candidate) {
	d := &bf.depth
	d.peers = slices.DeleteFunc(d.peers, func(e *queue.Entry) bool { return bf.cycle.View.Pending[e.Index].Job.QOS == j.Pending.Job.QOS })
	d.peers = append(d.peers, j.Entry)
}

// deferBeyondDepth defers the remaining tasks of a job if they are beyond the depth, and reports whether
// it did. A job that can preempt is never deferred, because its victims would go in vain. Nor is an overdue
// job, which backfill could otherwise delay for as long as any job ahead of it waits.
func (bf *backfiller) deferBeyondDepth(j *cycle.Candidate) bool {
	c := bf.cycle
	d := &bf.depth
	if !bf.isSubjectToDepth(j) || j.Entry.Overdue || c.IsBeyondBudget() || !d.isReached(j.Queries[0]) {
		return false
	}
	if j.HasPreempted() || j.HoldsPromise() || bf.preemptor.MayHelp(j) {
		return false
	}
	bf.restoreOtherPartition(j)
	later := *j // see NewCandidate
	later.Classes = slices.Clone(j.Classes)
	later.Queries = slices.Clone(j.Queries)
	later.Tentative = true
	c.Timetable.Deferred = append(c.Timetable.Deferred, cycle.DeferredJob{Job: &later, Done: j.Progress.TasksDone()})
	bf.notePeer(j)
	c.Limits.KeepPlace(j)
	return true
}

// closePeers plans the deferred jobs before an entry that one of them outranks, and starts counting
// anew. It also does so before an entry that could push them into the place of a higher rank further
// back, and when they would use up the cycle's budget, which the rest of a long queue would otherwise spend.
func (bf *backfiller) closePeers(next *queue.Entry) {
	c := bf.cycle
	d := &bf.depth
	if len(d.peers) == 0 || c.View.Pending[next.Index].Summary.ReadyAt > c.Now {
		return
	}
	outranks := func(peer *queue.Entry) bool { return c.Order.Outranks(peer, next) }
	usesUpBudget := c.Timetable.Planned+len(c.Timetable.Deferred) >= c.Budget.Planned || c.IsOutOfSteps()
	if usesUpBudget || next.PrecedesHigher || slices.ContainsFunc(d.peers, outranks) {
		bf.planDeferred()
		d.peers = d.peers[:0]
		d.reserved = d.reserved[:0]
	}
}

// planDeferred completes the evaluation of all deferred jobs.
func (bf *backfiller) planDeferred() { bf.planFirstDeferred(len(bf.cycle.Timetable.Deferred)) }

func (bf *backfiller) planFirstDeferred(count int) {
	c := bf.cycle
	for _, deferred := range c.Timetable.Deferred[:count] {
		j := deferred.Job
		if j.HasStartedElsewhere() {
			continue
		}
		if j.Progress.TasksDone() != deferred.Done { // by another entry of its array
			j.Task = cycle.FirstTask(j.Pending.Job, j.Progress)
			if !c.SetTaskAllowance(j) {
				bf.leavePending(j, bf.resourceReasons(j))
				continue
			}
		}
		bf.withdrawOtherPartition(j)
		bf.backfill(j)
		bf.leavePending(j, bf.resourceReasons(j))
	}
	c.Timetable.Deferred = c.Timetable.Deferred[count:]
}
