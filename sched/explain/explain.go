// Package explain describes why a job is pending: which resources it lacks, which jobs it waits
// for, and which changes to its request would start it sooner.
//
// It only reads. The scheduler evaluates the queue up to the job and hands over the result as a
// [Cycle], so nothing here can affect a scheduling decision, and no scheduling cycle pays for the
// details that only muster why shows.
package explain

import (
	"cmp"
	"fmt"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/limits"
	"muster/sched/preempt"
	"muster/sched/view"
)

// Cycle is a scheduling cycle that has stopped after evaluating the job to be explained.
type Cycle struct {
	View    *view.View
	Now     job.Time
	Job     *view.PendingJob
	Ahead   int                 // number of jobs ahead of it in the queue
	Reasons []job.PendingReason // the decisive one first; empty if the job starts in this cycle
	Own     []Slot              // its backfill reservation, one slot per component; empty if none
	Booked  []Slot              // starts and backfill reservations of the jobs ahead
	Victims []preempt.Target    // running jobs that the scheduler will preempt for it
	// Replacements maps each node that is set aside to replace a failed node to the job that needs it.
	Replacements map[job.NodeID]job.ID

	// BeyondPlan reports that the job has no backfill reservation because the jobs ahead have used
	// up the cycle's budget.
	BeyondPlan bool
	// Tentative reports that Own is a forecast, because the job is beyond the reservation depth.
	Tentative bool
	// MayStartSooner reports that the job has kept an earlier cycle's start without a search for a better one.
	MayStartSooner bool

	Guarantee *Guarantee // nil if guarantees do not concern the job
	Prober    Prober
	Trials    Trials
}

// Prober answers questions about requests from the state of a Cycle, without changing its plan.
type Prober interface {
	// Resolve prepares the request of a job, or of one component, for a partition.
	Resolve(component *view.PendingJob, partition int) Resolved
	// Earliest returns when the job could start around the jobs ahead if it had the given request.
	// It returns view.Never unless that is before the given time and no rule or limit prevents it.
	Earliest(r *job.Request, before job.Time) Start
}

// Start is when and how a request would start.
type Start struct {
	At       job.Time
	Reclaims bool // running jobs would make way for it
}

// Resolved is a request with the defaults and nodes of one partition.
type Resolved struct {
	Need     *placement.Requirements
	MinNodes int              // Need.MinNodes, or more if so few nodes cannot hold the job
	Nodes    []int            // the available nodes that suit the request
	Pooled   []int            // the nodes that would be in Nodes if they were not in a spare pool
	Usage    accounting.InUse // what the job would count against limits on idle nodes
}

// Slot is the resources that one job takes from Start to End. Times from limits.FarFuture on stand
// for the unknown end of a job without a time limit.
type Slot struct {
	Job        job.ID
	Partition  int
	Start, End job.Time
	Nodes      []placement.Assignment // Candidate is an index in View.Nodes
}

// Explanation describes one pending job. Times that are not known are 0. Texts refer to other jobs
// as "job 12" and to advance reservations as "reservation NAME", so that callers can redact them.
type Explanation struct {
	// IsRunning is set for a running job that waits for nodes. It has only Reasons.
	IsRunning bool

	Ahead   int                 // number of jobs ahead of it in the queue
	Reasons []job.PendingReason // the decisive one first
	Planned job.Time
	Alone   job.Time      // its start if there were no other jobs
	Nodes   []job.NodeID  // planned nodes
	Likely  job.WaitRange // left empty for a caller that has the job history; see package predict

	Never     bool   // it cannot start unless its request or the configuration changes
	Tentative bool   // Planned is a forecast; see Cycle.Tentative
	Unplanned string // why it has no planned start, if Reasons do not say

	Claim       *job.Claim       // nil if guarantees do not concern it
	Victims     []preempt.Target // by time
	MoreVictims int              // victims beyond maxListed

	// Without all of its blockers the job would start earlier, and likewise without its Reservations; see findCause.
	Blockers           []Blocker // by end time
	MoreBlockers       int       // blockers that are not listed
	Reservations       []Reservation
	AwaitsReservations bool // they are the decisive reason
	Suggestions        []Suggestion
}

// maxListed is the number of jobs, nodes or reservations that an explanation lists of each kind.
const maxListed = 5

// Explain returns the explanation of c.Job.
func Explain(c *Cycle) *Explanation {
	x := &Explanation{Ahead: c.Ahead, Tentative: c.Tentative, Claim: describeClaim(c)}
	if len(c.Reasons) == 0 {
		x.Planned = c.Now
		x.Reasons = []job.PendingReason{job.ReasonNone.With("it will start in the next scheduling cycle")}
		return x
	}
	if len(c.Own) > 0 && isKnown(c.Own[0].Start) {
		x.Planned = c.Own[0].Start
		for i := range c.Own {
			x.Nodes = append(x.Nodes, c.View.NodeIDs(c.Own[i].Nodes)...)
		}
	}

	demands := newDemands(c)
	limit := checkLimits(c, demands)
	if !limit.reason.IsSet() {
		limit = checkGuarantee(c)
	}
	x.Reasons = describeReasons(c, demands, limit)
	x.Victims, x.MoreVictims = summarizeVictims(c.Victims)
	x.Never = len(c.Own) == 0 && (limit.exceedsAlone || isPermanent(c))
	if !x.Never {
		blockers := findSuspects(c, demands)
		if isOverdue(c) {
			x.Claim.Exceptions = findExceptions(c, demands, x.Reasons, limit, blockers)
		}
		found := findCause(c, demands, withHolders(blockers, limit.holders))
		x.Reasons = found.lead(c, x.Reasons)
		x.Alone = found.alone
		x.Reservations = found.reservations
		x.AwaitsReservations = slices.Contains(found.decisive, job.ReasonReservation)
		x.Blockers, x.MoreBlockers = summarizeBlockers(found.blockers)
		x.MoreBlockers += found.unnamed
		if x.Planned == 0 && !x.AwaitsReservations {
			x.Unplanned = whyUnplanned(c, limit, found.blockers)
		}
	}
	if len(c.Job.Components) == 0 && len(demands) == 1 {
		x.Suggestions = suggest(c, demands[0])
	}
	return x
}

// whyUnplanned returns why a job that can start some day has no planned start, or "" if it is
// simply held, or waits for a dependency or its begin time.
func whyUnplanned(c *Cycle, limit limitStatus, blockers []Blocker) string {
	if len(c.Job.Holds(c.Now)) > 0 {
		return ""
	}
	if limit.freedBy != 0 {
		return fmt.Sprintf("the limit has room for it when job %d ends, unless a job ahead of it takes that room", limit.freedBy)
	}
	if !hasReason(c.Reasons, job.ReasonResources, job.ReasonPriority, job.ReasonLicenses) {
		return ""
	}
	if c.BeyondPlan {
		return "the scheduler plans only the front of a long queue; it still starts as soon as it fits without delaying a planned job"
	}
	if i := slices.IndexFunc(blockers, func(b Blocker) bool { return b.Running && b.End == 0 }); i >= 0 {
		return fmt.Sprintf("job %d has no time limit", blockers[i].Job)
	}
	if i := slices.IndexFunc(blockers, func(b Blocker) bool { return b.Start != 0 && b.End == 0 }); i >= 0 {
		return fmt.Sprintf("job %d has no time limit", blockers[i].Job)
	}
	if len(c.Own) > 0 {
		return "its start is too far away to plan, but its nodes are kept for it"
	}
	return ""
}

// isKnown reports whether t is a real time rather than the end of a job without a time limit.
func isKnown(t job.Time) bool { return t < limits.FarFuture }

// knownOrZero returns t, or 0 if it is not a real time.
func knownOrZero(t job.Time) job.Time {
	if !isKnown(t) {
		return 0
	}
	return t
}

// compareEnds orders end times with 0, which stands for no time limit, last.
func compareEnds(a, b job.Time) int { return cmp.Compare(view.OrNever(a), view.OrNever(b)) }
