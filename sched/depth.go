package sched

import (
	"slices"

	"muster/sched/fit"
	"muster/sched/queue"
)

// reservationDepth limits the backfill reservations among peers: consecutive jobs of the queue of which
// none outranks a later one. A job beyond the depth is deferred. It is planned only after its peers have
// had their turn to start, so its plan is tentative, but binds the jobs that it outranks.
//
// With a depth of 1 and no ranks, the starts are those of EASY backfill (Lifka, JSSPP 1995).
type reservationDepth struct {
	limit    int            // reservations per contention group; 0 means no limit
	peers    []*queue.Entry // for each QOS, the last peer that has a reservation or is deferred
	reserved []*booking     // the peers' reservations
	deferred []deferredJob  // in queue order
}

type deferredJob struct {
	job  *candidate
	done int // job.progress.tasksDone() at the time
}

// isReached reports whether a query's contention group has all its reservations.
func (d *reservationDepth) isReached(q *fit.Query) bool {
	count := 0
	for _, ahead := range d.reserved {
		if ahead.kind == bookedPlanned && ahead.query.Target.Partition == q.Target.Partition && competesWith(ahead.query, q) {
			count++
		}
	}
	return count >= d.limit
}

// isSubjectToDepth is false for a job that neither uses up the depth nor can be deferred.
func (c *cycle) isSubjectToDepth(j *candidate) bool {
	if c.groups.depth.limit == 0 || j.tentative {
		return false
	}
	return !j.entry.Guaranteed && !j.lacksQuota && !j.pending.Summary.Terminating && !j.pending.IsExpedited()
}

// countTowardDepth records that a job's next task has got a reservation.
func (c *cycle) countTowardDepth(j *candidate, b *booking) {
	if d := &c.groups.depth; c.isSubjectToDepth(j) {
		d.reserved = append(d.reserved, b)
		c.notePeer(j)
	}
}

// notePeer keeps the entries that may outrank a later one. Standings only rise among peers, so the last
// entry of each QOS stands for the others.
func (c *cycle) notePeer(j *candidate) {
	d := &c.groups.depth
	d.peers = slices.DeleteFunc(d.peers, func(e *queue.Entry) bool { return c.view.Pending[e.Index].Job.QOS == j.pending.Job.QOS })
	d.peers = append(d.peers, j.entry)
}

// deferBeyondDepth defers the remaining tasks of a job if they are beyond the depth, and reports whether
// it did. A job that can preempt is never deferred, because its victims would go in vain. Nor is an overdue
// job, which backfill could otherwise delay for as long as any job ahead of it waits.
func (c *cycle) deferBeyondDepth(j *candidate) bool {
	d := &c.groups.depth
	if !c.isSubjectToDepth(j) || j.entry.Overdue || c.isBeyondBudget() || !d.isReached(j.queries[0]) {
		return false
	}
	if j.hasPreempted() || c.holdsPromise(j) || c.mayGainByPreemption(j) {
		return false
	}
	c.restoreOtherPartition(j)
	later := *j // see newCandidate
	later.classes = slices.Clone(j.classes)
	later.queries = slices.Clone(j.queries)
	later.tentative = true
	d.deferred = append(d.deferred, deferredJob{job: &later, done: j.progress.tasksDone()})
	c.notePeer(j)
	c.limits.noteWaiting(j.entry, waitsForNodes, nil)
	return true
}

// holdsPromise reports whether a job was promised a start. It stays within the depth even if jobs have
// overtaken it since, or any user could void its reservation by submitting a short job and canceling it.
func (c *cycle) holdsPromise(j *candidate) bool {
	p := j.promisedTask(0)
	return p != nil && !j.promise.old.Tentative && p.Task == j.promise.old.Task && p.Partition == j.queries[0].Partition.Name
}

// closePeers plans the deferred jobs before an entry that one of them outranks, and starts counting
// anew. It also does so before an entry that could push them into the place of a higher rank further
// back, and when they would use up the cycle's budget, which the rest of a long queue would otherwise spend.
func (c *cycle) closePeers(next *queue.Entry) {
	d := &c.groups.depth
	if len(d.peers) == 0 || c.view.Pending[next.Index].Summary.ReadyAt > c.now {
		return
	}
	outranks := func(peer *queue.Entry) bool { return c.cache.queue.Outranks(peer, next) }
	usesUpBudget := c.timetable.planned+len(d.deferred) >= c.budget.Planned || c.isOutOfSteps()
	if usesUpBudget || next.PrecedesHigher || slices.ContainsFunc(d.peers, outranks) {
		c.planDeferred()
		d.peers = d.peers[:0]
		d.reserved = d.reserved[:0]
	}
}

// planDeferred completes the evaluation of all deferred jobs.
func (c *cycle) planDeferred() { c.planFirstDeferred(len(c.groups.depth.deferred)) }

func (c *cycle) planFirstDeferred(count int) {
	d := &c.groups.depth
	for _, deferred := range d.deferred[:count] {
		j := deferred.job
		if j.hasStartedElsewhere() {
			continue
		}
		if j.progress.tasksDone() != deferred.done { // by another entry of its array
			j.task = firstTask(j.pending.Job, j.progress)
			if !c.setTaskAllowance(j) {
				c.leavePending(j, c.resourceReasons(j))
				continue
			}
		}
		c.withdrawOtherPartition(j)
		c.backfill(j)
		c.leavePending(j, c.resourceReasons(j))
	}
	d.deferred = d.deferred[count:]
}

// position returns the position of a job among the deferred ones, or -1. index refers to View.Pending.
func (d *reservationDepth) position(index int32) int {
	return slices.IndexFunc(d.deferred, func(deferred deferredJob) bool { return deferred.job.entry.Index == index })
}
