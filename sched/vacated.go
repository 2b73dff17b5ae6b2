package sched

import (
	"slices"

	"muster/job"
)

// A job does not start in what is promised to one behind it. When that one then moves, the room is free after
// all. Most often it can wait for the next plan, but with qos_tier no job of a lower tier may get it first.

// plannedJob is a job with the room that a plan keeps for it.
type plannedJob struct {
	waiter
	entry *entry
	spot  *spot
}

// mayLookAgain notes a job that has got a planned start, for offerVacated.
func (c *cycle) mayLookAgain(w waiter, s *spot) {
	if c.promises != nil && c.view.qosTiered() && s != nil && !w.job.IsArrayRest() {
		c.promises.planned = append(c.promises.planned, plannedJob{w, c.balancing.looking, s})
	}
}

// offerVacated starts those of the jobs looked at so far that have room since promises have moved. Each of them
// vacates room in turn.
func (c *cycle) offerVacated() {
	k := c.promises
	if k == nil || len(k.planned) == 0 {
		return
	}
	again := slices.ContainsFunc(k.list, func(p promised) bool {
		return p.pin != nil && p.pin.done && (!p.started || p.Start > c.now) && c.given[p.Job].Start != p.Start
	})
	for again {
		again = false
		for i := range k.planned {
			if c.spent() || c.hasAllStarts() {
				return
			}
			again = c.startInstead(&k.planned[i]) || again
		}
	}
}

// startInstead starts a job now in place of its planned start, if that disturbs no other.
func (c *cycle) startInstead(x *plannedJob) bool {
	id, t := x.job.ID, x.trial
	if _, waits := c.given[id]; !waits || c.soonestIn(t.resv) > c.now || c.hasPreempted(id) {
		return false
	}
	if wait := job.Minutes((x.spot.start - c.now) / 60_000); wait > 0 { // most fail here, before any line is changed
		if _, ok := c.at(t, c.now, min(wait, t.limit), false); !ok {
			return false
		}
	}
	c.balancing.looking = x.entry
	c.take(x.spot, 1)
	s, ok := c.carefully(func() (spot, bool) { return c.at(t, c.now, t.limit, false) })
	if ok {
		_, ok = c.startAt(x.job, x.task, t, &s, x.pin)
	}
	if !ok {
		c.take(x.spot, -1)
		return false
	}
	c.plan.Verdicts = slices.DeleteFunc(c.plan.Verdicts, func(v Verdict) bool { return v.Job == id })
	return true
}

// hasPreempted tells whether this plan makes room for a job.
func (c *cycle) hasPreempted(id job.ID) bool {
	for i := range c.plan.Preempt {
		if c.plan.Preempt[i].For == id {
			return true
		}
	}
	return false
}
