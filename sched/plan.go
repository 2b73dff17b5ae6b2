package sched

import (
	"cmp"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/limits"
)

// DefaultPlanned is how many waiting jobs get a planned start in one cycle when
// the budget does not say.
const DefaultPlanned = 200

// Plan decides which waiting jobs start now and when the others may. Jobs are
// looked at by partition tier, then priority, then id. A job that cannot start
// is given the earliest stretch of time that is free for it, which jobs behind it
// cannot take (conservative backfill), for the first jobs in order and while the
// budget's steps last. Every waiting job gets a start or a verdict, unless the plan
// is cut because it has as many starts as it may.
func (v *View) Plan(now job.Time, b Budget) *Plan { return v.planWith(&Cache{}, now, b) }

func (v *View) planWith(m *Cache, now job.Time, b Budget) *Plan {
	if len(v.Pending) == 0 && len(v.Promises) == 0 && v.PreemptSuspended == 0 {
		if len(m.numbered) > mostNumbered { // of classes that are gone
			m.numbered = nil
		}
		return &Plan{Quick: b.Quick} // what running jobs leave free of thousands of nodes does not matter
	}
	if b.Planned == 0 {
		b.Planned = DefaultPlanned
	}
	c := newCycleWith(m, v, now, b)
	defer c.finish()
	order := c.order()
	if b.Quick {
		c.startOnly(order)
		return c.plan
	}
	if !b.SkipReasons {
		c.plan.Diagnoses = make([]Diagnosis, 0, len(v.Pending))
	}
	c.pinAll(order)
	for i := range order {
		if i%fetchedAhead == fetchedAhead-1 {
			c.fetch(order[i:min(len(order), i+fetchedAhead)])
		}
		if order[i].lower {
			c.offerVacated()
		}
		if c.hasAllStarts() {
			c.plan.Truncated = true
			break
		}
		c.look(&order[i])
	}
	if !b.SkipReasons {
		c.expect()
	}
	c.preemptor.resume()
	c.settlePromises()
	c.plan.Wake = c.nextWake()
	return c.plan
}

// hasAllStarts tells whether the plan has as many starts as it may.
func (c *cycle) hasAllStarts() bool {
	return c.budget.Starts > 0 && len(c.plan.Starts) >= c.budget.Starts
}

// look judges one entry: it starts the job, or gives it a verdict.
func (c *cycle) look(e *entry) {
	if c.drawing {
		if e.in == inMagnets {
			c.lookInMagnets(e)
			return
		}
		e.state = cmp.Or(e.state, c.drawn[e.at])
	}
	w := &c.view.Pending[e.at]
	p := c.pinOf(e)
	if e.state != nil && e.state.started {
		return
	}
	c.balancing.looking = e
	if len(c.preemptor.surplus.list) > 0 {
		c.preemptor.closeSurplus(e)
	}
	if p == nil && c.answer(w, e) || p != nil && c.simplyKept(w, e, p) {
		return
	}
	if p != nil {
		c.unpinned(e, p)
	}
	var v Diagnosis
	started := false
	c.tentative = p == nil && c.skipsTheQueue()
	c.openOverdraft()
	defer c.closeOverdraft()
	switch {
	case len(w.Parts) > 0:
		v, started = c.lookTogether(w, p)
	default:
		if v, started = c.lookAlone(w, e, p); !started && v.Planned == 0 {
			c.planUnderLimit(w, e, p, &v)
		}
	}
	v.Job = w.Job.ID
	if e.state == nil {
		if !started {
			c.verdict(v)
		}
		return
	}
	c.lookedIn(e.state, v, started)
}

// lookedIn notes what came of a job of several partitions in one of them.
func (c *cycle) lookedIn(s *several, v Diagnosis, started bool) {
	c.merge(s, v, started)
	if s.left == 0 && !s.started {
		if c.preemptor.preemptInAny(s); s.planned == nil && len(s.looked) > 0 {
			c.keepTurn(s.looked[0].job, s.looked[0].trial)
		}
		c.mayLookAgain(s.planned, nil, s.looked...)
		c.verdict(*s.verdict)
	}
}

// merge brings the findings of a job's partitions together: the earliest planned
// start counts, and reasons that resources give come before those of rules.
func (c *cycle) merge(s *several, v Diagnosis, started bool) {
	s.left--
	s.started = started
	if started {
		return
	}
	switch {
	case s.verdict == nil:
		s.verdict = &v
	case v.Planned != 0 && (s.verdict.Planned == 0 || v.Planned < s.verdict.Planned):
		v.Reasons = append(slices.Clip(v.Reasons), s.verdict.Reasons...)
		s.verdict = &v
	default:
		s.verdict.Reasons = append(slices.Clip(s.verdict.Reasons), v.Reasons...)
	}
}

// lookAlone judges a plain job or the rest of an array in one partition. p is the
// promise that it has, nil if none.
func (c *cycle) lookAlone(w *PendingJob, e *entry, p *pin) (Diagnosis, bool) {
	j, part := w.Job, e.part()
	whys := c.rules(w, part)
	tasks, throttled := c.tasks(w)
	if j.IsArrayMeta() {
		tasks = min(tasks, j.Array.Pending.Len())
	}
	if tasks == 0 {
		whys = append(whys, throttled...)
	}
	resv, not := c.reservation(j, part)
	if whys = append(whys, not...); len(whys) > 0 {
		if len(not) == 0 && !c.budget.SkipReasons {
			whys = append(whys, c.wouldLack(w, part, resv)...)
		}
		return Diagnosis{Reasons: whys}, false
	}
	if e.state != nil && e.state.planned != nil {
		c.take(e.state.planned, 1) // look again without what was kept in another partition
	}
	c.waitsForSwitches = c.patient(j)
	defer func() { c.waitsForSwitches = false }()
	t := c.trialIn(e.lane.of, w.Class, part, resv)
	task, n := e.state.begun()
	if j.Array.JobID != 0 && !j.IsArrayMeta() {
		task = j.Array.Task // a task by itself: requeued, or apart for its dependency
	}
	for ; ; n++ {
		if j.IsArrayMeta() {
			if task = nextTask(j, task); task == job.NoTask {
				return Diagnosis{}, true
			}
		}
		if n >= tasks {
			return Diagnosis{Reasons: throttled}, false
		}
		if why, ok := c.start(j, task, t, p); !ok {
			return c.wait(waiter{job: j, task: task, trial: t, payer: w.payer(), pin: p, tasks: tasks - n}, why, e.state)
		}
		if !j.IsArrayMeta() {
			return Diagnosis{}, true
		}
		e.state.begin(task)
		if c.hasAllStarts() {
			return Diagnosis{Reasons: []PendingReason{{job.ReasonPriority, "more tasks will start in the next scheduling cycle"}}}, false
		}
	}
}

// wouldLack lists what a job would not get now, though other reasons hold it, too.
func (c *cycle) wouldLack(w *PendingJob, part int, resv *partition.Reservation) []PendingReason {
	if part < 0 || w.Class.Bad != "" {
		return nil
	}
	t := c.trialOf(w.Class, part, resv)
	anybody := t.need.MaxCoreSharers == 0 // what one finds holds for all of the class
	if t.after <= c.now && !t.failed {
		if anybody && t.fits == c.taken {
			return nil
		}
		if c.fitsNow(t) {
			t.fits = c.taken
			return nil
		}
		t.failed = anybody
	}
	if hopeless := c.never(t); hopeless != nil {
		return hopeless
	}
	return c.reasons.shortages(t)
}

// foresees tells whether a job that cannot start now gets a planned start, which jobs
// behind it respect: not with the flag NoReserve of its QOS, or below its
// MinPrioThreshold (sacctmgr(1)).
func (c *cycle) foresees(j *job.Job, payer *limits.Subject, partition string) bool {
	if q := c.view.qosOf(j); q != nil && q.Flags.Has(accounting.NoReserve) {
		return false
	}
	if c.ledger == nil {
		return true
	}
	if payer == nil {
		own := limits.SubjectOf(j)
		payer = &own
	}
	return c.ledger.MayReserve(payer, j.Priority, partition)
}

// nextTask is the lowest unstarted task after one, NoTask at the end.
func nextTask(j *job.Job, after uint32) uint32 {
	from := 0
	if after != job.NoTask {
		from = int(after) + 1
	}
	if i := j.Array.Pending.Next(from); i >= 0 {
		return uint32(i)
	}
	return job.NoTask
}

// start starts a job now if it fits. If a limit holds it back, why says which.
func (c *cycle) start(j *job.Job, task uint32, t *trial, p *pin) (why PendingReason, ok bool) {
	c.keptOff = nil
	keeps := p
	if j.IsArrayMeta() && (c.hasLostItsRoom(task, t, p) || c.fallsBehind(task, t, p)) { // for others see startAfterAll
		keeps = nil
	}
	if c.crowded(t, task, keeps) {
		return PendingReason{}, false
	}
	if why, told := c.toldOutOfTurn(j, t); told {
		return why, false
	}
	if c.hasSuspended(j.ID, p) { // what is free elsewhere may have been cleared for another job
		if why, ok = c.preemptor.startOverParked(j, task, t, p); ok {
			return why, true
		}
	}
	s, fits := c.spotNow(task, t, keeps)
	if !fits {
		if s, fits = c.roomBesideOwn(j, t, p); fits {
			return c.startAt(j, task, t, &s, p)
		}
		return c.preemptor.startOverParked(j, task, t, p)
	}
	if why, ok = c.startAt(j, task, t, &s, p); !ok && c.startOnFewer(j, task, t, &s, p) {
		return PendingReason{}, true
	}
	if c.keptOff != nil && c.startOffSockets(j, task, t, s.limit, p) {
		return PendingReason{}, true
	}
	return why, ok
}

// startAt starts a job in the room that was found for it.
func (c *cycle) startAt(j *job.Job, task uint32, t *trial, s *spot, p *pin) (why PendingReason, ok bool) {
	if why = c.outOfTurn(t, s); why.Reason != job.ReasonNone {
		return why, false
	}
	if c.sharded {
		c.offerShards(t, s)
	}
	a, named := c.holdings.allocation(t, s)
	if !named {
		return PendingReason{job.ReasonResources, "cores or GRES that should be free are still allocated"}, false
	}
	if why = c.takesSockets(j.ID, t, s, &a); why.Reason != job.ReasonNone {
		return why, false
	}
	limit := c.view.startLimit(j, t.part, c.now, s.limit)
	if c.ledger != nil {
		kept := a // a itself stays off the heap where there are no limits
		if why = c.charge([]limits.Run{{Job: j, Alloc: &kept, Limit: limit}}, t); why.Reason != job.ReasonNone {
			return why, false
		}
	}
	c.take(s, -1)
	c.holdings.occupy(s, &a)
	if t.need.Isolated {
		c.prolong(s)
	}
	c.noteStart(j.ID, s, p)
	c.throttles.add(j)
	c.started(Start{Job: j.ID, Task: task, Alloc: a, Limit: limit})
	return PendingReason{}, true
}

// started adds starts to the plan.
func (c *cycle) started(starts ...Start) {
	c.plan.Starts = append(c.plan.Starts, starts...)
	if c.planned > 0 {
		c.plan.Backfilled += len(starts)
	}
}

// roomNow finds room for a job that starts now, with cores of its own.
func (c *cycle) roomNow(task uint32, t *trial, p *pin) (spot, bool) {
	if p != nil {
		return c.pinNow(task, t, p)
	}
	if t.failed || t.after > c.now {
		return spot{}, false
	}
	s, fits := c.atOnce(t)
	if !fits {
		s, fits = c.shorter(t)
	}
	if t.failed = !fits; fits {
		c.pack(t, &s)
	}
	return s, fits
}

// wait gives a job that does not start now its verdict, and a planned start while
// there are still some to give. If that turns out to be now, it starts after all.
func (c *cycle) wait(w waiter, why PendingReason, s *several) (v Diagnosis, started bool) {
	if s != nil && s.planned != nil && s.tasks > 0 && !c.free(s.by, s.planned) {
		s.planned = nil // tasks of the array that start here have taken its room
	}
	if why.Reason != job.ReasonNone {
		if s != nil && s.planned != nil {
			c.take(s.planned, -1) // released by lookAlone
		}
		if v.Reasons = []PendingReason{why}; s == nil && c.keptOff != nil {
			c.planOffSockets(w, &v)
		}
		return v, false
	}
	if !c.budget.SkipReasons && c.never(w.trial) == nil {
		c.reasons.shortages(w.trial) // before its own planned start counts as taken
	}
	first, started := c.plannedStarts(w)
	if started {
		return v, true
	}
	if s != nil {
		s.looked = append(s.looked, w) // it preempts others when all its partitions were looked at
	} else if better, ok := c.preemptor.preemptFor(w, first); ok {
		first = c.keepSpot(&better)
	} else if better, ok := c.preemptor.preemptLater(w, first); ok {
		first = c.keepSpot(&better)
	}
	if s == nil && first != nil {
		c.preemptor.preemptForTasks(w, first)
		c.mayLookAgain(first, c.further, w)
	}
	if !c.budget.SkipReasons {
		v.Reasons = c.reasons.why(w.trial, first != nil)
	}
	if first == nil && c.limitIsPlannedFull() {
		c.tellPlannedFull(&v)
	} else if s == nil && first == nil {
		c.keepTurn(w.job, w.trial)
	}
	if s != nil && s.planned != nil { // kept in another partition, and released by lookAlone
		if first == nil || s.planned.start <= first.start {
			c.take(s.planned, -1)
			c.give(w.job.ID, w.task, s.by, s.planned) // of an array, the task that it was for may have started here
			if first != nil {
				c.take(first, 1)
			}
			return v, false
		}
	}
	if first != nil {
		if v.Planned = first.start; !c.budget.SkipReasons {
			v.Nodes = c.view.nodeIDs(first.placed)
		}
		c.give(w.job.ID, w.task, w.trial, first)
		c.giveFurther(w.job, w.trial, c.further)
		if s != nil {
			s.planned, s.by = first, w.trial
		}
	}
	return v, false
}

// waiter is a job that does not start now, or the first task of an array that does
// not, in one of its partitions.
type waiter struct {
	job        *job.Job
	task       uint32
	trial      *trial
	payer      *limits.Subject // nil: not known
	pin        *pin            // its promise, nil if it has none
	tasks      int             // how many tasks of the array may still start now
	urgent     bool            // its promise may have slack that is over: an earlier start is looked for at once
	stays      bool            // its promise stands without a search for a better one, as do those of its further tasks
	rest       *trial          // what was found out for the further tasks of an array
	firstStart job.Time        // planned for the task before these
}

// plannedStarts keeps the earliest room for a job, or for the next tasks of an
// array, and returns the first; nil if there is none or enough jobs have one. As long
// as tasks of an array have none, nor do jobs behind it: they would start before them.
func (c *cycle) plannedStarts(w waiter) (first *spot, started bool) {
	j := w.job
	c.further = c.further[:0]
	if !c.mayPlan() && !c.view.balanced() || !c.foresees(j, w.payer, w.trial.part.Name) {
		return nil, false
	}
	if c.limitIsPlannedFull() && !c.keepsItsRoom(&w) {
		return nil, false
	}
	n := 1
	if j.IsArrayMeta() && len(j.Request.Partitions) == 1 {
		n = w.tasks
	}
	for range n {
		if !c.mayPlan() && (first != nil || !c.keepsItsRoom(&w)) {
			if first == nil && c.view.balanced() && !c.budget.SkipReasons {
				c.balancing.skipped = append(c.balancing.skipped, w)
			}
			break
		}
		p, ok := c.planWithSlack(&w, first == nil)
		if !ok {
			break
		}
		if p.start <= c.now && c.startAfterAll(&w, p) {
			return nil, true
		}
		if !c.planWithinLimits(&p) {
			if first == nil {
				c.balancing.forgetSlack(j.ID)
			}
			break
		}
		c.notePlanned()
		c.take(&p, -1)
		c.noteTaking(j.ID, &p, w.pin)
		if first == nil {
			first, w.firstStart = c.keepSpot(&p), p.start
		} else {
			c.further = append(c.further, p)
		}
		if n > 1 {
			w.task = nextTask(j, w.task)
		}
	}
	return first, false
}

// startAfterAll starts a job whose promise has moved to now. Left to the next plan it would start late, and run into
// the promises behind it.
func (c *cycle) startAfterAll(w *waiter, s spot) bool {
	if w.pin == nil || w.job.IsArrayMeta() {
		return false
	}
	if _, ok := c.startAt(w.job, w.task, w.trial, &s, w.pin); !ok {
		return false
	}
	w.trial.short, w.trial.behind = nil, nil // these were worked out while there was room
	return true
}

// keepRoom makes a spot the planned start of a job of one partition.
func (c *cycle) keepRoom(w waiter, s *spot, v *Diagnosis) {
	c.notePlanned()
	c.take(s, -1)
	c.noteTaking(w.job.ID, s, w.pin)
	c.give(w.job.ID, w.task, w.trial, s)
	v.Planned, v.Nodes = s.start, c.view.nodeIDs(s.placed)
}

// keepSpot is a copy of a spot that lasts as long as the plan is made, in memory for many.
func (c *cycle) keepSpot(s *spot) *spot {
	if len(c.spots) == cap(c.spots) { // those before stay where they are
		c.spots = make([]spot, 0, 2*cap(c.spots)+8)
	}
	c.spots = append(c.spots, *s)
	return &c.spots[len(c.spots)-1]
}

func (v *View) nodeIDs(placed []placement.Assignment) []job.NodeID {
	out := make([]job.NodeID, len(placed))
	for i := range placed {
		out[i] = v.Nodes[placed[i].Candidate].Host.Node.ID
	}
	return out
}
