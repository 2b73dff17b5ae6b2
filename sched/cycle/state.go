// Package cycle holds what the stages of one scheduling cycle share: the resources booked so far, the promises of
// earlier cycles, and the limits and guarantees that a job must meet.
//
// A [State] answers whether a [Candidate] may have a slot, and records that it has one. The stages, in packages sched,
// preempt and reshape, decide which slots to ask for.
package cycle

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/sched/fit"
	"muster/sched/profile"
	"muster/sched/queue"
	"muster/sched/view"
)

// State is what one scheduling cycle has decided so far, and what is left. It is not safe for concurrent use.
type State struct {
	View    *view.View
	Now     job.Time
	Budget  Budget
	Finder  *fit.Finder
	Profile *profile.Profile
	Order   *queue.Builder

	Timetable  Timetable // the starts and backfill reservations so far
	Promises   Promises  // the promises of the view, and what becomes of them
	Limits     Limits
	Guarantees Guarantees
	Groups     ContentionGroups
	Throttles  Throttles
	Alarm      Alarm
	Progress   map[int32]*JobProgress // of jobs with several entries, by index in View.Pending
	NeedsFull  bool                   // a quick cycle has reached a decision that it cannot make

	// The parts of the plan to which several stages contribute.
	Expired  []job.ID
	Reshapes []job.Reshape
	Held     map[job.NodeID]job.ID // nodes that are set aside for running jobs

	admission   admissionCache
	lendsSpares bool // the cluster has both preemption and spare pools
	cache       *Cache
	unnumbered  map[*view.Class]*classState
	queries     map[fit.Target]*fit.Query // queries that cannot be cached across cycles
	spare       Candidate                 // see NewCandidate
}

// New returns the state in which only the running jobs hold resources. It is valid until the next use of cache.
func New(cache *Cache, v *view.View, now job.Time, b Budget) *State {
	b.Planned = cmp.Or(b.Planned, DefaultPlanned)
	b.SkipReasons = b.SkipReasons || b.Quick
	v = v.WithSuspendedEnds(now).WithRequeuingJobs(now)
	cache.begin(v, now, len(v.Nodes) >= cmp.Or(b.GridNodes, DefaultGridNodes))

	c := &State{
		View:        v,
		Now:         now,
		Budget:      b,
		Finder:      cache.finder,
		Profile:     cache.finder.Profile(),
		Order:       cache.queue,
		Groups:      newContentionGroups(v, cache.cycles),
		Alarm:       Alarm{now: now},
		Progress:    map[int32]*JobProgress{},
		cache:       cache,
		lendsSpares: v.Preempts() && v.HasSparePools(),
		unnumbered:  map[*view.Class]*classState{},
		queries:     map[fit.Target]*fit.Query{},
	}
	if len(v.Needs) > 0 {
		c.Held = map[job.NodeID]job.ID{}
	}
	c.Promises = newPromiseSet(c)
	c.Limits = newLimitGuard(c)
	c.Limits.waiters, cache.waiters = cache.waiters[:0], nil
	c.Guarantees = newGuarantees(c, v)
	return c
}

// AddReshape adds a change to the plan. The shrinks of one job are merged, so that it is rounded to an allowed size only once.
func (c *State) AddReshape(change job.Reshape) {
	at := slices.IndexFunc(c.Reshapes, func(r job.Reshape) bool { return r.Job == change.Job && r.Op == job.Shrink })
	if at < 0 || change.Op != job.Shrink {
		c.Reshapes = append(c.Reshapes, change)
		return
	}
	r := &c.Reshapes[at]
	r.Leave = append(r.Leave, change.Leave...)
	r.Grace = min(r.Grace, change.Grace)
	r.Cause = max(r.Cause, change.Cause)
}

// Recycle hands the buffers of a finished cycle to the next one.
func (c *State) Recycle() { c.cache.waiters = c.Limits.waiters }

// Alarm tracks the earliest future time at which the clock alone changes what may start.
type Alarm struct {
	now, at job.Time
}

// Set asks for a cycle at a time. It ignores times that are not in the future.
func (a *Alarm) Set(t job.Time) {
	if t > a.now && (a.at == 0 || t < a.at) {
		a.at = t
	}
}

// UndoLog collects the functions that undo tentative changes.
type UndoLog []func()

// Add appends the function that undoes the latest change.
func (l *UndoLog) Add(f func()) { *l = append(*l, f) }

// Undo undoes all changes, the latest first.
func (l *UndoLog) Undo() {
	for _, f := range slices.Backward(*l) {
		f()
	}
	*l = nil
}

// NextWake returns when the clock alone will next change what may start, or 0.
func (c *State) NextWake() job.Time {
	for _, r := range c.View.Reservations {
		c.Alarm.Set(r.Start)
		c.Alarm.Set(r.End)
	}
	c.Alarm.Set(c.Order.NextChange(c.Now))
	return c.Alarm.at
}
