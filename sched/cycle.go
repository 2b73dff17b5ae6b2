package sched

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/fit"
	"muster/sched/profile"
	"muster/sched/queue"
	"muster/sched/replace"
	"muster/sched/view"
)

// cycle is one run of the scheduler.
type cycle struct {
	view    *view.View
	now     job.Time
	budget  Budget
	plan    *Plan
	queue   []queue.Entry
	finder  *fit.Finder
	profile *profile.Profile

	timetable  timetable  // the starts and backfill reservations so far
	promises   promiseSet // the promises of the view, and what becomes of them
	limits     limitGuard
	guarantees guarantees
	preemptor  *preemptor
	holes      holeSearch
	groups     contentionGroups
	throttles  arrayThrottles
	admission  admissionCache
	contended  bitset.Set // partitions in which a job is waiting for resources
	alarm      alarm
	progress   map[int32]*jobProgress // of jobs with several entries, by index in View.Pending
	idleCores  int                    // on available nodes; maintained only in quick cycles
	needsFull  bool                   // a quick cycle has reached a decision that it cannot make

	replacements  *replace.Plan       // nil if no running job needs nodes
	sparesDue     map[int][]*job.Job  // see spareTurns
	lacksChannels map[*fit.Query]bool // see startInOtherFabric
	evaluated     int                 // queue entries so far
	lendsSpares   bool                // the cluster has both preemption and spare pools

	cache      *Cache
	unnumbered map[*view.Class]*classState
	queries    map[fit.Target]*fit.Query // queries that cannot be cached across cycles
	spare      candidate                 // see newCandidate
}

func newCycle(cache *Cache, v *view.View, now job.Time, b Budget) *cycle {
	b.Planned = cmp.Or(b.Planned, DefaultPlanned)
	b.SkipReasons = b.SkipReasons || b.Quick
	v = v.WithSuspendedEnds(now).WithRequeuingJobs(now)
	cache.begin(v, now, len(v.Nodes) >= cmp.Or(b.GridNodes, DefaultGridNodes))

	c := &cycle{
		view:        v,
		now:         now,
		budget:      b,
		plan:        &Plan{Quick: b.Quick},
		queue:       cache.queue.Build(v, now),
		finder:      cache.finder,
		profile:     cache.finder.Profile(),
		promises:    newPromiseSet(v, cache.finder),
		limits:      newLimitGuard(v, now),
		guarantees:  newGuarantees(v, now, cache.finder),
		holes:       newHoleSearch(v),
		groups:      newContentionGroups(v, cache.cycles),
		alarm:       alarm{now: now},
		progress:    map[int32]*jobProgress{},
		cache:       cache,
		lendsSpares: v.Preempts() && v.HasSparePools(),
		unnumbered:  map[*view.Class]*classState{},
		queries:     map[fit.Target]*fit.Query{},
	}
	c.limits.waiters, cache.waiters = cache.waiters[:0], nil
	c.preemptor = newPreemptor(v, now, c.finder, c.guarantees.ledger, &c.alarm)
	if v.RunningJobsNeedNodes() {
		c.replacements = replace.NewPlan(c.finder, v, now, c)
		c.replacements.Choose()
		for _, r := range c.replacements.Shrinks {
			c.plan.Shrinks = append(c.plan.Shrinks, Shrink{Job: r.Job, Attempt: r.Attempt, Nodes: r.Nodes, Cause: r.Cause})
		}
		c.serveMoves()
		c.plan.Held = c.replacements.Holders
	}
	c.queue = c.orderByGuarantees(c.queue)
	queue.PutMovingFirst(v, c.queue, now)
	c.sparesDue = c.spareTurns()
	if b.Quick {
		c.idleCores = c.countIdleCores()
	}
	return c
}

// expectDiagnoses makes room for the diagnoses of that many jobs.
func (c *cycle) expectDiagnoses(jobs int) {
	if !c.budget.SkipReasons {
		c.plan.Diagnoses = slices.Grow(c.plan.Diagnoses, jobs)
	}
}

// run evaluates entries in order until the budget is exhausted, and returns the remaining entries.
func (c *cycle) run(entries []queue.Entry) (unreached []queue.Entry) {
	for i := range entries {
		c.closePeers(&entries[i])
		if c.mustStop() {
			return entries[i:]
		}
		c.evaluate(&entries[i])
		c.evaluated++
	}
	return nil
}

// evaluate is one step of backfill: start the job if it fits now, and otherwise reserve the earliest
// interval in which it does. Every job ahead has already taken its resources from the profile, so neither
// can delay it, unless that job is beyond the reservation depth.
func (c *cycle) evaluate(e *queue.Entry) {
	c.replenishSpares()
	j := c.newCandidate(e)
	if j.hasStartedElsewhere() {
		return
	}
	c.preemptor.closeSurplus(j.pending, int(e.Partition))
	if j.pending.Summary.Terminating {
		c.reserveForRequeue(j)
		return
	}
	if e.Magnetic {
		c.startInMagneticReservations(j)
		return
	}

	rebook := c.unbookOwnReservation(j.progress)
	reasons := c.checkEligibility(j)
	rebook()
	if reasons != nil {
		c.reserveUnderQuota(j)
		c.leavePending(j, reasons)
		return
	}

	c.withdrawOtherPartition(j)
	refusal, started := c.startTasks(j)
	switch {
	case started:
	case refusal.Reason.IsSet():
		refusal.AwaitChannels()
		c.reserveAfterRefusal(j, refusal)
		c.leavePending(j, []job.PendingReason{refusal.Reason})
	case c.fillHoles(j):
	default:
		c.noteShortages(j)
		if deferred := c.backfill(j); !deferred {
			c.leavePending(j, c.resourceReasons(j))
		}
	}
}

// mustStop reports whether the budget allows for no further entry.
func (c *cycle) mustStop() bool {
	c.plan.Truncated = c.hasAllStarts()
	return c.plan.Truncated || c.budget.Quick && c.isQuickCycleOver()
}

func (c *cycle) hasAllStarts() bool {
	return c.budget.Starts > 0 && len(c.plan.Starts) >= c.budget.Starts
}

// quickDepth is the number of backfill reservations after which a quick cycle ends. It equals
// Slurm's default_queue_depth.
const quickDepth = 100

// isQuickCycleOver reports whether a quick cycle can start nothing more at a low cost.
func (c *cycle) isQuickCycleOver() bool {
	return c.needsFull || c.idleCores <= 0 || c.timetable.planned+len(c.groups.depth.deferred) >= quickDepth || !c.mayImprove()
}

func (c *cycle) countIdleCores() int {
	cores := 0
	for i := range c.view.Nodes {
		if n := &c.view.Nodes[i]; n.Host.Node.Available() {
			cores += max(0, n.Host.Cores-n.BusyCores.Len())
		}
	}
	return cores
}

// finish completes the plan.
func (c *cycle) finish(unreached []queue.Entry) *Plan {
	defer func() { c.cache.waiters = c.limits.waiters }()
	if !c.budget.Quick {
		c.planDeferred()
	}
	c.plan.Steps = c.profile.Steps
	c.enforceShrinks()
	if c.budget.Quick {
		return c.plan
	}
	c.plan.Resume = c.preemptor.resumable(c.plan.Starts)
	c.settlePromises(unreached)
	c.replenishSpares()
	if c.replacements != nil {
		c.growJobs()
		c.plan.PowerUp = c.replacements.PowerUp
	}
	for _, r := range c.view.Reservations {
		c.alarm.set(r.Start)
		c.alarm.set(r.End)
	}
	c.alarm.set(c.cache.queue.NextChange(c.now))
	c.plan.Wake = c.alarm.at
	return c.plan
}

// alarm tracks the earliest future time at which the clock alone changes what may start.
type alarm struct {
	now, at job.Time
}

func (a *alarm) set(t job.Time) {
	if t > a.now && (a.at == 0 || t < a.at) {
		a.at = t
	}
}
