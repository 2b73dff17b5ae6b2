package explain

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/view"
)

// Trials answers what would happen to the job of a Cycle in a changed cluster. Each answer costs a cycle.
type Trials interface {
	// StartWithout returns the job's planned start after a removal, or view.Never. ok is false once the budget
	// for trials is spent.
	StartWithout(view.Removal) (start job.Time, ok bool)
}

// Reservation is an occurrence of an advance reservation that delays a job.
type Reservation struct {
	Name          string
	Start, End    job.Time // End is 0 if it has none
	IsMaintenance bool
	Recurs        bool
	Comment       string
}

// cause is what a job really waits for.
type cause struct {
	blockers []Blocker
	unnamed  int // jobs that delay it together, if the budget did not suffice to single out a few

	alone        job.Time // see Explanation.Alone
	reservations []Reservation
	decisive     []job.Reason // the first reason with one of these codes leads; nil keeps the cycle's order
}

// inquiry tests suspects by planning the job without them.
//
// The jobs on the planned nodes are only suspects. A reservation may decide the start whatever they do, and other
// jobs may move up into their place.
type inquiry struct {
	cycle   *Cycle
	demands []*demand
	start   job.Time // a removal helps if the job then starts before this time
	alone   job.Time // its start without any other job
	isSpent bool     // a trial was refused
}

// findCause returns those of the suspects, or other jobs, whose removal starts the job earlier, and the
// reservations of which the same is true.
func findCause(c *Cycle, demands []*demand, suspects []Blocker) cause {
	if len(c.Job.Holds(c.Now)) > 0 {
		return causeOfHold(c)
	}
	q := &inquiry{cycle: c, demands: demands, start: min(c.start(), limits.FarFuture)}
	if c.MayStartSooner || c.Tentative { // even a trial that removes nothing may then differ from the cycle
		q.start = min(q.startWithout(view.Removal{}), limits.FarFuture)
	}
	q.alone = q.startWithout(view.Removal{Jobs: q.isOtherJob})

	var found cause
	if q.alone < q.start {
		found = q.blameJobs(suspects)
	}
	found.alone = knownOrZero(q.alone)
	found.reservations = q.blameReservations()
	blamesJobs := len(found.blockers)+found.unnamed > 0
	if len(found.reservations) > 0 && (!blamesJobs || q.startsAfter(found.reservations) || isReserved(c.Reasons[0])) {
		found.decisive = []job.Reason{job.ReasonReservation}
	} else if q.alone == view.Never && slices.ContainsFunc(c.Reasons, func(r job.PendingReason) bool { return r.Unavailable > 0 }) {
		found.decisive = []job.Reason{job.ReasonReqNodeNotAvail}
	}
	return found
}

// causeOfHold explains a job that its own state keeps pending. No job on any node is to blame for that, and a
// dependency only if it outlasts the begin time.
func causeOfHold(c *Cycle) cause {
	holds := c.Job.Holds(c.Now)
	if holds[0].Reason != job.ReasonDependency {
		return cause{}
	}
	running := runningDependencies(c)
	begin := c.Job.Job.Begin()
	late := slices.DeleteFunc(slices.Clone(running), func(b Blocker) bool { return view.OrNever(b.End) <= begin })
	allEndInTime := len(late) == 0 && len(running) > 0 && len(running) == len(c.Job.Job.UnfulfilledDeps())
	if allEndInTime && begin > c.Now {
		return cause{decisive: []job.Reason{job.ReasonBeginTime}}
	}
	return cause{blockers: late}
}

func (q *inquiry) startWithout(r view.Removal) job.Time {
	start, ok := q.cycle.Trials.StartWithout(r)
	q.isSpent = q.isSpent || !ok
	return start
}

func (q *inquiry) isOtherJob(id job.ID) bool {
	p := q.cycle.Job
	return id != p.Summary.ID && !slices.ContainsFunc(p.Components, func(c view.PendingJob) bool { return c.Summary.ID == id })
}

// helpsToRemove reports whether the job would start earlier without some jobs.
func (q *inquiry) helpsToRemove(blockers []Blocker) bool {
	ids := jobsOf(blockers)
	return len(ids) > 0 && q.startWithout(view.Removal{Jobs: func(id job.ID) bool { return ids[id] && q.isOtherJob(id) }}) < q.start
}

func jobsOf(blockers []Blocker) map[job.ID]bool {
	ids := map[job.ID]bool{}
	for _, b := range blockers {
		ids[b.Job] = true
	}
	return ids
}

func filter(blockers []Blocker, keep func(Blocker) bool) []Blocker {
	return slices.DeleteFunc(slices.Clone(blockers), func(b Blocker) bool { return !keep(b) })
}

func isHolder(b Blocker) bool { return b.Holds != "" }

// blameJobs returns the jobs to blame, given that the job would start earlier if it were alone.
func (q *inquiry) blameJobs(suspects []Blocker) cause {
	c := q.cycle
	// A job's own tasks are no blockers.
	suspects = filter(suspects, func(b Blocker) bool { return q.isOtherJob(b.Job) })
	holders := filter(suspects, isHolder)
	if len(c.Own) == 0 && (len(holders) > 0 || c.BeyondPlan) {
		// There is no start to compare. What is exhausted must be freed in any case, unless that happens
		// before the job could start alone.
		return cause{blockers: filter(holders, func(b Blocker) bool { return view.OrNever(b.End) > q.alone })}
	}

	var found cause
	onNodes := filter(suspects, func(b Blocker) bool { return !isHolder(b) })
	switch {
	case len(holders) > 0 && len(onNodes) > 0 && !q.helpsToRemove(holders) && q.helpsToRemove(onNodes):
		found = cause{blockers: onNodes, decisive: []job.Reason{job.ReasonPriority, job.ReasonResources}}
	case q.helpsToRemove(suspects):
		found.blockers = suspects
	default:
		found = q.searchBlockers(suspects)
	}
	// In Slurm's terms a job waits for Priority as soon as any job ahead waits, even for other nodes.
	onlyRunning := len(found.blockers) > 0 && !slices.ContainsFunc(found.blockers, func(b Blocker) bool { return !b.Running })
	if onlyRunning && (found.decisive != nil || c.Reasons[0] == fit.BehindOthers && !q.helpsToRemove(q.pendingJobs())) {
		found.decisive = []job.Reason{job.ReasonResources}
	}
	return found
}

// searchBlockers returns few jobs without which the job starts earlier, if the suspects alone are not enough.
func (q *inquiry) searchBlockers(suspects []Blocker) cause {
	all := slices.Concat(suspects, q.otherOccupants(jobsOf(suspects)))
	ahead := len(all)
	if !q.helpsToRemove(all) {
		if q.isSpent {
			return cause{unnamed: ahead}
		}
		// Jobs without a backfill reservation would take the place. Without them too, the job is alone.
		isListed := jobsOf(all)
		all = append(all, filter(q.pendingJobs(), func(b Blocker) bool { return !isListed[b.Job] })...)
	}
	needed := shrink(q, all, q.helpsToRemove)
	if q.isSpent && len(needed) > maxListed {
		return cause{unnamed: min(len(needed), ahead)}
	}
	return cause{blockers: needed}
}

// pendingJobs returns all other pending jobs, with only their IDs.
func (q *inquiry) pendingJobs() []Blocker {
	pending := make([]Blocker, 0, len(q.cycle.View.Pending))
	for i := range q.cycle.View.Pending {
		if id := q.cycle.View.Pending[i].Summary.ID; q.isOtherJob(id) {
			pending = append(pending, Blocker{Job: id})
		}
	}
	return pending
}

// otherOccupants returns the jobs ahead and the running jobs that are not among the suspects, the likeliest
// blockers first.
func (q *inquiry) otherOccupants(isSuspect map[job.ID]bool) []Blocker {
	c := q.cycle
	var occupants []occupant
	for i := range c.Booked {
		s := &c.Booked[i]
		occupants = append(occupants, occupant{job: s.Job, start: s.Start, end: s.End, slot: s})
	}
	for i := range c.View.Nodes {
		occupants = append(occupants, runningOn(&c.View.Nodes[i], c.Now)...)
	}
	others := filter(toBlockers(c, occupants), func(b Blocker) bool { return !isSuspect[b.Job] && q.isOtherJob(b.Job) })
	distance := func(b Blocker) job.Time {
		end := min(view.OrNever(b.End), limits.FarFuture)
		return max(end-q.start, q.start-end)
	}
	slices.SortFunc(others, func(a, b Blocker) int {
		return cmp.Or(cmp.Compare(distance(a), distance(b)), cmp.Compare(a.Job, b.Job))
	})
	return others
}

// shrink returns a part of items that suffices, given that all of them do. It drops ever smaller runs from the
// end, as delta debugging does (Zeller and Hildebrandt, IEEE TSE 2002). It stops when the trials are spent.
func shrink[T any](q *inquiry, items []T, suffices func([]T) bool) []T {
	for size := len(items); size > 1; {
		size = (size + 1) / 2
		for end := len(items); end > 0 && !q.isSpent; end -= size {
			rest := slices.Concat(items[:max(0, end-size)], items[end:])
			if len(rest) > 0 && suffices(rest) {
				items = rest
			}
		}
	}
	return items
}

// blameReservations returns the reservations without which the job would start earlier. If no job is to blame for
// the wait, the other jobs are left out of the trial, because they might move up.
func (q *inquiry) blameReservations() []Reservation {
	suspects := q.suspectReservations()
	removal := view.Removal{}
	before := q.start
	if q.alone >= q.start || len(q.cycle.Own) == 0 {
		removal.Jobs = q.isOtherJob
		before = min(q.alone, limits.FarFuture)
	}
	helps := func(reservations []Reservation) bool {
		removal.Reservations = nil
		for _, r := range reservations {
			removal.Reservations = append(removal.Reservations, r.Name)
		}
		return q.startWithout(removal) < before
	}
	if len(suspects) == 0 || !helps(suspects) {
		return nil
	}
	needed := shrink(q, suspects, helps)
	return needed[:min(len(needed), maxListed)]
}

// suspectReservations returns the reservations of others that hold nodes or licenses which the job could use,
// before it is planned to end. Those that end last come first.
func (q *inquiry) suspectReservations() []Reservation {
	c := q.cycle
	var suspects []Reservation
	for _, resv := range c.View.Reservations {
		for _, d := range q.demands {
			if resv.Name == d.job.Request.Reservation || len(d.heldBy(c.View, resv, true, true)) == 0 {
				continue
			}
			current := resv.At(c.Now)
			// Of a recurring reservation, prefer the occurrence at whose end the job starts.
			start, end, ok := current.Occurrence(max(c.Now, q.start-view.Minute-1), q.start)
			if !ok || !isKnown(q.start) {
				start, end, ok = current.Occurrence(c.Now, view.EndOf(q.start, d.limit))
			}
			if ok {
				suspects = append(suspects, Reservation{
					Name: resv.Name, Start: start, End: end, IsMaintenance: resv.IsMaintenance(), Recurs: resv.Recurs(), Comment: resv.Comment,
				})
				break
			}
		}
	}
	slices.SortStableFunc(suspects, func(a, b Reservation) int { return compareEnds(b.End, a.End) })
	return suspects
}

// startsAfter reports whether the job starts when one of the reservations ends. The grid of a large cluster rounds
// starts up to a minute.
func (q *inquiry) startsAfter(reservations []Reservation) bool {
	return slices.ContainsFunc(reservations, func(r Reservation) bool { return r.End <= q.start && q.start <= r.End+view.Minute })
}

// isReserved reports whether r is the cycle's reason for a job that reservations keep off its nodes.
func isReserved(r job.PendingReason) bool {
	return r == fit.ReservedForMaintenance || r == fit.ReservedForOthers
}

// lead returns the reasons with the decisive one first. If that is not the one that squeue shows, the latter says so.
func (found *cause) lead(c *Cycle, reasons []job.PendingReason) []job.PendingReason {
	at := slices.IndexFunc(reasons, func(r job.PendingReason) bool { return slices.Contains(found.decisive, r.Reason) })
	if slices.Contains(found.decisive, job.ReasonReservation) {
		decisive := describeWaitFor(c.View, found.reservations)
		reasons = slices.DeleteFunc(reasons, func(r job.PendingReason) bool { return r.Reason == job.ReasonReservation })
		if isReserved(reasons[0]) {
			reasons[0].Detail += ": " + decisive.Detail
			return reasons
		}
		reasons = append(reasons, decisive)
		at = len(reasons) - 1
	}
	if at <= 0 {
		return reasons
	}
	reasons[0].Detail += " (squeue shows this reason, but it does not decide the start)"
	decisive := reasons[at]
	return slices.Insert(slices.Delete(reasons, at, at+1), 0, decisive)
}
