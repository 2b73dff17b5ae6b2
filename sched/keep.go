package sched

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// reachTier pins the promises of the next tier if an entry is its first.
func (c *cycle) reachTier(e *entry) {
	if k := c.promises; k != nil && len(k.unpinned) > 0 && e == &k.unpinned[0] {
		c.pinTier()
	}
}

// pinOf finds the promise of a job that is looked at.
func (c *cycle) pinOf(e *entry) *pin {
	if c.promises == nil {
		return nil
	}
	c.reachTier(e)
	c.promises.looked[e.at] = true
	if !c.promises.pinned[e.at] {
		return nil
	}
	j := c.view.Pending[e.at].Job
	return c.unlessOvertaking(j, c.promises.find(j.ID).pin)
}

// unpinned gives the room of the promise of a job that is looked at back to the kept picture, in the
// promise's own partition.
func (c *cycle) unpinned(e *entry, p *pin) {
	if p.part == e.part() {
		c.unpin(p)
		c.settle(p)
		if t := cmp.Or(p.trials[0].from, p.trials[0]); e.array {
			t.keptFailed, t.keptAfter = false, 0 // the room of its tasks was not free for others of the class
		}
	}
}

// simplyKept keeps the promise of a job that nothing has changed for, as most often. It is false
// if the job must be looked at in full. The room stays taken in the kept picture, and only the free
// one learns of it.
func (c *cycle) simplyKept(w *PendingJob, e *entry, p *pin) bool {
	id, x := e.id, e.lane
	if !e.clear || e.array || e.state != nil || p.part != e.part() || p.start <= c.now || len(p.kept) != 1 || !c.letsIn(w, e) || c.sharded && c.takesShards(&p.kept[0]) ||
		c.view.preempts() || c.view.balanced() || !c.mayPlan() || !c.spent() && c.wouldBetter(id) {
		return false
	}
	t, s := c.trialIn(x.of, x.of.class, int(x.part), nil), &p.kept[0]
	if t.rows == nil || t.shortest != 0 || t.need.MaxCoreSharers > 0 || !c.lets(w, e) || c.enoughNow(t) || c.haveOwn() || !c.free(p.trials[0], s) {
		return false
	}
	if c.limitIsPlannedFull() || !c.planWithinLimits(s) {
		return false
	}
	if !c.spent() {
		c.betters(id)
	}
	c.notePlanned()
	c.settle(p)
	c.noteTaking(id, s, p)
	v := Diagnosis{Job: id, Planned: s.start}
	if !c.budget.SkipReasons {
		v.Nodes, v.Reasons = c.view.nodeIDs(s.placed), c.reasons.why(t, true)
	}
	c.takeFree(s, -1)
	c.mayLookAgain(s, nil, waiter{trial: t, pin: p})
	c.verdict(v)
	c.given[id] = *c.promises.find(id).Promise
	return true
}

// pinNow finds room for a job that has a promise to start at once: on the promised
// nodes when it is due, else wherever that disturbs no promise.
func (c *cycle) pinNow(task uint32, t *trial, p *pin) (spot, bool) {
	own := p.trials[0]
	if p.isDue(c.now, task, t) && !c.guarded(t, &p.kept[0]) {
		s, free := p.kept[0], c.free(own, &p.kept[0])
		if free && t.shortest != 0 {
			return c.carefully(func() (spot, bool) { return c.lengthened(own, s), true })
		}
		return s, free
	}
	if x := p.ofTask(task); x != nil && x.spot.start <= c.now && t.shortest == 0 && !c.guarded(t, &x.spot) && c.isStillFree(x) {
		return x.spot, true
	}
	if t.failed || t.after > c.now {
		return spot{}, false
	}
	if t.rows != nil && t.shortest == 0 && !c.enoughNow(t) {
		return spot{}, false // nor is there room on its own nodes
	}
	return c.carefully(func() (spot, bool) {
		if !t.keptFailed {
			s, ok := c.at(t, c.now, t.limit, false)
			if !ok {
				s, ok = c.shorter(t)
			}
			if ok {
				c.pack(t, &s)
				return s, true
			}
			t.keptFailed = true // the next of the class tries its own nodes only
		}
		if own.part != t.part || own.after > c.now {
			return spot{}, false
		}
		return c.at(own, c.now, t.limit, false)
	})
}

// planOne finds a later start: the promised one or a better one for a job that has
// a promise, the soonest for others. first is false for the further tasks of an
// array.
func (c *cycle) planOne(w *waiter, first bool) (spot, bool) {
	s, ok := c.planAsAsked(w, first)
	return c.orOnAnySwitches(w, c.now, s, ok)
}

// planAsAsked is planOne for what the job accepts now.
func (c *cycle) planAsAsked(w *waiter, first bool) (spot, bool) {
	if w.pin == nil {
		return c.ifSteps(w.trial)
	}
	if w.pin.trials[0].part != w.trial.part {
		return c.soonerThanElsewhere(w)
	}
	if !first || w.pin.task != w.task {
		return c.planFurther(w)
	}
	own := w.pin.trials[0]
	s := w.pin.kept[0]
	if !c.free(own, &s) {
		c.promises.find(w.job.ID).cause = c.blame(own, w.pin.start)
		return c.planDisplaced(w)
	}
	if c.spent() || !c.betters(w.job.ID) && !w.urgent || c.followsVictims(&s) {
		w.stays = true
		return s, true
	}
	if better, ok := c.carefully(func() (spot, bool) { return c.sooner(w.trial, own, w.pin.start) }); ok {
		s = better
	}
	if w.trial.shortest != 0 {
		return c.carefully(func() (spot, bool) { return c.orShortened(w.trial, s, true) })
	}
	return s, true
}

// soonerThanElsewhere finds an earlier start for a job whose promise is in another of its partitions.
// Without one, all that come later would pass it in this partition.
func (c *cycle) soonerThanElsewhere(w *waiter) (spot, bool) {
	if w.pin.task != w.task || c.spent() || !c.wouldBetter(w.job.ID) || c.never(w.trial) != nil {
		return spot{}, false
	}
	return c.carefully(func() (spot, bool) { return c.soonerForClass(w.trial, w.pin.start) })
}

// alwaysBettered is of how many promises each plan looks for an earlier start. Those
// behind take turns, turnsOfBettering plans of a second each: looking costs as much as
// planning a job anew.
const (
	alwaysBettered   = 16
	turnsOfBettering = 64
)

// betters tells whether an earlier start is looked for in place of a job's promise, which takes
// its turn with that.
func (c *cycle) betters(id job.ID) bool {
	does := c.wouldBetter(id)
	c.promises.bettered++
	return does
}

func (c *cycle) wouldBetter(id job.ID) bool {
	return c.promises.bettered < alwaysBettered || (job.Time(id)+c.now/1000)%turnsOfBettering == 0
}

// ifSteps finds the soonest start while there are steps left.
func (f *finder) ifSteps(t *trial) (spot, bool) {
	if f.spent() {
		return spot{}, false
	}
	s, ok := f.soonest(t)
	if t.shortest != 0 {
		return f.orShortened(t, s, ok)
	}
	return s, ok
}

// sooner finds an earlier start than a promised one. What the class has looked at
// in vain is not looked at again, except on the promise's own nodes.
func (f *finder) sooner(t, own *trial, before job.Time) (spot, bool) {
	if s, ok := f.soonerForClass(t, before); ok {
		return s, true
	}
	if t.apart() {
		return spot{}, false // own knows nothing of the network
	}
	return f.between(own, own.after, before)
}

// soonerForClass finds a start before some time, where the class has not yet looked in vain.
func (f *finder) soonerForClass(t *trial, before job.Time) (spot, bool) {
	f.never(t)
	if t.keptAfter < before {
		if s, ok := f.between(t, max(t.after, t.keptAfter), before); ok {
			t.keptAfter = s.start
			return s, true
		}
		t.keptAfter = before
	}
	return spot{}, false
}

// between is soonest from one time on and before another. Other searches learn nothing of it.
func (f *finder) between(t *trial, after, before job.Time) (spot, bool) {
	wasAfter, wasBefore := t.after, t.before
	t.after, t.before = after, before
	s, ok := f.soonest(t)
	t.after, t.before = wasAfter, wasBefore
	return s, ok
}

// notBefore is between for a job that may not start before some time, though there may be room: what it skips
// must not count as looked at in vain. before may be 0.
func (f *finder) notBefore(t *trial, from, before job.Time) (spot, bool) {
	if f.spent() || f.never(t) != nil {
		return spot{}, false
	}
	t.skips = true
	s, ok := f.between(t, max(from, t.after), before)
	t.skips = false
	return s, ok
}

// fingerprint stands for all that a placement is made from but what is free: two trials
// of one shape take the same of the same free nodes.
func (t *trial) fingerprint() uint64 {
	if t.print == 0 {
		h := fnv.New64a()
		b := append(make([]byte, 0, 256), Key(t.class.Request)...)
		h.Write(binary.AppendUvarint(t.need.AppendKey(b), uint64(t.limit))) // cannot fail
		t.print = max(1, h.Sum64())
	}
	return t.print
}

// onNodes is a trial of the same class on the nodes of a promise alone, all of them
// wanted, or says which of them cannot be had.
func (f *finder) onNodes(t *trial, p *Promise) (*trial, string) {
	nodes := p.Nodes
	if own := f.owns[p.Job]; own != nil && own.from == t && own.isOn(f.ids, nodes) {
		own.after, own.round = f.soonestIn(t.resv), f.round
		return own, ""
	}
	own := f.newOwn()
	*own.need = *t.need
	own.need.MinNodes, own.need.MaxNodes, own.need.NodeCounts = len(nodes), len(nodes), nil
	own.partAt = t.partAt
	own.from, own.round, own.class, own.part, own.resv = t, f.round, t.class, t.part, t.resv
	own.limit, own.least, own.after, own.judged = t.limit, len(nodes), f.soonestIn(t.resv), true
	for k := range nodes {
		i, ok := f.placeOf(nodes[k].Node)
		if !ok {
			return nil, "one of its nodes is no longer there"
		}
		h := f.view.Nodes[i].Host
		switch {
		case !h.Node.Available():
			return nil, "node " + h.Node.Name + " is not available"
		case t.bits[i/64]&(1<<(i%64)) == 0:
			return nil, "node " + h.Node.Name + " is no longer one that it may use"
		}
		_, must := slices.BinarySearch(t.musts, i)
		own.nodes = append(own.nodes, i)
		own.required = append(own.required, must)
	}
	f.owns[p.Job] = own
	return own, ""
}

// soonestIn is the earliest start in a reservation, or outside of any (nil).
func (f *finder) soonestIn(r *partition.Reservation) job.Time {
	if r.ConfinesJobs() {
		return max(f.now, r.Start)
	}
	return f.now
}

// isOn tells whether a trial is on just these nodes.
func (t *trial) isOn(ids []job.NodeID, nodes []PromisedNode) bool {
	return slices.EqualFunc(t.nodes, nodes, func(at int, n PromisedNode) bool { return ids[at] == n.Node })
}

// outsider says what keeps promised nodes from a job when the free picture has
// only what runs.
func (c *cycle) outsider(t *trial, start job.Time) string {
	end := endOf(start, t.limit)
	for _, i := range t.nodes {
		if r := c.blocked(i, start, end, t); r != nil {
			return fmt.Sprintf("reservation %s has node %s", r.Name, c.view.Nodes[i].Host.Node.Name)
		}
	}
	for _, i := range t.nodes {
		n := &c.view.Nodes[i]
		for k := range n.Allocs {
			if holdEnd(n.Allocs[k].Until, c.now) > start {
				return fmt.Sprintf("job %d holds node %s for longer than it was to", n.Allocs[k].Job, n.Host.Node.Name)
			}
		}
	}
	if len(t.class.Licenses.List) > 0 {
		return "licences are held for longer than they were to"
	}
	return "its request or its nodes were changed"
}

// blame says which job, now ahead, has taken what a promise needs. Those that are where they were promised had
// room beside it before, and come last.
func (c *cycle) blame(t *trial, start job.Time) string {
	end, own := endOf(start, t.limit), bitset.Of(t.nodes...)
	for _, kept := range []bool{false, true} {
		for i := range c.promises.taken {
			x := &c.promises.taken[i]
			if x.kept != kept || x.spot.start >= end || x.spot.end <= start {
				continue
			}
			for k := range x.spot.placed {
				if at := x.spot.placed[k].Candidate; own.Has(at) {
					return fmt.Sprintf("job %d, which is ahead of it, needs node %s", x.job, c.view.Nodes[at].Host.Node.Name)
				}
			}
		}
	}
	return "jobs ahead of it need its nodes or licences"
}

// noteTaking notes who has taken a spot.
func (c *cycle) noteTaking(id job.ID, s *spot, p *pin) {
	if c.listing {
		c.takings = append(c.takings, taking{id, *s, p.isFor(s)})
	}
	if c.promises != nil {
		c.promises.taken = append(c.promises.taken, taking{id, *s, p.isFor(s)})
	}
}

// isFor tells whether a spot is just what a pin, which may be nil, has kept.
func (p *pin) isFor(s *spot) bool {
	return p != nil && slices.ContainsFunc(p.kept, func(k spot) bool { return k.start == s.start && k.end == s.end && same(k.placed, s.placed) })
}

// noteStart forgets the promise of a job that starts.
func (c *cycle) noteStart(id job.ID, s *spot, p *pin) {
	delete(c.given, id)
	c.noteTaking(id, s, p)
	if c.promises == nil {
		return
	}
	if mine := c.promises.find(id); mine != nil {
		mine.started = true
	}
	if p != nil {
		c.unpin(p) // it may have started in another partition
		c.settle(p)
	}
}

// settlePromises lists what the plan promises, and which promises it breaks.
func (c *cycle) settlePromises() {
	for c.promises != nil && len(c.promises.unpinned) > 0 { // the plan was cut
		c.pinTier()
	}
	slices.Sort(c.promising)
	for _, i := range slices.Compact(c.promising) {
		w := &c.view.Pending[i]
		if len(w.Parts) == 0 {
			c.settlePromise(w.Job.ID, i)
		}
		for k := range w.Parts {
			c.settlePromise(w.Parts[k].Job.ID, i)
		}
	}
}

// settlePromise does so for one job, which is or is part of a waiting record.
func (c *cycle) settlePromise(id job.ID, at int) {
	next, given := c.given[id]
	if given {
		next.Rank = c.view.rankIn(c.view.Pending[at].Job, c.view.partition(next.Partition))
		next.Cleared = c.hasPreempted(id) || c.isCleared(id, next.Start)
	}
	var old *promised
	if c.promises != nil {
		old = c.promises.find(id)
	}
	if old == nil {
		if given {
			c.plan.Promises = append(c.plan.Promises, next)
		}
		return
	}
	if !c.promises.looked[at] && !old.started { // the plan was cut before it
		c.plan.Promises = append(c.plan.Promises, *old.Promise)
		return
	}
	leader := c.view.Pending[at].Job.ID
	if given {
		c.plan.Promises = append(c.plan.Promises, next)
		if next.Task == old.Task && next.Start > old.Start {
			c.plan.Delays = append(c.plan.Delays, Delay{Job: id, From: old.Start, To: next.Start, Cause: c.cause(leader)})
		}
		return
	}
	if !old.started && !old.isSpent(c.view.Pending[at].Job) && c.planned < c.budget.Planned {
		c.plan.Delays = append(c.plan.Delays, Delay{Job: id, From: old.Start, Cause: c.cause(leader)})
	}
}

// cause is why the promise of a job cannot be kept.
func (c *cycle) cause(id job.ID) string {
	if p := c.promises.find(id); p != nil && p.cause != "" {
		return p.cause
	}
	for i := range c.plan.Diagnoses {
		if v := &c.plan.Diagnoses[i]; v.Job == id && len(v.Reasons) > 0 { // a silent plan has none
			return v.Reasons[0].Detail
		}
	}
	return "jobs ahead of it need its nodes"
}

// give promises a spot to a job.
func (c *cycle) give(id job.ID, task uint32, t *trial, s *spot) {
	if t.need.SocketBound() {
		c.claimSockets(id, t, s)
	}
	c.noteForecast(id, t, s)
	if c.preemptor.noteUpcoming(id, t, s); c.tentative {
		return
	}
	p := Promise{Job: id, Task: task, Start: s.start, Partition: t.part.Name, Licenses: s.licenses, Shape: t.fingerprint(), Limit: t.shortenedTo(s)}
	if c.promises != nil && !(c.sharded && c.takesShards(s)) { // it may name other GPUs than before
		p.Nodes = c.promises.find(id).nodesOf(s)
	}
	if p.Nodes == nil {
		p.Nodes = c.view.promisedNodes(s)
	}
	c.given[id] = p
	c.promising = append(c.promising, int(c.balancing.looking.at))
}

func (v *View) promisedNodes(s *spot) []PromisedNode {
	nodes := make([]PromisedNode, len(s.placed))
	for i := range s.placed {
		nodes[i] = PromisedNode{Node: v.Nodes[s.placed[i].Candidate].Host.Node.ID, NodeShare: s.placed[i].NodeShare}
	}
	return nodes
}
