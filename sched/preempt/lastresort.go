package preempt

import (
	"slices"

	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/quota"
	"muster/sched/view"
)

const (
	// maxFailedResorts is the number of an account's classes for which a cycle tries the last resorts in vain.
	maxFailedResorts = 16
	// maxResortWork limits the last resorts of a cycle, in running jobs examined. Beyond it, each account may
	// still fail once, for an urgent job.
	maxResortWork = 20_000
)

// A job within its guarantee keeps its reservation against other owners too once it has waited this long and
// its planned start, if it has one, has been postponed this often.
const (
	starvingWait   = 24 * 60 * view.Minute
	starvingDelays = 3
)

// isLate reports whether the job has a full claim, and would still wait for longer than a reclaim takes.
func (r *request) isLate() bool {
	cl := r.job.Claim
	return r.reclaims() && cl.Strength == quota.FullClaim && r.before-cl.From > r.cycle.ReclaimDeadline()-r.cycle.Now
}

// moveCovered also requeues smaller covered jobs that can restart elsewhere at once; see consolidate.go.
//
// Example: two nodes of 8 GPUs each run a covered job of 1, and an owner needs a whole node. One small job is requeued,
// and restarts beside the other.
func (r *request) moveCovered() *eviction {
	if !r.isLate() {
		return nil
	}
	return r.search(r.job.Claim).withMoves().find()
}

// mayOvertake reports whether the job is late although it has its claim now, and a place among the owners.
func (r *request) mayOvertake() bool {
	return r.isLate() && r.job.Claim.From <= r.cycle.Now && r.job.Entry.Guaranteed
}

// overtakeBlockedOwners searches again without the reservations of other accounts' jobs that cannot start in
// time although they have a claim. Otherwise one pending job that wants a GPU of every node would void all
// guarantees. The overtaken jobs are planned anew in the next cycle, in which this one is due and goes first.
//
// Example: a job of account B needs all nodes, and is planned for tomorrow, when a job that cannot be preempted ends. A
// two-day job of account A, within its guarantee, starts now although that delays it.
func (r *request) overtakeBlockedOwners() *eviction {
	c := r.cycle
	if !r.mayOvertake() {
		return nil
	}
	deadline := c.ReclaimDeadline()
	blocked := slices.DeleteFunc(slices.Clone(c.Timetable.All), func(b *cycle.Booking) bool {
		isStarving := c.Now-b.Job.Summary.QueuedSince >= starvingWait && (len(b.Job.Job.Delays) >= starvingDelays || b.Kind == cycle.BookedOpenEnded)
		isBlockedOwner := b.IsDistant(deadline) && b.Entry.Guaranteed
		return !isBlockedOwner || b.Job.Job.Account == r.job.Account() || isStarving
	})
	return r.overtake(blocked)
}

// overtakeFormerOwners is like overtakeBlockedOwners for the jobs that have preempted by right of a guarantee which
// other jobs of their account have used since. They will start as borrowers, and could be reclaimed only after their
// minimum run time. Those that lose a node also lose their place among the owners. That may waste their victims,
// so it is the last resort of an owner.
//
// Example: a job of account B has preempted for a node. During the grace time, other jobs of B start and fill its
// guarantee. A job of account A, within its guarantee, gets the node instead.
func (r *request) overtakeFormerOwners() *eviction {
	if !r.mayOvertake() {
		return nil
	}
	deadline := r.cycle.ReclaimDeadline()
	var former []*cycle.Booking
	isFormer := map[int32]bool{} // by index in View.Pending; a job's first booking decides
	for _, b := range r.cycle.Timetable.Preempting {
		if b.Kind == cycle.BookedCanceled {
			continue
		}
		if _, known := isFormer[b.Entry.Index]; !known {
			isFormer[b.Entry.Index] = b.Claim.From > max(deadline, b.Slot.Start) && b.Job.Job.Account != r.job.Account()
		}
		if isFormer[b.Entry.Index] {
			former = append(former, b)
		}
	}
	e := r.overtake(former)
	if e == nil {
		return nil
	}
	isOvertaken := map[int32]bool{}
	for _, b := range former {
		if slices.ContainsFunc(e.slots, func(s fit.Slot) bool { return s.NodeSet().Overlaps(b.Slot.NodeSet()) }) {
			isOvertaken[b.Entry.Index] = true
		}
	}
	for _, b := range former {
		if isOvertaken[b.Entry.Index] {
			b.Preempted, b.Turn = false, 0
		}
	}
	return e
}

// overtake returns an eviction that starts a job by the reclaim deadline if some reservations are disregarded, or nil.
func (r *request) overtake(reservations []*cycle.Booking) (e *eviction) {
	c := r.cycle
	if len(reservations) == 0 {
		return nil
	}
	defer c.ReleaseBookings(reservations)()
	defer func() {
		if e != nil { // the overtaken jobs must be planned anew
			c.Alarm.Set(c.Now + view.Second)
		}
	}()
	if slots := r.freeSlotsInTime(); slots != nil {
		return &eviction{slots: slots}
	}
	s := r.preemptor.newEvictionSearch(r.job, r.job.Claim, r.timing, c.ReclaimDeadline()+1)
	for i, set := range s.sets {
		s.sets[i] = set.clone() // its failures no longer hold
	}
	if e := s.find(); e != nil {
		return e
	}
	return s.withMoves().find()
}

// hasLastResort reports whether a job may try to move jobs or to rebalance. j.Claim must be set.
func (pr *Preemptor) hasLastResort(j *cycle.Candidate) bool {
	fitsGuarantee := j.Claim.Strength >= quota.FullClaim && !j.Claim.Displaces
	if !fitsGuarantee && !pr.mayRebalance(j) {
		return false
	}
	t := pr.accounts[j.Account()]
	hasBudget := len(t.failedResorts) < maxFailedResorts && pr.spent.resorts < maxResortWork
	mayTryClass := hasBudget && !slices.Contains(t.failedResorts, j.Classes[0])
	return mayTryClass || !t.hasFailedUrgently && pr.isUrgent(j)
}

func (pr *Preemptor) noteFailedResorts(j *cycle.Candidate) {
	a := pr.accounts[j.Account()]
	a.failedResorts = append(a.failedResorts, j.Classes[0])
	a.hasFailedUrgently = a.hasFailedUrgently || pr.isUrgent(j)
	pr.accounts[j.Account()] = a
}

// isUrgent reports whether a job has a claim now, and is not known to be blocked in spite of it.
func (pr *Preemptor) isUrgent(j *cycle.Candidate) bool {
	deadline := pr.cycle.ReclaimDeadline()
	if !j.Claim.Exists() || j.Claim.From > pr.now {
		return false
	}
	if j.Promise == nil {
		return pr.now-j.Pending.Summary.ReadyAt <= deadline-pr.now
	}
	return j.Promise.Old.Start <= deadline || j.Promise.Old.Cover != view.CoveredNow
}

// mayRebalance reports whether a job would borrow, and may take from accounts that have borrowed more.
func (pr *Preemptor) mayRebalance(j *cycle.Candidate) bool {
	c := pr.cycle
	if pr.view.Policy.Preempt.RebalanceMinRunTime == 0 || j.Claim.Exists() && j.Claim.From <= pr.now {
		return false
	}
	return c.Guarantees.ApplyTo(j) && c.Guarantees.IsReclaimable(j) && pr.ledger.Share(c.Guarantees.MinimumUse(j)) > 0
}

// fitsBriefly reports whether a job lacks no resources now, but only its turn.
func (r *request) fitsBriefly() bool {
	return !slices.ContainsFunc(r.job.Queries, func(q *fit.Query) bool {
		_, fits := r.cycle.Finder.AtWithLimit(q, r.cycle.Now, MinHole)
		return !fits
	})
}

// rebalance lets a borrower take from the accounts that have borrowed more.
//
// Example: accounts A and B have equal guarantees and use them fully, and B has borrowed all 16 other GPUs. A job of A
// that needs 4 takes them from borrowers of B that have had their minimum run time for rebalancing.
func (r *request) rebalance() *eviction {
	c, j := r.cycle, r.job
	if !r.preemptor.mayRebalance(j) || r.fitsBriefly() {
		return nil
	}
	r.preemptor.spent.resorts += len(r.preemptor.allVictims())
	var cl cycle.Claim
	settled := max(c.Now, r.preemptor.lastDeparture()+view.Overrun) // when all that have preempted are to run
	if charge := c.Guarantees.ExpectedCharge(j, settled, cycle.AnyCharge); charge != nil {
		cl.Claim = c.Guarantees.Ledger.ClaimToSurplus(charge)
	}
	return r.preemptor.newEvictionSearch(j, cl, OnlyNow, r.before).find()
}
