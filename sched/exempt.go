package sched

import (
	"slices"
	"sort"

	"muster/job"
)

// mostForeseen is for how many jobs a plan looks ahead to the ends of exempt times. Each costs several
// searches for victims.
const mostForeseen = 16

// preemptLater plans a job for when enough running ones are no longer exempt from preemption, if that is
// sooner than it was planned. Nobody is preempted yet.
func (pr *preemptor) preemptLater(w waiter, planned *spot) (spot, bool) {
	if !pr.view.preempts() || planned == nil && !pr.mayPlan() || pr.foreseen == mostForeseen || !w.trial.mayPreempt() {
		return spot{}, false
	}
	if len(pr.preemptableBy(w.job.QOS, w.trial, false).exempt) == 0 || pr.never(w.trial) != nil || !pr.foresees(w.job, w.payer, w.trial.part.Name) {
		return spot{}, false
	}
	pr.foreseen++
	return pr.replan(w, planned, pr.foresee)
}

// foresee is preempt at the first end of an exempt time at which that makes room.
func (pr *preemptor) foresee(w waiter, planned *spot) (spot, bool) {
	before := never
	if planned != nil {
		before = planned.start
	}
	r := pr.preemptableFor(w.job, w.trial, false)
	all := slices.DeleteFunc(slices.Concat(r.list, r.exempt), func(v *victim) bool { return v.gone || v.parked })
	slices.SortFunc(all, byPrice)
	var times []job.Time
	for _, v := range all {
		if pr.now < v.exempt && v.exempt < before {
			times = append(times, v.exempt)
		}
	}
	slices.Sort(times)
	times = slices.Compact(times)
	var chosen []*victim
	var best spot
	first := sort.Search(len(times), func(i int) bool { // the last success is the earliest
		some, s, ok := pr.makeRoomAt(times[i], w.trial, all)
		if ok {
			chosen, best = some, s
		}
		return ok
	})
	if own := pr.withinPromise(w.job.ID, w.trial); own != nil && first < len(times) {
		// Room that has come free since would be cheaper, but may have been made for another job.
		if some, s, ok := pr.makeRoomAt(times[first], own, all); ok && s.start <= best.start {
			chosen, best = some, s
		}
	}
	if best.placed == nil || best.start >= before || pr.view.late(w.job, w.trial.partAt, best.start) {
		return spot{}, false
	}
	if !pr.withinLimits(w.job, w.trial, &best) {
		return pr.onFewer(w, &best, planned, pr.foresee)
	}
	pr.yield(chosen, &best, 1)
	pr.surplus.open(chosen, &best)
	pr.notePreempted(slices.DeleteFunc(all, func(v *victim) bool {
		return !slices.ContainsFunc(chosen, func(c *victim) bool { return c.job == v.job })
	}))
	return best, true
}

// makeRoomAt is makeRoom at a later time, of copies of those victims that are not exempt then. It settles for the
// first set that suffices, and leaves the plan's looks to the jobs that can preempt now.
func (pr *preemptor) makeRoomAt(when job.Time, t *trial, all []*victim) ([]*victim, spot, bool) {
	r := &preemptable{soonest: when}
	for _, v := range all {
		if v.exempt <= when {
			later := *v
			later.ends = v.goneBy(when + overdue) // no plan is made at that very moment
			r.list = append(r.list, &later)
		}
	}
	r.left = len(r.list)
	looks, bargained, try := pr.yieldLooks, pr.bargained, *t
	defer func() { pr.yieldLooks, pr.bargained = looks, bargained }()
	pr.bargained = mostBargained
	return pr.makeRoom(&try, r, never)
}
