package sched

import (
	"slices"

	"muster/job"
	"muster/sched/fit"
	"muster/sched/profile"
	"muster/sched/view"
)

// A job that cannot preempt its way in now may be able to later, when exempt times are over or jobs
// that it may not preempt have ended. It is planned for that time. Its victims are earmarked in
// every cycle, and signalled one grace time before its start.

// maxLaterSearches is the number of jobs per cycle for which that time is searched. Each search
// reads the timelines of all nodes.
const maxLaterSearches = 16

// preemptLater plans a job for the first time before the given one at which preemption makes it fit.
func (c *cycle) preemptLater(j *candidate, q *fit.Query, before job.Time, maySearch bool) (fit.Slot, bool) {
	pr := c.preemptor
	set := pr.victimsOf(j.pending.Job, j.claim.strength, q, false)

	// Stay on the promised nodes. Others may be cheaper only because they were freed for another job.
	var victims []*victim
	var best fit.Slot
	found := false
	if p := j.promisedTask(0); p != nil && c.now < p.Start && p.Start < before {
		nodes := c.nodeSetOf(p)
		onPromised := slices.DeleteFunc(laterVictims(set), func(v *victim) bool { return !v.isOn(nodes) })
		victims, best, found = pr.findVictimsAt(p.Start, q.OnNodes(nodes.Has), onPromised)
	}
	if found {
		before = best.Start
	}
	if maySearch && pr.laterSearches < maxLaterSearches {
		pr.laterSearches++
		all := laterVictims(set)
		if start := c.earliestWithout(all, q, before); start != view.Never {
			if some, s, ok := pr.findVictimsAt(start, q, all); ok {
				victims = some
				best = s
				found = true
			}
		}
	}
	if !found || c.view.MissesDeadline(j.pending.Job, q.Target.Partition, best.Start) || !c.claimCovers(j, q, &best, victims) {
		return fit.Slot{}, false
	}
	if !c.limitsAllowSlot(j, q, &best) {
		if narrow := c.narrowToLimits(j.pending, q, &best); narrow != nil {
			return c.preemptLater(j, narrow, before, maySearch)
		}
		return fit.Slot{}, false
	}
	c.preemptInTime(j, victims, &best)
	return best, true
}

// laterVictims returns the victims of a set that can be earmarked, by ascending cost. Suspension takes
// no time, so it is planned ahead only to wait for exempt times.
func laterVictims(set *victimSet) []*victim {
	return slices.DeleteFunc(set.available(), func(v *victim) bool { return v.suspends && len(set.exempt) == 0 })
}

// earliestWithout returns the first time before the given one at which a job fits if all the victims
// are preempted as soon as they may be, or Never.
func (c *cycle) earliestWithout(victims []*victim, q *fit.Query, before job.Time) job.Time {
	pr := c.preemptor
	var leaving []*victim
	soonest := view.Never
	for _, v := range victims {
		if end := v.earliestEnd(c.now); end < before {
			leaving = append(leaving, v.endingAt(end))
			soonest = min(soonest, end)
		}
	}
	if leaving == nil {
		return view.Never
	}
	defer pr.release(leaving)()
	// These searches share one budget of their own.
	defer func(steps int) { c.profile.Steps = steps }(c.profile.Steps)
	w := profile.Window{From: soonest, Before: min(before, c.profile.Horizon())}
	if c.budget.Steps > 0 {
		w.MaxSteps = c.profile.Steps + max(1, c.budget.Steps/maxLaterSearches)
	}
	s, ok := c.finder.Earliest(c.finder.Reconsider(q), w)
	if !ok {
		return view.Never
	}
	return s.Start
}

// preemptInTime takes the resources of victims for a job's slot. It preempts those whose grace time
// must begin now, and sets the alarm for the others.
func (c *cycle) preemptInTime(j *candidate, victims []*victim, s *fit.Slot) {
	pr := c.preemptor
	pr.yield(victims, s.End)
	for _, v := range victims {
		due := max(s.Start-v.grace-view.Overrun, v.exemptUntil)
		if due > c.now || v.suspends {
			c.alarm.set(due)
		} else {
			c.addPreemption(v, j)
		}
	}
	pr.markGone(victims, j.id(), s)
}

// earliestEnd returns when the victim's resources are free if it is preempted as soon as it may be.
func (v *victim) earliestEnd(now job.Time) job.Time {
	if v.exemptUntil <= now {
		return v.end
	}
	return v.endIfPreemptedAt(v.exemptUntil + view.Overrun) // no cycle runs at that very moment
}

// endingAt returns a copy of the victim that is gone at the given time.
func (v *victim) endingAt(end job.Time) *victim {
	later := *v
	later.original = v
	later.end = end
	return &later
}
