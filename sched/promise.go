package sched

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/partition/placement"
)

// Promise is the planned start of a waiting job that was committed. Later plans
// keep it or better it; only what happens outside the planner moves it later.
type Promise struct {
	Job       job.ID
	Task      uint32 // array index, job.NoTask for a plain job
	Start     job.Time
	Partition string
	Nodes     []PromisedNode
	Licenses  []job.License
	Shape     uint64      // of the request and the rules that it was made for
	Limit     job.Minutes // of a job that is to start with less than its time limit (--time-min), else 0
	Rank      uint64      // of its job in the queue, see rankIn; 0: not known
	Cleared   bool        // jobs were preempted for this start, see isCleared
	// Further are the planned starts of the next tasks of an array. They have only Task, Start, Nodes, Licenses and Limit.
	Further []Promise
}

// PromisedNode is what a promise takes of one node.
type PromisedNode struct {
	Node job.NodeID
	placement.NodeShare
}

// Delay is a promise of the view that the plan cannot keep. To is the new planned
// start, 0 if the job gets none for now.
type Delay struct {
	Job      job.ID
	From, To job.Time
	Cause    string // for people: what outside the planner is to blame
}

// promises is what a cycle knows of the promises of its view.
//
// There are two pictures of what is free. The free one has the running jobs and
// the jobs that were looked at. The kept one also has the promises of jobs that
// are still to be looked at. A job with a promise betters it only by what is free
// in the kept picture, so that it takes nothing from a promise behind it. A job
// without a promise looks at the free picture: it has come to the queue ahead of
// those behind it, and they may have to make room for it.
type promises struct {
	of       map[job.ID]int // places in list
	list     []promised     // one for each promise of the view
	taken    []taking
	unpinned []entry                // the rest of the queue, see pinTier
	left     int                    // promises whose job was not found yet
	looked   []bool                 // by place in view.Waiting
	pinned   []bool                 // the same: it has or had a pin
	bettered int                    // promises for which an earlier start was to be looked for
	pins     []pin                  // memory for those of list
	placed   []placement.Assignment // memory for their room

	planned   []plannedJob // see offerVacated
	reordered bool         // some job has overtaken
	standings []standing   // memory for markOvertakers
}

// promised is one promise, and what became of it.
type promised struct {
	*Promise
	pin      *pin   // if it can be kept, until its job is looked at
	cause    string // why it cannot be kept
	started  bool
	overtook bool // see markOvertakers
}

// begin readies the memory of earlier plans for the promises of a view.
func (k *promises) begin(v *View) {
	if k.of == nil {
		k.of = map[job.ID]int{}
	}
	clear(k.of)
	k.reordered, k.planned = false, k.planned[:0]
	k.list, k.taken, k.bettered = roomFor(k.list, len(v.Promises)), k.taken[:0], 0
	k.looked, k.pinned = cleared(k.looked, len(v.Pending)), cleared(k.pinned, len(v.Pending))
	nodes := 0
	for i := range v.Promises {
		p := &v.Promises[i]
		k.list[i] = promised{Promise: p}
		if nodes += len(p.Nodes); len(k.list) > fewPromises {
			k.of[p.Job] = i
		}
	}
	k.pins, k.placed = roomFor(k.pins, len(v.Promises))[:0], roomFor(k.placed, nodes)[:0]
}

// fewPromises are found one by one sooner than by a map.
const fewPromises = 8

// newPin is a pin in the memory that is there for them, if there is some left.
func (k *promises) newPin() *pin {
	if len(k.pins) == cap(k.pins) {
		return &pin{}
	}
	k.pins = append(k.pins, pin{})
	return &k.pins[len(k.pins)-1]
}

// roomFor is an empty list for so many nodes, in the memory that is there for them, if there is
// some left.
func (k *promises) roomFor(nodes int) []placement.Assignment {
	at := len(k.placed)
	if at+nodes > cap(k.placed) {
		return make([]placement.Assignment, 0, nodes)
	}
	k.placed = k.placed[:at+nodes]
	return k.placed[at : at : at+nodes]
}

// find is the promise of a job, nil if it has none.
func (k *promises) find(id job.ID) *promised {
	if len(k.list) > fewPromises {
		if i, has := k.of[id]; has {
			return &k.list[i]
		}
		return nil
	}
	for i := range k.list {
		if k.list[i].Job == id {
			return &k.list[i]
		}
	}
	return nil
}

// nodesOf is what the promise says of its nodes if a spot is the promised one; nil for another.
func (p *promised) nodesOf(s *spot) []PromisedNode {
	if p == nil || p.pin == nil || len(p.pin.kept) != 1 {
		return nil
	}
	if kept := p.pin.kept[0].placed; len(kept) == 0 || len(s.placed) == 0 || &kept[0] != &s.placed[0] {
		return nil
	}
	return p.Nodes
}

// pin is a promise with the room that it takes: one trial and spot, or one of each
// component of a heterogeneous job.
type pin struct {
	done   bool // its job was looked at in its partition, or has started
	start  job.Time
	task   uint32
	part   int // place of the partition in the view
	trials []*trial
	kept   []spot    // what it takes
	spots  []spot    // as much of it as the kept picture has taken
	tasks  *taskPins // nil: the promise has no further tasks
	// The lists lie here for a job that is no heterogeneous one.
	one struct {
		trial [1]*trial
		spot  [1]spot
	}
}

// taking notes who has taken a spot in this cycle, to name who is to blame.
type taking struct {
	job  job.ID
	spot spot
	kept bool // it is what the job was promised
}

// pinAll takes the room of all promises that can be kept out of the kept picture,
// in the order in which the jobs are looked at.
func (c *cycle) pinAll(order []entry) {
	if len(c.view.Promises) == 0 {
		return
	}
	k := &c.pledges
	k.begin(c.view)
	c.markOvertakers(k, order)
	c.promises, c.kept = k, &c.picture
	c.kept.begin(c.finder)
	k.unpinned, k.left = order, len(k.list)
	c.pinTier()
}

// pinTier pins the promises up to the next lower tier (entry.lower). Those of that tier are pinned only when its first
// job is looked at (pinOf), so that they keep no job of a higher one from starting sooner.
func (c *cycle) pinTier() {
	k := c.promises
	order := k.unpinned
	k.unpinned = nil
	var arrays []*PendingJob
	for i, e := range order {
		if e.lower && i > 0 {
			k.unpinned = order[i:]
			break
		}
		if k.left == 0 { // most often the first in order have them
			break
		}
		w, part := &c.view.Pending[e.at], e.part()
		p := k.find(e.id)
		if p != nil || !e.clear && len(w.Parts) > 0 {
			c.promising = append(c.promising, int(e.at))
		}
		if p == nil || p.pin != nil || p.started || part < 0 || c.view.Partitions[part].Name != p.Partition {
			continue
		}
		if p.cause == "" {
			k.left -= k.among(w)
		}
		if !c.foresees(w.Job, w.payer(), p.Partition) {
			p.cause = "no room is kept for jobs of its QOS, or of its priority"
			continue
		}
		if p.pin = c.spentPin(w, p.Promise, part); p.pin == nil {
			p.pin, p.cause = c.pin(w, p.Promise, part, max(p.Start, c.now))
		}
		if p.pin == nil && c.victimsAreLate(p.Promise) {
			p.pin, _ = c.pin(w, p.Promise, part, c.presently()) // the cause of its delay stays
		}
		if p.pin != nil {
			k.pinned[e.at] = true
			c.kept.pins++
			if len(p.Further) > 0 && w.Job.IsArrayMeta() {
				arrays = append(arrays, w)
			}
		}
	}
	c.pinArrays(arrays)
}

// among counts the promises of a waiting record, which has one.
func (k *promises) among(w *PendingJob) int {
	if len(w.Parts) == 0 {
		return 1
	}
	n := 0
	for i := range w.Parts {
		if k.find(w.Parts[i].Job.ID) != nil {
			n++
		}
	}
	return n
}

// isSpent tells whether a promise of an array is for a task that no longer waits.
func (p *Promise) isSpent(j *job.Job) bool {
	return j.IsArrayMeta() && !j.Array.Pending.Has(int(p.Task))
}

// spentPin is the pin of an array whose promised task has started since: it takes no
// room, and keeps the next task from moving promises behind. Nil if the task waits.
func (c *cycle) spentPin(w *PendingJob, p *Promise, part int) *pin {
	if !p.isSpent(w.Job) {
		return nil
	}
	resv, whys := c.reservation(w.Job, part)
	if len(whys) > 0 {
		return nil
	}
	c.waitsForSwitches = c.patient(w.Job)
	defer func() { c.waitsForSwitches = false }()
	return &pin{start: p.Start, task: p.Task, part: part, trials: []*trial{c.trialOf(w.Class, part, resv)}}
}

// pin takes the room of one promise out of the kept picture from a start on, or says why it can
// no longer be had.
func (c *cycle) pin(w *PendingJob, p *Promise, part int, start job.Time) (*pin, string) {
	out := c.promises.newPin()
	out.start, out.task, out.part = start, p.Task, part
	out.trials, out.spots = out.one.trial[:0], out.one.spot[:0]
	one := [1]Part{{Job: w.Job, Class: w.Class}}
	parts := w.Parts
	if len(parts) == 0 {
		parts = one[:]
	}
	for _, x := range parts {
		promise := c.promises.find(x.Job.ID)
		if promise == nil || promise.Start != p.Start {
			c.unpin(out)
			return nil, "its components were changed"
		}
		in := part
		if len(w.Parts) > 0 && !slices.Contains(x.Job.Request.Partitions, promise.Partition) {
			in = -1
		} else if len(w.Parts) > 0 {
			in = c.view.partition(promise.Partition)
		}
		t, cause := c.pinTrial(x, promise.Promise, in)
		var s spot
		if t != nil {
			s, cause = c.pinSpot(t, promise.Promise, out.start)
		}
		if cause != "" {
			c.unpin(out)
			return nil, cause
		}
		c.kept.hold(c.finder, &s, -1)
		out.trials, out.spots = append(out.trials, t), append(out.spots, s)
	}
	out.kept = out.spots
	return out, ""
}

// pinTrial is the trial of a promise's class on the promise's nodes alone. part is the place of its
// partition, -1 if there is none any more.
func (c *cycle) pinTrial(x Part, p *Promise, part int) (*trial, string) {
	if part < 0 {
		return nil, "partition " + p.Partition + " is gone or was changed"
	}
	resv, whys := c.reservation(x.Job, part)
	if len(whys) > 0 && resv == nil {
		return nil, whys[0].Detail
	}
	c.waitsForSwitches = c.patient(x.Job)
	t := c.trialOf(x.Class, part, resv)
	c.waitsForSwitches = false
	if t.fingerprint() != p.Shape {
		return nil, "its request or the limits of its partition were changed"
	}
	own, cause := c.onNodes(t, p)
	if own != nil && c.hasTooManySwitches(t, p) {
		if own.after = max(own.after, second(switchWaitEnd(x.Job))); p.Start < switchWaitEnd(x.Job) {
			return nil, "it waits longer for its switches"
		}
	}
	return own, cause
}

// pinSpot is the room of a promise, which both pictures must have. When it is
// called the free picture has only what runs, and what higher tiers have taken.
func (c *cycle) pinSpot(t *trial, p *Promise, start job.Time) (spot, string) {
	limit := p.limitFrom(start, t.from.shortest, t.limit)
	s := spot{start: start, limit: limit, end: t.endOf(start, limit), licenses: p.Licenses}
	if t.resv.ConfinesJobs() && endless(t.resv.End) <= start {
		return s, "reservation " + t.resv.Name + " ends before it"
	}
	s.placed = c.promises.roomFor(len(p.Nodes))
	for i := range p.Nodes {
		if len(p.Nodes[i].Devices) != len(c.view.Nodes[t.nodes[i]].Host.Kinds) {
			return s, "the devices of a node were changed"
		}
		s.placed = append(s.placed, placement.Assignment{Candidate: t.nodes[i], NodeShare: p.Nodes[i].NodeShare})
	}
	if t.apart() && t.from.network != nil {
		c.fence(t.from.network, &s)
	}
	c.kept.careful = true
	free := c.free(t, &s) // then it is so in the other picture, too
	c.kept.careful = false
	switch {
	case free:
		return s, ""
	case len(c.promises.taken) > 0 && !c.free(t, &s):
		return s, c.blame(t, start)
	case !c.free(t, &s):
		return s, cmp.Or(c.socketsTaken(t, &s), c.outsider(t, start))
	}
	return s, "jobs ahead of it need its nodes"
}

// free tells whether all that a spot takes is free, in the picture that the search
// goes by.
func (f *finder) free(t *trial, s *spot) bool {
	var room placement.Resources
	byLines := !f.sharded && !t.need.SocketBound() && t.part.MaxCPUsPerNode == 0
	for i := range s.placed {
		p := &s.placed[i]
		if byLines && i > 0 && p.BookedGPUs == 0 && f.sharesLine(s.placed[i-1].Candidate, p.Candidate) && sameAmount(&s.placed[i-1].Resources, &p.Resources) {
			continue
		}
		if f.blocked(p.Candidate, s.start, s.end, t) != nil {
			return false
		}
		f.line(p.Candidate).least(s.start, s.end, &room)
		if f.sharded && t.need.WantsShards() && !t.need.WholeNodes && f.view.Nodes[p.Candidate].Host.ShardKind() >= 0 {
			f.onOneGPU(t, p.Candidate, s.start, s.end, &room)
		}
		if !holds(&room, &p.Resources, t.need.TrackMemory) || p.BookedGPUs != 0 && !f.bookedFree(s, p) {
			return false
		}
		if t.need.SocketBound() && !t.need.FitsSockets(f.view.Nodes[p.Candidate].Host, f.socketRoom(t, p.Candidate, s.start), &p.NodeShare) {
			return false
		}
		if most := int(t.part.MaxCPUsPerNode); most > 0 && s.start <= f.now && f.holdings.coresOf(p.Candidate, t.part.Name)+p.Cores > most/f.view.Nodes[p.Candidate].Host.Threads {
			return false
		}
	}
	if len(s.later) > 0 && t.apart() && !f.fenceIsFree(t, s) {
		return false
	}
	if len(s.licenses) == 0 {
		return true
	}
	want := f.view.licenseRoom(s.licenses)
	f.licensesLine().least(s.start, s.end, &room)
	return holds(&room, &want, false)
}

// holds tells whether there is as much of everything in a room as is wanted of it.
func holds(room, want *placement.Resources, memory bool) bool {
	for k, n := range want.Devices {
		if n > 0 && n > room.Devices[k] {
			return false
		}
	}
	return want.Cores <= room.Cores && (!memory || want.MemoryMB <= max(0, room.MemoryMB))
}

// settle notes that the job of a promise has been looked at where it has it, or has started.
func (c *cycle) settle(p *pin) {
	if !p.done {
		p.done = true
		c.kept.pins--
	}
}

// unpin gives the room of a pin back to the kept picture.
func (c *cycle) unpin(p *pin) {
	if p.tasks != nil && p.tasks.held {
		c.unpinTasks(p.tasks)
	}
	for i := range p.spots {
		c.kept.hold(c.finder, &p.spots[i], 1)
	}
	p.spots = nil
}

// hasLostItsRoom tells whether jobs ahead have taken what a task was promised in the partition of a trial.
func (c *cycle) hasLostItsRoom(task uint32, t *trial, p *pin) bool {
	return p != nil && p.task == task && p.trials[0].part == t.part && !c.free(p.trials[0], &p.kept[0])
}
