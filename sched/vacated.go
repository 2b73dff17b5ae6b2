package sched

import (
	"cmp"
	"slices"

	"muster/job"
)

// A job does not start in what is promised to one behind it. When that one then moves, the room is free after
// all. Most often it can wait for the next plan, but with qos_tier no job of a lower tier may get it first.

// plannedJob is a job with the room that a plan keeps for it.
type plannedJob struct {
	entry  *entry
	pin    *pin     // may be nil
	trials []*trial // one for each of its partitions, or of its components
	spots  []spot   // one for each of its planned tasks, or of its components
	tasks  int      // how many more may start
}

// looksAgain tells whether jobs that get a planned start are noted for offerVacated.
func (c *cycle) looksAgain() bool { return c.promises != nil && c.view.qosTiered() }

// mayLookAgain notes a job that is no heterogeneous one, as it waits in each of its partitions. first may be nil.
func (c *cycle) mayLookAgain(first *spot, further []spot, in ...waiter) {
	if !c.looksAgain() || first == nil {
		return
	}
	e := c.balancing.looking
	x := plannedJob{entry: e, pin: in[0].pin, spots: append([]spot{*first}, further...), tasks: 1}
	if w := &c.view.Pending[e.at]; w.Job.IsArrayMeta() {
		if x.tasks = in[0].tasks; e.state != nil {
			allowed, _ := c.tasks(w)
			x.tasks = min(allowed, w.Job.Array.Pending.Len()) - e.state.tasks
		}
	}
	for _, w := range in {
		x.trials = append(x.trials, w.trial)
	}
	c.promises.planned = append(c.promises.planned, x)
}

// offerVacated starts those of the jobs looked at so far that have room since promises have moved. Each of them
// vacates room in turn.
func (c *cycle) offerVacated() {
	k := c.promises
	if k == nil || len(k.planned) == 0 {
		return
	}
	again := slices.ContainsFunc(k.list, c.hasMoved)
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

// hasMoved tells whether a job that was looked at may have left room that it was promised.
func (c *cycle) hasMoved(p promised) bool {
	return p.pin != nil && p.pin.done && (p.pin.tasks != nil || (!p.started || p.Start > c.now) && c.given[p.Job].Start != p.Start)
}

// startInstead starts a job now in place of its planned start, if that disturbs no other.
func (c *cycle) startInstead(x *plannedJob) bool {
	w := &c.view.Pending[x.entry.at]
	if _, waits := c.given[w.Job.ID]; !waits || c.hasPreempted(w.Job.ID) {
		return false
	}
	if !slices.ContainsFunc(x.trials, func(t *trial) bool { return c.hasRoomUntil(t, x.spots[0].start) }) {
		return false // most fail here, before any line is changed
	}
	c.balancing.looking = x.entry
	c.takeAll(x.spots, 1)
	start := c.startTasksInstead
	if len(w.Parts) > 0 {
		start = c.startAllInstead
	}
	if !start(w, x) {
		c.takeAll(x.spots, -1)
		return false
	}
	return true
}

// hasRoomUntil tells whether a job of a trial has room from now until some time, or for as long as it needs.
func (c *cycle) hasRoomUntil(t *trial, end job.Time) bool {
	if c.soonestIn(t.resv) > c.now {
		return false
	}
	wait := job.Minutes((end - c.now) / 60_000)
	if wait == 0 {
		return true
	}
	_, ok := c.at(t, c.now, min(wait, cmp.Or(t.shortest, t.limit)), false)
	return ok
}

func (c *cycle) takeAll(spots []spot, sign int) {
	for i := range spots {
		c.take(&spots[i], sign)
	}
}

// startAllInstead starts a heterogeneous job whose planned room was given back.
func (c *cycle) startAllInstead(w *PendingJob, x *plannedJob) bool {
	spots, _ := c.allAt(x.trials, c.now)
	if spots == nil {
		return false
	}
	_, ok := c.startAll(w, x.trials, spots, x.pin)
	if ok {
		c.dropVerdict(w.Job.ID)
	}
	return ok
}

// startTasksInstead does the same for a plain job, or for as many tasks of an array as have room.
func (c *cycle) startTasksInstead(w *PendingJob, x *plannedJob) bool {
	j, old, before := w.Job, c.given[w.Job.ID], x.tasks
	task, planned := old.Task, x.trials[0]
	if last, started := x.entry.state.begun(); started > 0 {
		task = max(task, nextTask(j, last))
	}
	for _, t := range x.trials {
		if t.part.Name == old.Partition {
			planned = t
		}
		for x.tasks > 0 && !c.hasAllStarts() && c.startInVacated(j, task, t, x.pin) {
			if x.tasks--; j.IsArrayMeta() {
				task = nextTask(j, task)
			}
		}
	}
	switch {
	case x.tasks == before:
		return false
	case j.IsArrayMeta() && task != job.NoTask:
		c.planRest(w, x, task, planned)
	default:
		c.dropVerdict(j.ID)
	}
	return true
}

// startInVacated starts a job or task if it has room, whatever its class has found out before.
func (c *cycle) startInVacated(j *job.Job, task uint32, t *trial, p *pin) bool {
	s, ok := c.carefully(func() (spot, bool) {
		if s, ok := c.at(t, c.now, t.limit, false); ok {
			return s, true
		}
		return c.shorter(t)
	})
	if ok {
		_, ok = c.startAt(j, task, t, &s, p)
	}
	return ok
}

// planRest plans the tasks of an array from one on, after those before it have started instead.
func (c *cycle) planRest(w *PendingJob, x *plannedJob, task uint32, t *trial) {
	old := x.spots
	x.spots, c.tentative = nil, false
	for _, s := range old {
		if len(x.spots) < x.tasks && c.free(t, &s) {
			c.take(&s, -1)
			x.spots = append(x.spots, s)
		}
	}
	for len(x.spots) < min(x.tasks, len(old)) {
		s, ok := c.notBefore(t, old[len(old)-1].start, 0)
		if !ok {
			break
		}
		c.take(&s, -1)
		x.spots = append(x.spots, s)
	}
	v := c.dropVerdict(w.Job.ID)
	if v.Planned, v.Nodes = 0, nil; len(x.spots) > 0 {
		v.Planned, v.Nodes = x.spots[0].start, c.view.nodeIDs(x.spots[0].placed)
		c.give(w.Job.ID, task, t, &x.spots[0])
		c.giveFurther(w.Job, t, x.spots[1:])
	} else if x.tasks == 0 {
		_, v.Reasons = c.tasks(w)
	}
	c.verdict(v)
}

// dropVerdict takes the verdict of a job that has a planned start out of the plan.
func (c *cycle) dropVerdict(id job.ID) Diagnosis {
	v := Diagnosis{Job: id}
	if i := slices.IndexFunc(c.plan.Diagnoses, func(v Diagnosis) bool { return v.Job == id }); i >= 0 {
		v = c.plan.Diagnoses[i]
		c.plan.Diagnoses = slices.Delete(c.plan.Diagnoses, i, i+1)
	}
	return v
}
