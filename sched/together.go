package sched

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/limits"
)

// A heterogeneous job starts with all its components or not at all. No two of them are
// on one node, as in Slurm.

// lookTogether judges all components of a heterogeneous job. Each uses the first
// partition of its list.
func (c *cycle) lookTogether(w *PendingJob, p *pin) (Diagnosis, bool) {
	trials := make([]*trial, len(w.Parts))
	var whys []PendingReason
	for i, p := range w.Parts {
		part := -1
		if len(p.Job.Request.Partitions) > 0 {
			part = c.view.partition(p.Job.Request.Partitions[0])
		}
		one := PendingJob{Job: p.Job, Class: p.Class}
		whys = append(whys, c.rules(&one, part)...)
		resv, not := c.reservation(p.Job, part)
		whys = append(whys, not...)
		if part >= 0 {
			c.waitsForSwitches = c.patient(p.Job)
			trials[i] = c.trialOf(p.Class, part, resv)
			c.waitsForSwitches = false
		}
	}
	if len(whys) > 0 {
		return Diagnosis{Reasons: whys}, false
	}
	spots, stuck := c.allNow(trials, p)
	if spots != nil {
		if why, ok := c.startAll(w, trials, spots, p); !ok {
			return Diagnosis{Reasons: []PendingReason{why}}, false
		}
		return Diagnosis{}, true
	}
	v := Diagnosis{}
	c.planAll(w, trials, p, &v)
	if !c.budget.SkipReasons {
		v.Reasons = c.reasons.why(trials[stuck], v.Planned != 0)
	}
	return v, false
}

// allNow gives all components room at once. Those with a promise get the promised
// nodes when it is due, else what disturbs no promise, unless jobs ahead have taken their room.
func (c *cycle) allNow(trials []*trial, p *pin) (spots []spot, stuck int) {
	if p == nil || !c.isAllFree(p) {
		return c.allAt(trials, c.now)
	}
	if p.start <= c.now {
		return c.allKept(p)
	}
	c.kept.careful = true
	defer func() { c.kept.careful = false }()
	if spots, stuck = c.allAt(trials, c.now); spots != nil {
		return spots, stuck
	}
	if slices.ContainsFunc(p.trials, func(own *trial) bool { return own.after > c.now }) { // promised for after its wait for switches
		return nil, stuck
	}
	return c.allAt(p.trials, c.now)
}

// isAllFree tells whether each component still has the room that it was promised.
func (c *cycle) isAllFree(p *pin) bool {
	for i := range p.kept {
		if !c.free(p.trials[i], &p.kept[i]) {
			return false
		}
	}
	return true
}

// mostTurns bounds the orders in which the components of a job are placed.
const mostTurns = 4

// inSomeOrder tries orders of some components. try returns the place in the order of one that found no room beside
// those before it, which then goes first; 0 if all found room, or if the first found none.
func inSomeOrder(components int, try func(order []int) (stuck int)) {
	order := make([]int, components)
	for i := range order {
		order[i] = i
	}
	for range min(mostTurns, components) {
		at := try(order)
		if at == 0 {
			return
		}
		i := order[at]
		copy(order[1:at+1], order[:at])
		order[0] = i
	}
}

// allAt gives all components room from one moment on, or none: then it tells which component found none.
func (c *cycle) allAt(trials []*trial, start job.Time) (spots []spot, stuck int) {
	stuck = -1
	inSomeOrder(len(trials), func(order []int) (at int) {
		if spots, at = c.allInOrder(trials, order, start); stuck < 0 {
			stuck = order[at]
		}
		return at
	})
	return spots, stuck
}

// allInOrder is allAt for one order; at is the place in it of the component that found no room.
func (c *cycle) allInOrder(trials []*trial, order []int, start job.Time) (spots []spot, at int) {
	defer func() { c.others = bitset.Set{} }()
	spots = make([]spot, len(trials))
	for at, i := range order {
		s, ok := c.at(trials[i], start, trials[i].limit, false)
		if !ok {
			for _, k := range order[:at] {
				c.take(&spots[k], 1)
			}
			return nil, at
		}
		c.take(&s, -1)
		c.keepOff(&s)
		spots[i] = s
	}
	return spots, 0
}

// keepOff keeps the components that are still to be placed off the nodes of one.
func (c *cycle) keepOff(s *spot) {
	for _, x := range s.placed {
		c.others.Add(x.Candidate)
	}
}

// startAll starts the components in the room that was taken for them, or gives that back.
func (c *cycle) startAll(w *PendingJob, trials []*trial, spots []spot, p *pin) (PendingReason, bool) {
	runs, why := c.runsOf(w, trials, spots)
	if c.ledger != nil && why.Reason == job.ReasonNone {
		why = c.charge(runs, nil)
	}
	if why.Reason != job.ReasonNone {
		for k := range spots {
			c.take(&spots[k], 1)
		}
		return why, false
	}
	for i, r := range runs {
		c.holdings.occupy(&spots[i], r.Alloc)
		c.noteStart(r.Job.ID, &spots[i], p)
		c.started(Start{Job: r.Job.ID, Task: job.NoTask, Alloc: *r.Alloc, Limit: r.Limit})
	}
	return PendingReason{}, true
}

// runsOf names the cores and devices of each component, or says why one may not start.
func (c *cycle) runsOf(w *PendingJob, trials []*trial, spots []spot) ([]limits.Run, PendingReason) {
	var runs []limits.Run
	for i, t := range trials {
		a, ok := c.holdings.allocation(t, &spots[i])
		if !ok {
			return nil, PendingReason{job.ReasonResources, "cores or GRES that should be free are still allocated"}
		}
		if why := c.outOfTurn(t, &spots[i]); why.Reason != job.ReasonNone {
			return nil, why
		}
		j := w.Parts[i].Job
		if why := c.takesSockets(j.ID, t, &spots[i], &a); why.Reason != job.ReasonNone {
			return nil, why
		}
		runs = append(runs, limits.Run{Job: j, Alloc: &a, Limit: c.view.startLimit(j, t.part, c.now, spots[i].limit)})
	}
	return runs, PendingReason{}
}

// planAll keeps room for all components: at the promised moment or a better one, or
// else at the earliest common one; or others make room for them sooner.
func (c *cycle) planAll(w *PendingJob, trials []*trial, p *pin, v *Diagnosis) {
	var spots []spot
	if c.mayPlan() && c.foresees(w.Job, w.payer(), trials[0].part.Name) {
		if spots = c.keepAll(w, trials, p); spots == nil {
			spots = c.allOnSomeSwitches(w, trials, never)
		}
		if spots != nil {
			c.notePlanned()
		}
	}
	if better := c.preemptor.roomForAll(w, trials, spots); better != nil {
		spots = better
	}
	if spots == nil {
		c.keepTurn(w.Job, trials...)
		return
	}
	if c.looksAgain() {
		c.promises.planned = append(c.promises.planned, plannedJob{entry: c.balancing.looking, pin: p, trials: trials, spots: spots})
	}
	v.Planned = spots[0].start
	for i := range spots {
		id := w.Parts[i].Job.ID
		v.Nodes = append(v.Nodes, c.view.nodeIDs(spots[i].placed)...)
		c.give(id, job.NoTask, trials[i], &spots[i])
		c.noteTaking(id, &spots[i], p)
	}
}

// keepAll keeps a promise or betters it; nil if there is none or it cannot be kept.
func (c *cycle) keepAll(w *PendingJob, trials []*trial, p *pin) []spot {
	if p == nil {
		return nil
	}
	c.kept.careful = true
	spots := c.allOnSomeSwitches(w, trials, p.start)
	c.kept.careful = false
	if spots != nil {
		return spots
	}
	spots, stuck := c.allKept(p)
	if spots == nil {
		c.promises.find(w.Job.ID).cause = c.blame(p.trials[stuck], p.start)
	}
	return spots
}

// allKept takes the room of a promise, or tells which component's is not free.
func (c *cycle) allKept(p *pin) (spots []spot, stuck int) {
	for i := range p.kept {
		if !c.free(p.trials[i], &p.kept[i]) {
			for k := range spots {
				c.take(&spots[k], 1)
			}
			return nil, i
		}
		if c.sharded && p.start <= c.now {
			c.offerShards(p.trials[i], &p.kept[i])
		}
		c.take(&p.kept[i], -1)
		spots = append(spots, p.kept[i])
	}
	return spots, 0
}

// allSoonest finds the earliest common moment from one and before another, and takes the room then.
func (c *cycle) allSoonest(trials []*trial, from, before job.Time) []spot {
	for _, t := range trials {
		try := *t
		s, ok := c.soonest(&try)
		if !ok {
			return nil
		}
		from = max(from, s.start)
	}
	var found []spot
	search := moments{finder: c.finder, trials: trials, before: min(before, c.horizon())}
	skip := func(from job.Time) job.Time { return from }
	fits := func(start job.Time) bool {
		spots, _ := c.allAt(trials, start)
		for i := range spots {
			c.take(&spots[i], 1)
			found = spots
		}
		return spots != nil
	}
	if search.earliest(from, skip, fits) == never {
		return nil
	}
	for i := range found {
		c.take(&found[i], -1)
	}
	return found
}
