package preempt

import (
	"slices"

	"muster/job"
	"muster/sched/cycle"
	"muster/sched/view"
)

// evict takes the resources of an eviction's victims for a job. It preempts those whose grace time must
// begin now, and sets the alarm for the others.
func (pr *Preemptor) evict(j *cycle.Candidate, e *eviction) {
	s := &e.slots[0]
	j.HasEviction = true
	pr.yield(e.victims, s.End)
	var suspended, gone []*victim
	for _, v := range e.victims {
		v.cause = e.causeOf(v, j)
		due := max(s.Start-v.grace-view.Overrun, v.exemptUntil)
		switch {
		case e.isLater && (due > pr.now || v.suspends):
			pr.cycle.Alarm.Set(due)
			pr.reclaimers[j.ID()] = pr.reclaimers[j.ID()] || v.byGuarantee
		case v.suspended:
			suspended = append(suspended, v)
		case v.suspends && v.endsBy(s.Start):
			// If it were suspended, it would keep memory and GRES that the job counts on.
		default:
			pr.addPreemption(v, j)
		}
		isOnlyEarmarked := !v.signalled && !v.suspends
		if isOnlyEarmarked && pr.ledger != nil && s.Start > pr.cycle.ReclaimDeadline() {
			pr.shorten(v, j.ID())
		} else {
			gone = append(gone, v)
		}
	}
	pr.handOverCores(suspended)
	pr.markGone(gone, j.ID(), s)
	for i := range e.restarts {
		pr.finder.Reserve(&e.restarts[i])
	}
}

// causeOf returns the rule by which a victim of the eviction goes for a job.
func (e *eviction) causeOf(v *victim, j *cycle.Candidate) job.PreemptCause {
	switch {
	case slices.Contains(e.moved, v):
		return job.PreemptedToMove
	case !v.byGuarantee || v.job.Account == j.Pending.Job.Account:
		return job.PreemptedByRank
	case e.rebalances:
		return job.PreemptedToRebalance
	}
	return job.PreemptedToReclaim
}

func (pr *Preemptor) addPreemption(v *victim, j *cycle.Candidate) {
	pr.preemptors[j.ID()] = true
	v.signalled = true
	if v.isPart() {
		pr.addShrink(v, j.ID())
		return
	}
	grace := uint32(v.grace / view.Second)
	if v.savesInKillWait {
		grace = 0
	}
	pr.Preemptions = append(pr.Preemptions, Preemption{
		Victim:  v.job.ID,
		Attempt: v.job.Attempt.Number,
		For:     j.ID(),
		Cause:   v.cause,
		Suspend: v.suspends,
		Requeue: !v.suspends && v.requeues(),
		Grace:   grace,
	})
}

// addShrink adds a part of an elastic job to the plan.
func (pr *Preemptor) addShrink(v *victim, preemptor job.ID) {
	change := v.job.NewReshape(job.Shrink, nil)
	change.Grace, change.Cause, change.For = uint32(v.grace/view.Second), v.resizeCause(), preemptor
	for i := range v.shares {
		change.Leave = append(change.Leave, pr.view.Nodes[v.shares[i].node].Host.Node.ID)
	}
	pr.cycle.AddReshape(change)
}

func (v *victim) resizeCause() job.ResizeCause {
	switch {
	case v.cause != job.PreemptedByRank:
		return job.ResizeReclaim
	case v.tenure == job.Grown:
		return job.ResizeTakeBack
	}
	return job.ResizePreemption
}
