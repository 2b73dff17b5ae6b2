package preempt

import (
	"muster/accounting"
	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/quota"
	"muster/sched/view"
)

// MinHole is the shortest run for which a job is started in the hole before a backfill reservation. Slurm tests the jobs of
// a NoReserve QOS with the same time.
const MinHole job.Minutes = 1

// Filler is a pending job that may be started in a hole, only to be preempted.
type Filler struct {
	cycle     *cycle.State
	preemptor *Preemptor
	job       *cycle.Candidate
	victim    *victim // that it would be
}

// AsFiller returns nil unless a job would return to the queue after its preemption, or its QOS is meant for scavenging.
func (pr *Preemptor) AsFiller(j *cycle.Candidate) *Filler {
	v := pr.asVictim(j.Pending.Job, j.Queries[0].Target.Partition)
	qos := pr.view.QOS(j.Pending.Job.QOS)
	wouldRequeue := !v.noRequeue && (v.wantsRequeue || v.twin != nil)
	isScavenger := qos != nil && qos.Flags.Has(accounting.NoReserve)
	if wouldRequeue || isScavenger {
		return &Filler{cycle: pr.cycle, preemptor: pr, job: j, victim: v}
	}
	return nil
}

// PreemptingHolders returns the reservations among bookings whose jobs could preempt the filler
// on the nodes of s, without starting late.
func (f *Filler) PreemptingHolders(s fit.Slot, bookings []*cycle.Booking) []*cycle.Booking {
	c := f.cycle
	j, filler := f.job, f.victim
	var charge *quota.Job
	if c.Guarantees.ApplyTo(j) {
		charge = c.Guarantees.ChargeOf(j, j.Queries, []fit.Slot{s})
	}
	// The job may be a borrower now, but covered once other jobs of its account have ended.
	borrowsAt := func(b *cycle.Booking, cl quota.Claim) bool {
		return c.Guarantees.Ledger.MayTake(cl, b.Slot.Start, charge)
	}
	var holders []*cycle.Booking
	for _, b := range bookings {
		isReservation := b.Kind == cycle.BookedPlanned || b.Kind == cycle.BookedOpenEnded
		if !isReservation || !b.Claim.Exists() && !c.View.Preempts() || !b.MayPreemptLater() {
			continue
		}
		isInTime := func(v *victim) bool {
			return v != nil && max(v.earliestEnd(c.Now), v.endIfPreemptedAt(view.EndOf(c.Now, MinHole))) <= b.Slot.Start
		}
		isOwn := b.Job.Info.Subject.Account == j.Account()
		byPolicy := c.View.Preempts() && !filler.suspends && f.preemptor.mayPreempt(f.preemptor.RankOf(b.Job.Job, b.Query), filler)
		var preempts bool
		if byPolicy && (charge == nil || isOwn || borrowsAt(b, quota.Claim{})) {
			preempts = isInTime(filler)
		} else {
			preempts = charge != nil && !isOwn && b.Claim.Exists() && isInTime(filler.twin) && borrowsAt(b, b.Claim.Claim)
		}
		// A padded reservation changes its size with the jobs beside it, so it has no definite hole.
		if preempts && !c.Finder.IsPadded(b.Query, &b.Slot) {
			holders = append(holders, b)
		}
	}
	return holders
}
