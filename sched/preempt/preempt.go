// Package preempt makes room for a job by terminating, suspending or shrinking running jobs.
//
// [Preemptor.Preempt] tries the ordered list in strategies.go for a pending job, and a [RoomSearch] does the same work for
// a running one. Both choose the candidates in victimsets.go, and the cheapest sufficient ones in victimsearch.go.
package preempt

import (
	"slices"

	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/profile"
	"muster/sched/quota"
	"muster/sched/view"
)

// Preemptor finds and takes the victims of one cycle.
type Preemptor struct {
	Preemptions []Preemption // decided so far; the shrinks of elastic jobs are in State.Reshapes

	cycle   *cycle.State
	view    *view.View
	now     job.Time
	finder  *fit.Finder
	profile *profile.Profile
	ledger  *quota.Ledger // nil if no account has a guarantee

	running   []*victim  // by ascending cost; nil until needed
	installed *installed // nil until needed
	sets      map[Rank]*victimSet
	bySubject []subjectVictims // cache in front of sets, by subject number

	preemptors map[job.ID]bool        // jobs for which this cycle preempts
	reclaimers map[job.ID]bool        // jobs for which it has earmarked victims by right of a guarantee
	chosen     map[job.ID][]*victim   // the victims of each job, signalled or not
	shortened  map[view.Part]job.Time // see shorten
	lastEnd    job.Time               // when all of this cycle's victims will have ended
	surplus    surplus
	departures []departure // see allDepartures

	spent          searchWork
	accounts       map[string]accountBudget
	undisplaceable map[cycle.RefusalKey]bool // jobs for which displacing has failed
}

// searchWork is the work that a cycle has done, of each kind that has a bound.
type searchWork struct{ nodeProbes, setTrials, laterSearches, resorts int }

// accountBudget keeps the jobs of one account from using up the searches that another needs for its guarantee.
type accountBudget struct {
	leader            job.ID                  // see IsLeader
	failedResorts     []*cycle.ClassPartition // for which the last resorts were in vain
	hasFailedUrgently bool                    // one of those was urgent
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

// New returns the Preemptor of a cycle.
func New(c *cycle.State) *Preemptor {
	return &Preemptor{
		cycle:          c,
		view:           c.View,
		now:            c.Now,
		finder:         c.Finder,
		profile:        c.Profile,
		ledger:         c.Guarantees.Ledger,
		sets:           map[Rank]*victimSet{},
		reclaimers:     map[job.ID]bool{},
		chosen:         map[job.ID][]*victim{},
		shortened:      map[view.Part]job.Time{},
		preemptors:     map[job.ID]bool{},
		accounts:       map[string]accountBudget{},
		undisplaceable: map[cycle.RefusalKey]bool{},
	}
}

// Timing limits the starts that Preempt considers.
type Timing uint8

// The timings, from the narrowest.
const (
	OnlyNow     Timing = iota // the victims are signalled in this cycle
	KeepLater                 // also a later start that is already promised
	SearchLater               // also any later start
)

// Preempt returns slots that begin sooner than planned because running jobs make way, or nil. It signals the victims
// or, if they have time left, earmarks them. MayHelp must have returned true. planned may be nil, and must
// not be reserved. mayWait says whether the job is entitled to a backfill reservation.
func (pr *Preemptor) Preempt(j *cycle.Candidate, planned []fit.Slot, timing Timing, mayWait bool) []fit.Slot {
	before := view.Never
	if planned != nil {
		before = planned[0].Start
		if j.HasPreemptedFor(before) || j.Promise != nil && pr.FollowsVictims(planned) {
			return nil
		}
	}
	if pr.cycle.Budget.Quick {
		pr.cycle.NeedsFull = true
		return nil
	}
	if slices.ContainsFunc(j.Queries, func(q *fit.Query) bool { return pr.finder.Infeasible(q) != nil }) {
		return nil
	}
	if a := pr.accounts[j.Account()]; j.Claim.Exists() && a.leader == 0 {
		a.leader = j.ID()
		pr.accounts[j.Account()] = a
	}

	r := pr.newRequest(j, timing, before)
	if !mayWait && !pr.IsLeader(j) {
		r.timing = OnlyNow
	}
	e := r.find()
	if e == nil {
		return nil
	}
	pr.evict(j, e)
	return e.slots
}

// MayHelp is a cheap test that rules out most jobs of a long queue. It sets j.Claim.
func (pr *Preemptor) MayHelp(j *cycle.Candidate) bool {
	if !pr.view.MayPreempt() || j.Pending.Class.Request.HealthTest != nil {
		return false
	}
	for _, q := range j.Queries {
		if !canUsePreemption(q) {
			return false
		}
	}
	j.Claim = pr.cycle.Guarantees.ClaimOf(j)
	if pr.hasLastResort(j) {
		return true
	}
	set := pr.victimsOfSubject(j.Pending, j.Claim.Claim, j.Queries[0])
	mayPlanLater := j.Promise != nil || j.Claim.Displaces || pr.MaySearchLater()
	return !set.isFutile(j.Queries[0]) || mayPlanLater && !set.isEmpty()
}

// canUsePreemption is false if a required node is unavailable, or if the job's cores come from the
// pool of an advance reservation.
func canUsePreemption(q *fit.Query) bool {
	r := q.Target.Reservation
	return !q.LacksRequiredNodes() && (r == nil || len(r.Cores) == 0)
}

// FollowsVictims reports whether slots begin when preempted jobs have left them. Their job looks
// no further, or the victims would have gone in vain.
func (pr *Preemptor) FollowsVictims(slots []fit.Slot) bool {
	if !pr.view.MayPreempt() {
		return false
	}
	for _, s := range slots {
		for i := range s.Nodes {
			allocs := pr.view.Nodes[s.Nodes[i].Candidate].Allocs
			for k := range allocs {
				end := view.AllocEnd(allocs[k].Until, pr.now)
				if end <= s.Start && s.Start <= end+view.Overrun && allocs[k].IsPreempted() {
					return true
				}
			}
		}
	}
	return false
}

// HasPreemptedFor reports whether the cycle has signalled victims for a job.
func (pr *Preemptor) HasPreemptedFor(id job.ID) bool { return pr.preemptors[id] }

// IsVictim reports whether the cycle has preempted or shrunk a running job so far.
func (pr *Preemptor) IsVictim(id job.ID) bool {
	shrinks := func(r job.Reshape) bool { return r.Job == id && r.Op.Shrinks() }
	return slices.ContainsFunc(pr.Preemptions, func(p Preemption) bool { return p.Victim == id }) || slices.ContainsFunc(pr.cycle.Reshapes, shrinks)
}

// IsLeader reports whether a job is its account's first that has a claim and cannot start. No budget applies to it.
func (pr *Preemptor) IsLeader(j *cycle.Candidate) bool {
	return j.Claim.Exists() && pr.accounts[j.Account()].leader == j.ID()
}

// MaySearchLater reports whether the cycle can afford another search with SearchLater.
func (pr *Preemptor) MaySearchLater() bool { return pr.spent.laterSearches < maxLaterSearches }

// WillReclaim reports whether a job needs its claim to get the nodes of its reservation b.
func (pr *Preemptor) WillReclaim(j *cycle.Candidate, b *cycle.Booking) bool {
	if !b.Claim.Exists() {
		return false
	}
	if pr.reclaimers[j.ID()] || b.Kind != cycle.BookedOpenEnded {
		return pr.reclaimers[j.ID()]
	}
	nodes := b.Slot.NodeSet()
	victims := pr.victimsOf(j.Pending.Job, b.Claim.Claim, b.Query, false).available()
	return slices.ContainsFunc(victims, func(v *victim) bool { return v.isOn(nodes) && !v.endsBy(b.Slot.Start) })
}
