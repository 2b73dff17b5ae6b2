package sched

import (
	"slices"

	"muster/job"
	"muster/partition/placement"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/preempt"
)

// A job that names several partitions has a queue entry for each, and keeps only its earliest reservation.

// withdrawOtherPartition releases the reservation that a job has in an earlier partition, which
// may share nodes with this one. mergePartition restores it if it remains the better choice.
func (bf *backfiller) withdrawOtherPartition(j *cycle.Candidate) {
	if p := j.Progress; p != nil && p.Best != nil {
		p.Withdrawn = bf.cancelReservation(p.Best)
	}
}

// unbookOwnReservation takes a job's reservation in an earlier partition off its guarantee, where it would leave no
// room for the job itself, and returns a function that undoes that. p may be nil.
func (bf *backfiller) unbookOwnReservation(p *cycle.JobProgress) (undo func()) {
	if p == nil || p.Best == nil || p.Best.Reserved == nil || p.Best.Reserved[0].Charge == nil {
		return func() {}
	}
	return bf.cycle.Guarantees.Ledger.Unbook(p.Best.Reserved[0].Charge)
}

// mergePartition adds the outcome in one partition to a job's progress. Only the earliest
// reservation remains.
func (bf *backfiller) mergePartition(j *cycle.Candidate, reasons []job.PendingReason) {
	p := j.Progress
	p.Evaluated++
	previous := p.Withdrawn
	improves := j.Reserved != nil && (previous == nil || j.Reserved[0].Slot.Start < previous[0].Start)
	if improves && previous != nil && bf.hasDisplacedInto(p, &previous[0], j.Reserved[0]) {
		improves = false
	}
	if improves {
		p.Withdrawn = nil
		p.Best = j
		p.BestSince = len(bf.cycle.Timetable.All)
		p.Reasons = cycle.JoinReasons(reasons, p.Reasons)
		return
	}
	p.Reasons = cycle.JoinReasons(p.Reasons, reasons)
	bf.restoreOtherPartition(j)
}

// restoreOtherPartition undoes withdrawOtherPartition, at the cost of any reservation in this partition.
func (bf *backfiller) restoreOtherPartition(j *cycle.Candidate) {
	p := j.Progress
	if p == nil || p.Withdrawn == nil {
		return
	}
	previous := p.Withdrawn
	p.Withdrawn = nil
	bf.cancelReservation(j)
	// Tasks that started in this partition may have used up the throttle or taken the resources.
	if j.Tasks > 0 && bf.cycle.Finder.FirstBlocked(p.Best.Queries, previous) < 0 {
		p.Best.Task = j.Task
		bf.reserve(p.Best, previous)
	} else {
		p.Best = nil
	}
}

// hasDisplacedInto reports whether the earlier reservation of a job in another partition may be possible
// only because its current reservation has pushed back a job that is queued between the two partitions.
// If the job moved, the next cycle would move that job forward again and postpone the new promise.
func (bf *backfiller) hasDisplacedInto(p *cycle.JobProgress, current *fit.Slot, earlier *cycle.Booking) bool {
	gap := current.Start - earlier.Slot.End
	return slices.ContainsFunc(bf.cycle.Timetable.All[p.BestSince:], func(b *cycle.Booking) bool {
		if b.Kind != cycle.BookedPlanned || b.Job == earlier.Job || b.Slot.End <= current.Start {
			return false
		}
		spansBoth := b.Slot.End-b.Slot.Start > gap
		return spansBoth && mayUseNodesOf(b.Query, current) && mayUseNodesOf(b.Query, &earlier.Slot)
	})
}

// mayUseNodesOf reports whether a query allows any node of a slot.
func mayUseNodesOf(q *fit.Query, s *fit.Slot) bool {
	return slices.ContainsFunc(s.Nodes, func(a placement.Assignment) bool { return q.Nodes.Mask.Has(a.Candidate) })
}

// finishPartitions runs after a job's last partition. The job preempts in the first partition where
// that helps, so no job is preempted for one that has room elsewhere.
func (bf *backfiller) finishPartitions(p *cycle.JobProgress, task uint32) {
	rebook := bf.unbookOwnReservation(p)
	p.Eligible = slices.DeleteFunc(p.Eligible, func(j *cycle.Candidate) bool { return !bf.preemptor.MayHelp(j) && p.Best != nil })
	rebook()
	if len(p.Eligible) == 0 {
		return
	}
	var slots []fit.Slot
	if p.Best != nil {
		slots = bf.cancelReservation(p.Best)
	}
	if j, sooner := bf.preemptInAny(p.Eligible, task, slots); sooner != nil {
		p.Best = j
		slots = sooner
	}
	if slots != nil {
		bf.reserve(p.Best, slots)
	} else if bf.mayReserve(p.Eligible[0], 0) {
		bf.reserveAtHorizon(p.Eligible[0])
	}
}

// preemptInAny preempts in the first partition in which that gives a sooner start than planned. A
// partition in which the job can preempt now comes before one in which it has to wait.
func (bf *backfiller) preemptInAny(partitions []*cycle.Candidate, task uint32, planned []fit.Slot) (*cycle.Candidate, []fit.Slot) {
	for _, timing := range []preempt.Timing{preempt.OnlyNow, preempt.SearchLater} {
		for _, j := range partitions {
			j.Task = task
			if sooner := bf.preempt(j, planned, timing); sooner != nil {
				return j, sooner
			}
		}
	}
	return nil, nil
}
