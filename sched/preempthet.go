package sched

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/limits"
)

// roomForAll makes room for all components of a heterogeneous job at once, in place of where
// it was planned (nil: nowhere): running jobs end for it, none is suspended. It lists them in
// the plan and takes the room that the components get; nil if that helps nothing.
func (pr *preemptor) roomForAll(w *PendingJob, trials []*trial, planned []spot) []spot {
	for i, t := range trials {
		if !t.mayPreempt() || !pr.view.preempts() || i == 0 && !pr.mayGain(w.Parts[0].Job.QOS, t) {
			return nil
		}
	}
	before := never
	if planned != nil {
		if before = planned[0].start; pr.isCleared(w.Job.ID, before) {
			return nil
		}
	}
	for i := range planned {
		pr.take(&planned[i], 1)
	}
	var chosen []*victim
	var ready job.Time
	inSomeOrder(len(trials), func(order []int) (stuck int) {
		chosen, ready, stuck = pr.inTurn(w, offGrid(trials), order, before)
		return stuck
	})
	if len(chosen) > 0 && ready < before && !pr.view.late(w.Job, trials[0].partAt, ready) {
		all := spot{start: ready, end: endOf(ready, longest(trials))}
		pr.yield(chosen, &all, 1)
		if spots, _ := pr.allAt(offGrid(trials), ready); spots != nil {
			for _, v := range chosen {
				pr.plan.Preempt = append(pr.plan.Preempt, Preemption{Victim: v.job.ID, Attempt: v.job.Attempt, For: w.Job.ID, Requeue: v.requeue(), Grace: uint32(v.grace / 1000)})
			}
			pr.notePreempted(chosen)
			return spots
		}
		pr.yield(chosen, &all, -1)
	}
	for i := range planned {
		pr.take(&planned[i], -1)
	}
	return nil
}

// inTurn finds out who would have to go for one component after the other, each beside those
// before it, and when the last of them would be gone. It leaves the room as it was. No victims
// means that there is no room for all, or that nobody need go. order and stuck are those of inSomeOrder.
func (pr *preemptor) inTurn(w *PendingJob, trials []*trial, order []int, before job.Time) (chosen []*victim, ready job.Time, stuck int) {
	type turn struct {
		gone []*victim
		spot spot
	}
	var turns []turn
	var runs []limits.Run
	defer func() { pr.others = bitset.Set{} }()
	fits := true
	ready = pr.now
	for _, i := range order {
		t, next := trials[i], turn{}
		if next.spot, fits = pr.at(t, ready, t.limit, false); !fits { // those chosen so far may leave room
			next.gone, next.spot, fits = pr.makeRoom(t, pr.preemptableFor(w.Parts[i].Job, t, false).leaving(), before)
		}
		if fits && pr.ledger != nil {
			runs = append(runs, pr.runOf(w.Parts[i].Job, t, &next.spot))
			fits = pr.allWithinLimits(slices.Clone(runs), max(ready, next.spot.start))
		}
		if !fits {
			break
		}
		pr.yield(next.gone, &next.spot, 1)
		pr.take(&next.spot, -1)
		pr.keepOff(&next.spot)
		for _, v := range next.gone {
			v.gone = true
		}
		turns = append(turns, next)
		chosen, ready = append(chosen, next.gone...), max(ready, next.spot.start)
	}
	for _, x := range slices.Backward(turns) {
		pr.take(&x.spot, 1)
		pr.yield(x.gone, &x.spot, -1)
		for _, v := range x.gone {
			v.gone = false
		}
	}
	if !fits {
		return nil, never, len(turns)
	}
	return chosen, ready, 0
}

// leaving are the preemptable jobs that would end, by themselves: what is found out about them while
// others have taken room does not hold afterwards.
func (r *preemptable) leaving() *preemptable {
	own := &preemptable{soonest: r.soonest}
	for _, v := range r.list {
		if !v.suspends && !v.gone {
			own.list = append(own.list, v)
		}
	}
	own.left = len(own.list)
	return own
}

// offGrid are trials of the same classes that look at each node: the grid does not know of
// room that is only wished for.
func offGrid(trials []*trial) []*trial {
	out := make([]*trial, len(trials))
	for i, t := range trials {
		try := *t
		try.rows, try.vain = nil, nil
		out[i] = &try
	}
	return out
}

// longest is the highest limit of some trials.
func longest(trials []*trial) job.Minutes {
	limit := job.Minutes(0)
	for _, t := range trials {
		limit = max(limit, t.limit)
	}
	return limit
}
