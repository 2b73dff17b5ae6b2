package sched

import (
	"muster/job"
	"muster/partition/placement"
)

// A quick plan (Budget.Quick) only starts jobs. It goes through the queue in order,
// keeps the room of all promises, and ends where nothing is free any more, or at the
// first job that would need a planned start and has none: nobody behind that one may
// take what it will get. Nothing is bettered, foreseen or explained, so what it costs
// goes by the jobs that start and hardly by those that wait. What it leaves out the
// next complete plan does.

// quickPlan is a cycle that only starts jobs, with the promises of its view. There is one
// picture of what is free: the room of a promise is taken out of it when somebody could run
// into it.
type quickPlan struct {
	*cycle
	of    map[job.ID]int // places in list
	list  []keep
	until job.Time // the room of all that begin before is taken out
	left  int      // cores that no job holds now
	known int      // promises whose job was found
}

// keep is one promise.
type keep struct {
	*Promise
	part  int // place in view.Partitions, -1 if it is of no waiting job that can have it
	limit job.Minutes
	spot  spot     // what it takes
	apart *network // in which its job has leaves for itself; nil: it has none
	out   bool     // its room is taken out of the picture
	tasks []keep   // the further ones of an array
}

// startOnly is Plan for a quick budget.
func (c *cycle) startOnly(order []entry) {
	k := newQuickPlan(c, order)
	for i := range order {
		if order[i].lower && k.planned > 0 {
			return // a job of a higher tier waits, and may need what is promised to this one
		}
		if k.left <= 0 {
			return
		}
		if c.hasAllStarts() {
			c.plan.Truncated = true
			return
		}
		if !k.tryNow(&order[i]) {
			return
		}
	}
}

// newQuickPlan finds out which waiting jobs have a promise.
func newQuickPlan(c *cycle, order []entry) *quickPlan {
	k := &quickPlan{cycle: c, of: make(map[job.ID]int, len(c.view.Promises)), list: make([]keep, len(c.view.Promises)), until: c.now}
	for i := range c.view.Promises {
		p := &c.view.Promises[i]
		k.of[p.Job], k.list[i] = i, keep{Promise: p, part: -1}
	}
	for i := range c.view.Nodes {
		if c.view.Nodes[i].Host.Node.Available() {
			k.left += max(0, int(c.lines[i].free[0]))
		}
	}
	for _, e := range order {
		if k.known == len(k.list) { // most often the first in order have them
			break
		}
		w := &c.view.Pending[e.at]
		if _, has := k.of[e.id]; has && len(w.Parts) == 0 { // without a look at the records of all others
			k.keepOf(w.Job, e.part())
		}
		for i := range w.Parts {
			k.keepOf(w.Parts[i].Job, c.view.partition(w.Parts[i].Job.Request.Partitions[0]))
		}
	}
	return k
}

// keepOf notes how long a promise is for, if the job has one in the partition.
func (k *quickPlan) keepOf(j *job.Job, part int) {
	if i, has := k.of[j.ID]; has && part >= 0 && k.list[i].part < 0 && k.view.Partitions[part].Name == k.list[i].Partition {
		x := &k.list[i]
		x.part, x.limit = part, x.limitFrom(max(k.now, x.Start), j.Request.Timing.MinLimit, k.view.Partitions[part].TimeLimitFor(j.Request))
		if j.Request.Placement.Sharing == job.ExclusiveTopo {
			x.apart = k.networkOf(&k.view.Partitions[part])
		}
		k.keepTasks(j, x)
		k.known++
	}
}

// reach takes out the room of all promises that a job could run into which starts now
// and ends at a moment.
func (k *quickPlan) reach(end job.Time) {
	if end <= k.until {
		return
	}
	k.takeOut(k.list, end)
	k.until = end
}

// takeOut takes out the room of those promises that begin before a moment.
func (k *quickPlan) takeOut(list []keep, end job.Time) {
	for i := range list {
		x := &list[i]
		if x.part >= 0 && !x.out && x.Start < end {
			k.spotOf(x)
			k.take(&x.spot, -1)
			x.out = true
		}
		if x.tasks != nil {
			k.takeOut(x.tasks, end)
		}
	}
}

// spotOf is the room of a promise. What it has of nodes that are gone is left out.
func (k *quickPlan) spotOf(x *keep) {
	if x.spot.end != 0 {
		return
	}
	start := max(x.Start, k.now)
	x.spot = spot{start: start, end: endOf(start, x.limit), limit: x.limit, licenses: x.Licenses, placed: make([]placement.Assignment, 0, len(x.Nodes))}
	for i := range x.Nodes {
		n := &x.Nodes[i]
		if at, known := k.placeOf(n.Node); known && len(n.Devices) == len(k.view.Nodes[at].Host.Kinds) {
			x.spot.placed = append(x.spot.placed, placement.Assignment{Candidate: at, NodeShare: n.NodeShare})
		}
	}
	if x.apart != nil {
		k.fence(x.apart, &x.spot)
	}
}

// tryNow starts a job, or tasks of an array, if there is room besides all promises.
// It is false if the job has to wait and nobody behind it may start before it has a
// planned start.
func (k *quickPlan) tryNow(e *entry) bool {
	w, part := &k.view.Pending[e.at], e.part()
	if e.state != nil && e.state.started {
		return true
	}
	if w.Info != nil && w.Info.Clear > k.now {
		return true // held, or it waits for others or for its time: rules would say the same, after a look at its record
	}
	if e.in == inMagnets {
		return len(k.magnetsWithRoom(e)) == 0 // it takes a complete plan to start it there
	}
	k.balancing.looking = e
	if len(k.rules(w, part)) > 0 {
		return true
	}
	tasks, _ := k.tasks(w)
	resv, not := k.reservation(w.Job, part)
	if tasks == 0 || len(not) > 0 {
		return true
	}
	var own *keep
	if i, has := k.of[w.Job.ID]; has && k.list[i].part >= 0 {
		own = &k.list[i]
	}
	if len(w.Parts) == 0 {
		k.waitsForSwitches = k.patient(w.Job)
		t := k.trialIn(e.lane.of, w.Class, part, resv)
		k.waitsForSwitches = false
		if t.need.WantsShards() && k.planned > 0 {
			return false // it takes a complete plan to book the GPUs of those ahead
		}
		if k.startBesidePromises(w.Job, tasks, t, own, e.state) {
			if e.state != nil {
				e.state.started = true
			}
			return true
		}
		if tasks > 1 && w.Job.IsArrayMeta() && k.preemptor.mayGain(w.Job.QOS, t) {
			return false // its promise may not have all the room that was made for its further tasks
		}
		if own != nil && t.need.SocketBound() {
			return false // it takes a complete plan to keep others off its sockets
		}
		if own != nil && e.outranks && k.hasSlack(w.Job, t, own.Promise) {
			return false // jobs of a lower priority must not use it
		}
	}
	if own != nil && own.part >= 0 && !own.isSpent(w.Job) {
		k.notePlanned()
		return true
	}
	return !k.mayPlan() || !k.foresees(w.Job, w.payer(), k.view.Partitions[part].Name)
}

// startTasks starts a job, or as many tasks of an array as may start; false if one of
// them found no room.
func (k *quickPlan) startTasks(j *job.Job, tasks int, t *trial, own *keep, state *several) bool {
	task, n := state.begun()
	if j.Array.JobID != 0 && !j.IsArrayMeta() {
		task = j.Array.Task
	}
	for ; n < tasks; n++ {
		if j.IsArrayMeta() {
			if task = nextTask(j, task); task == job.NoTask {
				return true
			}
		}
		if k.left <= 0 || k.hasAllStarts() {
			return true
		}
		if _, told := k.toldOutOfTurn(j, t); told {
			return true
		}
		started, held := k.startPromised(j, task, t, own)
		if !started && !held {
			s, fits := k.spotNow(task, t, nil)
			if !fits {
				return false
			}
			started = k.startIn(j, task, t, &s, own)
		}
		if !started || !j.IsArrayMeta() {
			return true // it has started, or a limit holds it
		}
		state.begin(task)
	}
	return true
}

// startIn starts a job in the room that was found for it, unless a limit holds it. Its
// promise is given up.
func (k *quickPlan) startIn(j *job.Job, task uint32, t *trial, s *spot, own *keep) bool {
	if _, ok := k.startAt(j, task, t, s, nil); !ok && !k.startOnFewer(j, task, t, s, nil) {
		return false
	}
	for i := range s.placed {
		k.left -= s.placed[i].Cores
	}
	if own != nil && own.Task == task {
		if own.out {
			k.take(&own.spot, 1)
		}
		own.part, own.out = -1, false
	}
	return true
}

// startPromised starts a job on the nodes that it was promised, if there is room for it
// from now on when the promise is given up. held says that a limit keeps it from that.
func (k *quickPlan) startPromised(j *job.Job, task uint32, t *trial, own *keep) (started, held bool) {
	if t.need.SocketBound() || t.apart() { // these keep more than they get: see guardSockets and fence
		return false, false
	}
	if own == nil || own.Task != task || own.Partition != t.part.Name || t.after > k.now || t.fingerprint() != own.Shape {
		return false, false
	}
	k.spotOf(own)
	if len(own.spot.placed) != len(own.Nodes) || t.resv.ConfinesJobs() && own.Start > k.now || !k.coresNow(t, own) || k.hasTooManySwitches(t, own.Promise) {
		return false, false
	}
	out := own.out
	if out {
		k.take(&own.spot, 1)
		own.out = false
	}
	s := own.spot
	s.start, s.end = k.now, endOf(k.now, s.limit)
	if k.free(t, &s) {
		if own.Limit != 0 {
			s = k.lengthened(t, s)
		}
		if k.startIn(j, task, t, &s, own) {
			return true, false
		}
		held = true
	}
	if out {
		k.take(&own.spot, -1)
		own.out = true
	}
	return false, held
}

// coresNow tells whether the promised nodes are still those of the trial, and have the cores now that they are to give.
func (k *quickPlan) coresNow(t *trial, x *keep) bool {
	for i := range x.spot.placed {
		p := &x.spot.placed[i]
		free := int(k.lines[p.Candidate].free[0])
		if x.out && x.spot.start <= k.now {
			free += p.Cores
		}
		if free < p.Cores || !t.mayUse(p.Candidate) || !k.view.Nodes[p.Candidate].Host.Node.Available() {
			return false
		}
	}
	return true
}
