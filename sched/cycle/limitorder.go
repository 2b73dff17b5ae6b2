package cycle

import (
	"maps"
	"slices"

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
	refused  []limits.Run // see Limits.noteWaiting
	place    *limitPlace  // nil if it keeps none
}

// limitQueue holds the jobs that wait under the limits of one usage bucket.
type limitQueue struct {
	places     []*limitPlace
	unresolved []int // indexes in Limits.waiters
}

// placeKey identifies a group of waiting jobs in which only the first job keeps its queue position.
type placeKey struct {
	jobs  subjectPartition
	cause waitCause
}

// limitPlace records a pending job's future demand on its association and QOS limits.
type limitPlace struct {
	index       int32 // in View.Pending
	progress    *JobProgress
	demand      *limits.Demand
	notBefore   job.Time
	awaitsDecay bool             // it waits for a usage budget, and keeps no place under other limits
	forecast    *limits.Forecast // computed on demand
}

// CheckOrder returns a reason if starting runs now would delay a job ahead under a limit.
func (g *Limits) CheckOrder(j *Candidate, runs []limits.Run) job.PendingReason {
	if len(g.waiters) == 0 {
		return job.PendingReason{}
	}
	for g.enqueued < len(g.waiters) && g.waiters[g.enqueued].entry != j.Entry {
		g.enqueueWaiter(g.enqueued)
		g.enqueued++
	}
	start := g.Tracker.NewDemand(runs)
	for _, run := range runs {
		subject := limits.SubjectOf(run.Job)
		for _, bucket := range g.Tracker.SharedBuckets(&subject, run.Alloc.Partition) {
			for _, place := range g.placesUnder(bucket) {
				if place.index == j.Entry.Index {
					continue
				}
				if refusal := g.checkDelay(place, start); refusal.Refused() {
					return refusal.Reason.Withf("it would delay job %d, which is ahead of it under the same limit (by then, with this job: %s)",
						place.demand.Runs[0].Job.ID, refusal.Detail)
				}
			}
		}
	}
	return job.PendingReason{}
}

// PlaceHolders returns the indexes in View.Pending of the waiting jobs so far that keep a place under a limit.
func (g *Limits) PlaceHolders() (indexes []int32) {
	for ; g.enqueued < len(g.waiters); g.enqueued++ {
		g.enqueueWaiter(g.enqueued)
	}
	for _, bucket := range slices.Sorted(maps.Keys(g.queues)) {
		for _, place := range g.placesUnder(bucket) {
			indexes = append(indexes, place.index)
		}
	}
	return indexes
}

// checkDelay returns the limit through which a start would delay the job that holds a place.
func (g *Limits) checkDelay(place *limitPlace, start *limits.Demand) accounting.Refusal {
	tracker := g.Tracker
	if place.progress != nil && place.progress.Started {
		return accounting.Refusal{}
	}
	if refusal := tracker.CheckBudget(start, place.demand); refusal.Refused() || place.awaitsDecay {
		return refusal
	}
	if place.forecast == nil {
		if tracker.AllowsAfter(place.demand, start) {
			return accounting.Refusal{}
		}
		place.forecast = tracker.Forecast(place.demand.Runs, place.notBefore, g.RunningJobs)
	}
	return place.forecast.DelayedBy(start.Runs)
}

// enqueueWaiter adds a waiter to the queues of all its limits.
func (g *Limits) enqueueWaiter(i int) {
	var j Candidate
	g.cycle.InitCandidate(&j, g.waiters[i].entry)
	for k, cp := range j.Classes {
		if cp.Index < 0 {
			continue
		}
		for _, bucket := range g.Tracker.SharedBuckets(j.Components[k].Info.Subject, g.cycle.View.Partitions[cp.Index].Name) {
			if g.queues[bucket] == nil {
				g.queues[bucket] = &limitQueue{}
			}
			g.queues[bucket].unresolved = append(g.queues[bucket].unresolved, i)
		}
	}
}

// placesUnder returns the places that jobs keep under the limits of a bucket.
func (g *Limits) placesUnder(bucket int) []*limitPlace {
	q := g.queues[bucket]
	if q == nil {
		return nil
	}
	for len(q.unresolved) > 0 && len(q.places) < maxPlacesPerLimit {
		w := &g.waiters[q.unresolved[0]]
		q.unresolved = q.unresolved[1:]
		if !w.resolved {
			w.resolved = true
			w.place = g.newLimitPlace(w)
		}
		if w.place != nil {
			q.places = append(q.places, w.place)
		}
	}
	return q.places
}

// newLimitPlace returns the place of a waiter, or nil if it keeps none.
func (g *Limits) newLimitPlace(w *limitWaiter) *limitPlace {
	c := g.cycle
	p := &c.View.Pending[w.entry.Index]
	key := placeKey{jobs: subjectPartition{subject: *p.Info.Subject, partition: w.entry.Partition}, cause: w.cause}
	if g.holders[key] {
		return nil
	}
	wants := g.ExpectedRuns(w.entry, w.refused)
	if wants == nil {
		return nil
	}
	g.holders[key] = true
	place := &limitPlace{
		index:       w.entry.Index,
		progress:    c.Progress[w.entry.Index],
		demand:      g.Tracker.NewDemand(wants),
		notBefore:   c.Now,
		awaitsDecay: g.Tracker.AwaitsDecay(wants),
	}
	// Other jobs may use the limit until the planned start only if the reservation survives that;
	// see ReservationStart.
	promise := c.Promises.ByJob[p.Summary.ID]
	reserved := c.Timetable.reservationOf(p.Summary.ID)
	switch {
	case promise == nil || w.entry.Repeated || len(wants) > 1:
	case reserved != nil:
		place.notBefore = max(c.Now, min(promise.Old.Start, reserved.Slot.Start))
	case c.Timetable.DeferredAt(w.entry.Index) >= 0:
		place.notBefore = max(c.Now, promise.Old.Start)
	}
	return place
}

// ExpectedRuns estimates what a pending job will count for under its limits, which depends on its
// placement. It uses the first of these that the limits can ever allow: the refused placement, the
// job's reservation, and its placement on an idle cluster. It returns nil if there is none, or if
// the job waits for more than resources and limits.
func (g *Limits) ExpectedRuns(e *queue.Entry, refused []limits.Run) []limits.Run {
	var j Candidate
	g.cycle.InitCandidate(&j, e)
	if !g.waitsOnlyForCapacity(&j) {
		return nil
	}
	tracker := g.Tracker
	if refused != nil && tracker.Feasible(refused) {
		return g.withFullShares(&j, refused)
	}
	for _, place := range []func(*view.PendingJob, *fit.Query) (fit.Slot, bool){g.reservedSlot, g.idleSlot} {
		var runs []limits.Run
		for i, q := range j.Queries {
			if s, ok := place(&j.Components[i], q); ok {
				runs = append(runs, g.cycle.RunOf(j.Components[i].Job, q, &s))
			}
		}
		if len(runs) < len(j.Queries) || !tracker.Feasible(runs) {
			continue
		}
		if refused != nil && !tracker.CheckStarts(runs).Refused() {
			return nil // its placement holds it back, not the usage of other jobs
		}
		return g.withFullShares(&j, runs)
	}
	return nil
}

// withFullShares allows for the larger share that a job's GPUs may bring by the time it starts.
func (g *Limits) withFullShares(j *Candidate, runs []limits.Run) []limits.Run {
	if !g.cycle.View.Policy.SharePerGPU {
		return runs
	}
	full := slices.Clone(runs)
	for i := range full {
		full[i].Alloc = g.cycle.Finder.WithFullShare(j.Queries[i], full[i].Alloc)
	}
	if !g.Tracker.Feasible(full) {
		return runs
	}
	return full
}

// waitsOnlyForCapacity reports whether a job is entitled to a reservation and would start if all
// running jobs ended. It sets j.Queries.
func (g *Limits) waitsOnlyForCapacity(j *Candidate) bool {
	c := g.cycle
	if c.Throttles.allowance(j.Pending) == 0 || c.PrepareQueries(j) != nil {
		return false
	}
	for i, q := range j.Queries {
		p := &j.Components[i]
		if len(c.CheckRules(p, j.Classes[i])) > 0 || !c.PolicyAllowsReservation(p, q.Partition.Name) || c.Finder.Infeasible(q) != nil {
			return false
		}
	}
	return true
}

// reservedSlot returns a job's reservation in the query's partition, as if it began now.
func (g *Limits) reservedSlot(p *view.PendingJob, q *fit.Query) (fit.Slot, bool) {
	b := g.cycle.Timetable.reservationOf(p.Summary.ID)
	if b == nil || b.Query.Target.Partition != q.Target.Partition {
		return fit.Slot{}, false
	}
	return fit.Slot{Start: g.cycle.Now, Limit: q.Limit, Nodes: b.Slot.Nodes, Licenses: b.Slot.Licenses}, true
}

func (g *Limits) idleSlot(_ *view.PendingJob, q *fit.Query) (fit.Slot, bool) {
	return g.cycle.Finder.OnIdleNodes(q)
}
