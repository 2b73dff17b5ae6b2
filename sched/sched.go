// Package sched decides which pending jobs start, and when the others may, by backfill with
// preemption.
//
// A scheduling cycle is a pure function from a [view.View], the time and a [Budget] to a [Plan]. It
// uses no clock, randomness or I/O, so a recorded cycle replays exactly. DESIGN.md describes one
// cycle and the packages involved; the main loop is in cycle.go.
package sched

import (
	"muster/job"
	"muster/sched/view"
)

// Defaults for the zero values of Budget.
const (
	DefaultPlanned   = 200
	DefaultGridNodes = 128 // below this size, reading every node's timeline is faster
)

// Budget bounds the work of one cycle.
type Budget struct {
	// Steps limits the searches for backfill reservations. A step is about one look at one node.
	// Zero means no limit.
	Steps int
	// Starts limits the jobs started. Zero means no limit.
	Starts int
	// Planned limits the backfill reservations, not counting those that prevent starvation. Zero
	// means DefaultPlanned, and a negative value disables reservations.
	Planned int
	// GridNodes is the cluster size from which the availability profile uses a grid. Zero means
	// DefaultGridNodes.
	GridNodes int
	// Quick selects a cycle that evaluates only the front of the queue, and the jobs behind it that
	// compete with no waiting job. It reports only Starts, Expired, and what it does for running jobs,
	// and starts no job that a full cycle would not start.
	Quick bool
	// SkipReasons omits pending reasons and planned nodes, and the diagnoses of jobs without a
	// planned start. The decisions are the same. Simulations use it.
	SkipReasons bool
}

// Plan is the result of one cycle.
type Plan struct {
	Starts    []Start
	Preempt   []Preemption
	Resume    []job.ID       // jobs suspended by preemption that may continue
	Expired   []job.ID       // pending jobs that can no longer meet their deadline
	Diagnoses []Diagnosis    // of the evaluated jobs that remain pending
	Promises  []view.Promise // all backfill reservations to commit, in the order of View.Pending
	Delays    []Delay        // promises of the view that were postponed or dropped

	// For running jobs that need nodes.
	Moves   []job.ID // jobs to ask to leave degraded nodes, because their next place is ready
	Spares  []Spare
	Shrinks []Shrink
	Growths []Growth
	Held    map[job.NodeID]job.ID // see replace.Plan.Holders
	PowerUp []job.NodeID          // see replace.Plan.PowerUp

	Steps      int
	Backfilled int  // starts behind a job that has a backfill reservation
	Truncated  bool // the cycle stopped at Budget.Starts
	Quick      bool // see Budget.Quick

	// Wake is when the next cycle is due even if nothing changes, because an exempt time or a wait
	// for switches ends, jobs age, or an advance reservation begins or ends. It is 0 if there is no
	// such time, and in quick cycles.
	Wake job.Time
}

// Start is a job to start now.
type Start struct {
	Job   job.ID
	Task  uint32 // array index, or job.NoTask
	Alloc job.Allocation
	Limit job.Minutes
}

// Spare is a new spare node for a running job.
type Spare struct {
	Job     job.ID
	Attempt uint32
	Share   job.Share
}

// Shrink takes nodes from an elastic job; see state.ShrinkJob.
type Shrink struct {
	Job     job.ID
	Attempt uint32
	Nodes   []job.NodeID // nil to take those whose grace time is over
	Grace   uint32       // seconds
	Cause   job.ResizeCause
	For     job.ID // the job that needs the nodes, or 0
}

// Growth offers nodes to an elastic job; see state.GrowJob.
type Growth struct {
	Job     job.ID
	Attempt uint32
	Shares  []job.Share
}

// Preemption terminates or suspends a running job for another job.
type Preemption struct {
	Victim, For job.ID
	Attempt     uint32 // of the victim
	Requeue     bool
	Cause       job.PreemptCause
	Suspend     bool   // the victim continues when its cores are free again; see Plan.Resume
	Grace       uint32 // seconds from the signal to the termination; 0 as for a canceled job
}

// Diagnosis says why a job is pending and when it is planned to start.
type Diagnosis struct {
	Job     job.ID
	Reasons []job.PendingReason // the decisive one first; shared, and must not be modified
	Planned job.Time            // 0 if the job has no planned start
	Nodes   []job.NodeID        // planned nodes

	Tentative bool // Planned is a forecast; see view.Promise.Tentative
}

// Delay reports a promise that a cycle could not keep.
type Delay struct {
	Job      job.ID
	From, To job.Time // To is 0 if the job has no planned start now
	Cause    string   // for people
}

// Schedule runs one cycle.
func Schedule(v *view.View, now job.Time, b Budget) *Plan {
	return new(Cache).Schedule(v, now, b)
}

// Schedule is like the function Schedule, and faster for successive views of one cluster.
func (cache *Cache) Schedule(v *view.View, now job.Time, b Budget) *Plan {
	if len(v.Pending) == 0 && len(v.Promises) == 0 && v.PreemptSuspended == 0 && !v.RunningJobsNeedNodes() {
		cache.trim()
		return &Plan{Quick: b.Quick}
	}
	c := newCycle(cache, v, now, b)
	c.expectDiagnoses(len(c.view.Pending))
	unreached := c.run(c.queue)
	if b.Quick {
		c.startUncontested(unreached)
	}
	return c.finish(unreached)
}
