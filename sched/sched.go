// Package sched is the planner: a pure function from a view of the cluster, the
// time and a budget to a plan. It knows no raft, no storage and no clock.
package sched

import (
	"muster/job"
)

// Budget bounds one cycle, counted in steps (one look at one stretch of time of
// one node), so that a cycle can be recorded and replayed bit for bit.
type Budget struct {
	Steps  int // after so many no more starts are planned for later, except for heads (heads.go); 0: no bound
	Starts int // most starts in one plan, 0: no bound
	// Planned is the most planned starts that waiting jobs get, besides those of
	// heads; 0 is DefaultPlanned, below 0 is none.
	Planned int
	// GridNodes is the number of nodes from which on the search works on a coarse
	// picture of the nodes first; 0 is DefaultGridNodes.
	GridNodes int
	// Quick makes a plan that only starts jobs, from the head of the queue on, and says
	// nothing of those that wait: their promises and their last verdicts stand.
	Quick bool
	// SkipReasons makes a plan that decides the same but says neither why jobs wait, nor what
	// those without a planned start may expect, nor where the others will start, and has no
	// verdicts of the former: for simulations, where nobody asks. It holds until the next plan
	// that is made with the same Memory.
	SkipReasons bool
}

// Plan is what one cycle came to.
type Plan struct {
	Starts    []Start
	Preempt   []Preemption
	Resume    []job.ID    // jobs that were suspended for others and may go on
	Diagnoses []Diagnosis // for each waiting job that was looked at and not started
	// Promises are the planned starts of the first jobs in order, in the order of
	// the view; Delays are the promises of the view that are not kept.
	Promises []Promise
	Delays   []Delay
	Expired  []job.ID // waiting jobs that can no longer end before their deadline
	Steps    int
	// Backfilled counts the starts behind a job that waits with a planned start.
	Backfilled int
	Truncated  bool // it has as many starts as it may; the next cycle goes on there
	Quick      bool // it only starts jobs, see Budget.Quick
	// Wake is when the next plan is due though nothing changes: an exempt time or a wait for switches is over,
	// a reservation begins or ends. 0: never, or the plan is quick.
	Wake job.Time
}

// Start is one job to start now.
type Start struct {
	Job   job.ID
	Task  uint32 // array index, job.NoTask for a plain job
	Alloc job.Allocation
	Limit job.Minutes
}

// Preemption ends or suspends a running job for another one.
type Preemption struct {
	Victim, For job.ID
	Attempt     uint32 // of the victim
	Requeue     bool
	Suspend     bool   // it goes on when its cores are free again (Plan.Resume)
	Grace       uint32 // seconds between the notice to the victim and its end; 0: as for any other end
}

// Diagnosis is everything that holds one waiting job.
type Diagnosis struct {
	Job     job.ID
	Reasons []PendingReason // the binding one first; never empty
	Planned job.Time
	Nodes   []job.NodeID
}

// PendingReason is one reason with its particulars.
type PendingReason struct {
	Reason job.Reason
	Detail string // for people: which node, which limit, how much is missing
}
