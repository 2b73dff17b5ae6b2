package sched

import (
	"slices"
	"strings"

	"muster/job"
	"muster/partition"
)

// A reservation with MaxStartDelay lends its nodes to jobs with --signal=R: that need no more notice than that
// (scontrol(1), sbatch(1)). Its own jobs preempt them, whatever their QOS, tier and exempt time.

// mayBorrow tells whether the jobs of a trial agree to make room for reservations.
func (t *trial) mayBorrow() bool { return t.resv == nil && t.class.Request.Signal.Resv }

// lendsTo tells whether a job of a trial may have the nodes of a reservation. None may while jobs wait for it: a
// borrower that is ahead of them in the queue would be planned before them.
func (f *finder) lendsTo(r *partition.Reservation, t *trial) bool {
	if !t.mayBorrow() || !r.LendsTo(t.class.Request) || !f.view.preempts() {
		return false
	}
	if f.awaited == nil {
		f.awaited = map[string]bool{}
		for i := range f.view.Pending {
			if j := f.view.Pending[i].Job; j.Request.Reservation != "" && !j.Hold.IsHeld() {
				for name := range strings.SplitSeq(j.Request.Reservation, ",") {
					f.awaited[name] = true
				}
			}
		}
	}
	return !f.awaited[r.Name]
}

// noteBorrowed notes the reservations of which a job, which is or is part of a victim, has borrowed a node.
func (pr *preemptor) noteBorrowed(v *victim, j *job.Job, node int) {
	if pr.reserved == nil {
		return
	}
	for _, r := range pr.reserved[node] {
		if r.MaxStartDelay == 0 || !r.Active(pr.now) || !j.Request.Signal.Resv || j.Alloc.Reservation != "" || slices.Contains(v.lenders, r.Name) {
			continue
		}
		notice := job.Time(min(uint32(j.Request.Signal.Before), r.MaxStartDelay)) * 1000
		if v.lenders == nil || notice < v.notice {
			v.notice = notice
		}
		v.lenders = append(v.lenders, r.Name)
	}
}
