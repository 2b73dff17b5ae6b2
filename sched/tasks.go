package sched

import (
	"cmp"
	"slices"

	"muster/job"
)

// The promise of an array lists all tasks that have a planned start (Promise.Further). Their room is kept from other
// jobs like that of any promise. But tasks are alike and start in order, so the array gives all of it up when it is
// looked at, and unless its first task simply stays, places them anew beside the promises behind it. Those make way only for a task that would else
// start later than promised, and only if the array has lost room.

// taskPin is the promise of a task behind the first.
type taskPin struct {
	task  uint32
	start job.Time
	trial *trial // on its nodes; nil if they cannot be had
	spot  spot
}

// taskPins are those of one array.
type taskPins struct {
	list []taskPin // by ascending task
	held bool      // the kept picture has their room taken
	lost bool      // some of the room is no longer free
}

// pinArrays pins the further tasks of some arrays, after all other promises of their tier. Those come last of which
// tasks have started since, in whichever part of their room.
func (c *cycle) pinArrays(arrays []*PendingJob) {
	for _, spent := range []bool{false, true} {
		for _, w := range arrays {
			if p := c.promises.find(w.Job.ID); p.isSpent(w.Job) == spent {
				p.pin.tasks = c.pinTasks(w, p)
			}
		}
	}
}

// pinTasks takes the room of the further tasks of a promise out of the kept picture. One whose room is taken
// gets that of a task which has started early: they may have traded places.
func (c *cycle) pinTasks(w *PendingJob, p *promised) *taskPins {
	pins := &taskPins{held: true, list: make([]taskPin, 0, len(p.Further))}
	var spare []*Promise
	if p.isSpent(w.Job) {
		spare = append(spare, p.Promise)
	}
	for i := range p.Further {
		if next := &p.Further[i]; next.isSpent(w.Job) {
			spare = append(spare, next)
		} else {
			x := taskPin{task: next.Task, start: max(next.Start, p.Start, c.now)}
			x.trial, x.spot = c.pinTask(w, p, *next)
			pins.list = append(pins.list, x)
		}
	}
	for i := range pins.list {
		x := &pins.list[i]
		for ; x.trial == nil && len(spare) > 0; spare = spare[1:] {
			x.trial, x.spot = c.pinTask(w, p, *spare[0])
		}
		pins.lost = pins.lost || x.trial == nil
	}
	return pins
}

// pinTask does so for one task. The trial is nil if its room cannot be had.
func (c *cycle) pinTask(w *PendingJob, of *promised, p Promise) (*trial, spot) {
	p.Job, p.Shape = of.Job, of.Shape
	t, _ := c.pinTrial(Part{Job: w.Job, Class: w.Class}, &p, of.pin.part)
	if t == nil {
		return nil, spot{}
	}
	s, cause := c.pinSpot(t, &p, max(p.Start, c.now))
	if cause != "" {
		return nil, spot{}
	}
	c.kept.hold(c.finder, &s, -1)
	return t, s
}

// unpinTasks gives their room back, and notes whether jobs ahead have taken some of it.
func (c *cycle) unpinTasks(pins *taskPins) {
	for i := range pins.list {
		if x := &pins.list[i]; x.trial != nil {
			c.kept.hold(c.finder, &x.spot, 1)
			pins.lost = pins.lost || !c.isStillFree(x)
		}
	}
	pins.held = false
}

// isStillFree tells whether a task can have its promised room beside all other promises.
func (c *cycle) isStillFree(x *taskPin) bool {
	_, free := c.carefully(func() (spot, bool) { return spot{}, x.trial != nil && c.free(x.trial, &x.spot) })
	return free
}

// ofTask is the promise of a further task; nil if it has none. The pin may be nil.
func (p *pin) ofTask(task uint32) *taskPin {
	if p == nil || p.tasks == nil {
		return nil
	}
	if i, ok := slices.BinarySearchFunc(p.tasks.list, task, func(x taskPin, task uint32) int { return cmp.Compare(x.task, task) }); ok {
		return &p.tasks.list[i]
	}
	return nil
}

// fallsBehind tells whether promises behind a further task must make way for it.
func (c *cycle) fallsBehind(task uint32, t *trial, p *pin) bool {
	x := p.ofTask(task)
	if x == nil || !p.tasks.lost || c.isStillFree(x) {
		return false
	}
	_, inTime := c.carefully(func() (spot, bool) { return c.notBefore(t, c.now, x.start+1) })
	return !inTime
}

// planFurther finds a later start for a task of an array that has a promise, other than the first of that.
func (c *cycle) planFurther(w *waiter) (spot, bool) {
	x := w.pin.ofTask(w.task)
	if w.stays && x != nil && x.spot.start > c.now && c.isStillFree(x) {
		return x.spot, true
	}
	if w.rest == nil {
		try := *w.trial
		w.rest = &try
	}
	s, ok := c.carefully(func() (spot, bool) { return c.ifSteps(w.rest) })
	switch {
	case x == nil || ok && s.start <= x.start:
		return s, ok
	case c.isStillFree(x):
		w.rest = nil // it has looked further than that
		return x.spot, true
	case w.pin.tasks.lost:
		w.rest = nil
		if x.trial != nil && x.spot.start > c.now && c.free(x.trial, &x.spot) {
			return x.spot, true
		}
		if s, ok = c.ifSteps(w.trial); ok && s.start < w.firstStart { // tasks start in order
			return c.notBefore(w.trial, w.firstStart, 0)
		}
	}
	return s, ok
}

// giveFurther adds the planned starts of the tasks behind the first to the promise that an array was given.
func (c *cycle) giveFurther(j *job.Job, t *trial, spots []spot) {
	if len(spots) == 0 || c.tentative {
		return
	}
	slices.SortStableFunc(spots, func(a, b spot) int { return cmp.Compare(a.start, b.start) })
	p := c.given[j.ID]
	p.Further = make([]Promise, len(spots))
	task := p.Task
	for i := range spots {
		s := &spots[i]
		task = nextTask(j, task)
		p.Further[i] = Promise{Task: task, Start: s.start, Nodes: c.view.promisedNodes(s), Licenses: s.licenses, Limit: t.shortenedTo(s)}
	}
	c.given[j.ID] = p
}

// keepTasks adds the further tasks of a promise to what a quick plan keeps.
func (k *quickPlan) keepTasks(j *job.Job, first *keep) {
	least, full := j.Request.Timing.MinLimit, k.view.Partitions[first.part].TimeLimitFor(j.Request)
	for i := range first.Further {
		if p := &first.Further[i]; !p.isSpent(j) || p.Start > k.now {
			first.tasks = append(first.tasks, keep{Promise: p, part: first.part, apart: first.apart, limit: p.limitFrom(max(k.now, p.Start), least, full)})
		}
	}
}

// startBesidePromises is startTasks with the room of promises taken out, but for that of the job's own further tasks.
func (k *quickPlan) startBesidePromises(j *job.Job, tasks int, t *trial, own *keep, state *several) bool {
	if own == nil || own.tasks == nil || len(own.Nodes) > 1 { // a wide task might take a part of the room of several
		k.reach(endOf(k.now, t.limit))
		return k.startTasks(j, tasks, t, own, state)
	}
	further := own.tasks
	own.tasks = nil
	for i := range further {
		if x := &further[i]; x.out {
			k.take(&x.spot, 1)
			x.out = false
		}
	}
	k.reach(endOf(k.now, t.limit))
	before := len(k.plan.Starts)
	all := k.startTasks(j, tasks, t, own, state)
	if starts := k.plan.Starts[before:]; len(starts) > 0 {
		further = slices.DeleteFunc(further, func(x keep) bool { return x.Task <= starts[len(starts)-1].Task })
	}
	own.tasks, k.until = further, k.now // the next job takes their room out again
	return all
}
