package sched

import (
	"muster/accounting"
	"muster/job"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/queue"
	"muster/sched/view"
)

// maxPlacesPerLimit is the number of pending jobs that keep their place under one limit. Every
// start under the limit is checked against all of them.
const maxPlacesPerLimit = 16

// limitWaiter is a pending job that may keep a place under its limits.
type limitWaiter struct {
	entry    *queue.Entry
	cause    waitCause
	resolved bool         // place has been computed
	refused  []limits.Run // see limitGuard.noteWaiting
	place    *limitPlace  // nil if it keeps none
}

// limitQueue holds the jobs that wait under the limits of one usage bucket.
type limitQueue struct {
	places     []*limitPlace
	unresolved []int // indexes in limitGuard.waiters
}

// placeKey identifies a group of waiting jobs in which only the first job keeps its queue position.
type placeKey struct {
	jobs  subjectPartition
	cause waitCause
}

// limitPlace records a pending job's future demand on its association and QOS limits.
type limitPlace struct {
	index       int32 // in View.Pending
	progress    *jobProgress
	demand      *limits.Demand
	notBefore   job.Time
	awaitsDecay bool             // it waits for a usage budget, and keeps no place under other limits
	forecast    *limits.Forecast // computed on demand
}

// checkLimitOrder returns a reason if starting runs now would delay a job ahead under a limit.
func (c *cycle) checkLimitOrder(j *candidate, runs []limits.Run) job.PendingReason {
	g := &c.limits
	if len(g.waiters) == 0 {
		return job.PendingReason{}
	}
	for g.enqueued < len(g.waiters) && g.waiters[g.enqueued].entry != j.entry {
		c.enqueueWaiter(g.enqueued)
		g.enqueued++
	}
	start := g.tracker.NewDemand(runs)
	for _, run := range runs {
		subject := limits.SubjectOf(run.Job)
		for _, bucket := range g.tracker.SharedBuckets(&subject, run.Alloc.Partition) {
			for _, place := range c.placesUnder(bucket) {
				if place.index == j.entry.Index {
					continue
				}
				if refusal := c.checkDelay(place, start); refusal.Refused() {
					return refusal.Reason.Withf("it would delay job %d, which is ahead of it under the same limit (by then, with this job: %s)",
						place.demand.Runs[0].Job.ID, refusal.Detail)
				}
			}
		}
	}
	return job.PendingReason{}
}

// checkDelay returns the limit through which a start would delay the job that holds a place.
func (c *cycle) checkDelay(place *limitPlace, start *limits.Demand) accounting.Refusal {
	tracker := c.limits.tracker
	if place.progress != nil && place.progress.started {
		return accounting.Refusal{}
	}
	if refusal := tracker.CheckBudget(start, place.demand); refusal.Refused() || place.awaitsDecay {
		return refusal
	}
	if place.forecast == nil {
		if tracker.AllowsAfter(place.demand, start) {
			return accounting.Refusal{}
		}
		place.forecast = tracker.Forecast(place.demand.Runs, place.notBefore, c.runningJobs)
	}
	return place.forecast.DelayedBy(start.Runs)
}

// enqueueWaiter adds a waiter to the queues of all its limits.
func (c *cycle) enqueueWaiter(i int) {
	g := &c.limits
	var j candidate
	c.initCandidate(&j, g.waiters[i].entry)
	for k, cp := range j.classes {
		if cp.index < 0 {
			continue
		}
		for _, bucket := range g.tracker.SharedBuckets(j.components[k].Info.Subject, c.view.Partitions[cp.index].Name) {
			if g.queues[bucket] == nil {
				g.queues[bucket] = &limitQueue{}
			}
			g.queues[bucket].unresolved = append(g.queues[bucket].unresolved, i)
		}
	}
}

// placesUnder returns the places that jobs keep under the limits of a bucket.
func (c *cycle) placesUnder(bucket int) []*limitPlace {
	q := c.limits.queues[bucket]
	if q == nil {
		return nil
	}
	for len(q.unresolved) > 0 && len(q.places) < maxPlacesPerLimit {
		w := &c.limits.waiters[q.unresolved[0]]
		q.unresolved = q.unresolved[1:]
		if !w.resolved {
			w.resolved = true
			w.place = c.newLimitPlace(w)
		}
		if w.place != nil {
			q.places = append(q.places, w.place)
		}
	}
	return q.places
}

// newLimitPlace returns the place of a waiter, or nil if it keeps none.
func (c *cycle) newLimitPlace(w *limitWaiter) *limitPlace {
	g := &c.limits
	p := &c.view.Pending[w.entry.Index]
	key := placeKey{jobs: subjectPartition{subject: *p.Info.Subject, partition: w.entry.Partition}, cause: w.cause}
	if g.holders[key] {
		return nil
	}
	wants := c.expectedRuns(w.entry, w.refused)
	if wants == nil {
		return nil
	}
	g.holders[key] = true
	place := &limitPlace{
		index:       w.entry.Index,
		progress:    c.progress[w.entry.Index],
		demand:      g.tracker.NewDemand(wants),
		notBefore:   c.now,
		awaitsDecay: g.tracker.AwaitsDecay(wants),
	}
	// Other jobs may use the limit until the planned start only if the reservation survives that;
	// see reserveUnderLimit.
	promise := c.promises.byJob[p.Summary.ID]
	reserved := c.timetable.reservationOf(p.Summary.ID)
	switch {
	case promise == nil || w.entry.Repeated || len(wants) > 1:
	case reserved != nil:
		place.notBefore = max(c.now, min(promise.old.Start, reserved.slot.Start))
	case c.groups.depth.position(w.entry.Index) >= 0:
		place.notBefore = max(c.now, promise.old.Start)
	}
	return place
}

// expectedRuns estimates what a pending job will count for under its limits, which depends on its
// placement. It uses the first of these that the limits can ever allow: the refused placement, the
// job's reservation, and its placement on an idle cluster. It returns nil if there is none, or if
// the job waits for more than resources and limits.
func (c *cycle) expectedRuns(e *queue.Entry, refused []limits.Run) []limits.Run {
	var j candidate
	c.initCandidate(&j, e)
	if !c.waitsOnlyForCapacity(&j) {
		return nil
	}
	tracker := c.limits.tracker
	if refused != nil && tracker.Feasible(refused) {
		return refused
	}
	for _, place := range []func(*view.PendingJob, *fit.Query) (fit.Slot, bool){c.reservedSlot, c.idleSlot} {
		var runs []limits.Run
		for i, q := range j.queries {
			if s, ok := place(&j.components[i], q); ok {
				runs = append(runs, c.runOf(j.components[i].Job, q, &s))
			}
		}
		if len(runs) < len(j.queries) || !tracker.Feasible(runs) {
			continue
		}
		if refused != nil && !tracker.CheckStarts(runs).Refused() {
			return nil // its placement holds it back, not the usage of other jobs
		}
		return runs
	}
	return nil
}

// waitsOnlyForCapacity reports whether a job is entitled to a reservation and would start if all
// running jobs ended. It sets j.queries.
func (c *cycle) waitsOnlyForCapacity(j *candidate) bool {
	if c.throttles.allowance(j.pending) == 0 || c.prepareQueries(j) != nil {
		return false
	}
	for i, q := range j.queries {
		p := &j.components[i]
		if len(c.checkRules(p, j.classes[i])) > 0 || !c.policyAllowsReservation(p, q.Partition.Name) || c.finder.Infeasible(q) != nil {
			return false
		}
	}
	return true
}

// reservedSlot returns a job's reservation in the query's partition, as if it began now.
func (c *cycle) reservedSlot(p *view.PendingJob, q *fit.Query) (fit.Slot, bool) {
	b := c.timetable.reservationOf(p.Summary.ID)
	if b == nil || b.query.Target.Partition != q.Target.Partition {
		return fit.Slot{}, false
	}
	return fit.Slot{Start: c.now, Limit: q.Limit, Nodes: b.slot.Nodes, Licenses: b.slot.Licenses}, true
}

func (c *cycle) idleSlot(_ *view.PendingJob, q *fit.Query) (fit.Slot, bool) {
	return c.finder.OnIdleNodes(q)
}
