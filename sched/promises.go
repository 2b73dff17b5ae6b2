package sched

import (
	"cmp"
	"fmt"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/fit"
	"muster/sched/queue"
	"muster/sched/view"
)

// A promise is a backfill reservation from an earlier cycle. It holds no resources by itself. When
// its job is reached, the job takes the promised slot again if the jobs ahead have left it free.
// That saves a search and keeps planned starts stable, while priority always wins.

// promiseSet tracks the promises of the view through a cycle.
type promiseSet struct {
	byJob map[job.ID]*promiseState
	// cleared holds the nodes of the promises for which jobs were preempted.
	cleared bitset.Set
}

// promiseState is the fate of one promise.
type promiseState struct {
	old        *view.Promise
	components []*promiseState // of a heterogeneous job, on its leader; nil where one has none
	index      int32           // of its job in View.Pending; -1 until the job is reached
	started    bool

	// Why the promise could not be kept: either a cause, or a slot that was not free.
	cause   string
	blocked *blockedSlot
}

type blockedSlot struct {
	query    *fit.Query
	slot     fit.Slot
	bookings int // how many existed at the time
}

func newPromiseSet(v *view.View, f *fit.Finder) promiseSet {
	s := promiseSet{byJob: make(map[job.ID]*promiseState, len(v.Promises))}
	states := make([]promiseState, len(v.Promises))
	for i := range v.Promises {
		p := &v.Promises[i]
		states[i] = promiseState{old: p, index: -1}
		s.byJob[p.Job] = &states[i]
		for k := 0; p.HasPreempted && k < len(p.Nodes); k++ {
			if node, ok := f.NodeIndex(p.Nodes[k].Node); ok {
				s.cleared.Add(node)
			}
		}
	}
	return s
}

// reach marks the promises of a job as evaluated, and returns the state of its own, or nil.
func (s *promiseSet) reach(p *view.PendingJob, index int32) *promiseState {
	var components []*promiseState
	for i := range p.Components {
		state := s.byJob[p.Components[i].Summary.ID]
		if state != nil {
			state.index = index
		}
		components = append(components, state)
	}
	state := s.byJob[p.Summary.ID]
	if state != nil {
		state.index = index
		state.components = components
	}
	return state
}

func (s *promiseSet) markStarted(components []view.PendingJob) {
	for i := range components {
		if state := s.byJob[components[i].Summary.ID]; state != nil {
			state.started = true
		}
	}
}

// promisedTask returns the promise for a component of the job's next task, or nil.
func (j *candidate) promisedTask(component int) *view.Promise {
	state := j.promise
	if state != nil && j.isHeterogeneous() {
		state = state.components[component]
	}
	if state == nil {
		return nil
	}
	return state.old.ForTask(j.task)
}

// isPromised reports whether a slot has the promised start and nodes.
func (j *candidate) isPromised(component int, v *view.View, s *fit.Slot) bool {
	p := j.promisedTask(component)
	if p == nil || s.Start < p.Start || s.Start > p.Start+view.Minute {
		return false
	}
	return slices.EqualFunc(p.Nodes, s.Nodes, func(n view.PromisedNode, a placement.Assignment) bool {
		return n.Node == v.Nodes[a.Candidate].Host.Node.ID
	})
}

// hasPreempted reports whether an earlier cycle preempted jobs for the job's promise.
func (j *candidate) hasPreempted() bool { return j.promise != nil && j.promise.old.HasPreempted }

// hasPreemptedFor reports whether the job has already preempted for a start no earlier than the
// given one. It must not preempt again while it waits for jobs that were about to end anyway.
func (j *candidate) hasPreemptedFor(start job.Time) bool {
	return j.hasPreempted() && start <= j.promise.old.Start
}

// avoidClearedNodes keeps a job that has preempted away from the nodes cleared for such jobs.
// Otherwise small preemptors would take parts of what was freed for large ones, which would then
// preempt again.
func (c *cycle) avoidClearedNodes(j *candidate, queries []*fit.Query) []*fit.Query {
	if !j.hasPreempted() {
		return queries
	}
	others := c.promises.cleared.Clone()
	for _, n := range j.promise.old.Nodes {
		if node, ok := c.finder.NodeIndex(n.Node); ok {
			others.Remove(node)
		}
	}
	avoiding := make([]*fit.Query, len(queries))
	for i, q := range queries {
		avoiding[i] = q.Excluding(others)
	}
	return avoiding
}

// restorePromise returns the promised slots of the job's next task, moved to start. They may not be
// free. If the promise no longer applies, it returns nil and the cause.
func (c *cycle) restorePromise(j *candidate, start job.Time) ([]fit.Slot, string) {
	first := j.promisedTask(0)
	slots := make([]fit.Slot, len(j.queries))
	for i, q := range j.queries {
		p := j.promisedTask(i)
		if p == nil || p.Start != first.Start {
			return nil, "its components were changed"
		}
		if p.Partition != q.Partition.Name {
			return nil, "its partition was changed"
		}
		var cause string
		slots[i], cause = c.finder.Restore(q, p, start)
		if cause != "" {
			return nil, cause
		}
		if q.ExceedsSwitches(&slots[i]) && start < switchWaitEnd(j.components[i].Job) {
			return nil, "it waits longer for its switches"
		}
	}
	return slots, ""
}

// duePromise returns the promised slots if they are free now and the job should take them, or else
// nil. That is so if jobs were preempted for them, or if the promise is due within a minute: the
// grid rounds planned starts up, and any other nodes may be promised to jobs behind. A job that can
// start much earlier than planned gets the best nodes instead.
func (c *cycle) duePromise(j *candidate) []fit.Slot {
	p := j.promisedTask(0)
	if p == nil || p.Start > c.now+view.Minute && !p.HasPreempted {
		return nil
	}
	slots, _ := c.restorePromise(j, c.now)
	if slots == nil || !c.isUsableNow(j, slots) {
		return nil
	}
	if q := j.queries[0]; slots[0].Limit < q.Limit && !j.isHeterogeneous() {
		slots[0] = c.finder.Lengthen(q, slots[0])
	}
	return slots
}

// isUsableNow reports whether a job can start in restored slots as they are.
func (c *cycle) isUsableNow(j *candidate, slots []fit.Slot) bool {
	for i, q := range j.queries {
		if c.finder.IsPadded(q, &slots[i]) {
			return false
		}
	}
	return c.finder.FirstBlocked(j.queries, slots) < 0
}

// keepPromise returns the promised slots of the job's next task if they are still free. Otherwise
// it records why, and returns nil. A promise that is due while earlier jobs are still terminating
// slips by a moment and keeps its nodes.
func (c *cycle) keepPromise(j *candidate) []fit.Slot {
	promised := j.promisedTask(0).Start
	shortly := view.AllocEnd(c.now, c.now)
	for _, start := range slices.Compact([]job.Time{max(promised, c.now), max(promised, shortly)}) {
		slots, cause := c.restorePromise(j, start)
		if slots == nil {
			j.notePromiseLost(cause, nil)
			return nil
		}
		i := c.finder.FirstBlocked(j.queries, slots)
		if i >= 0 {
			j.notePromiseLost("", &blockedSlot{query: j.queries[i], slot: slots[i], bookings: len(c.timetable.all)})
		} else if start > c.now {
			return slots
		}
	}
	return nil
}

// notePromiseLost records the first cause for which the job's promise cannot be kept.
func (j *candidate) notePromiseLost(cause string, blocked *blockedSlot) {
	state := j.promise
	if state != nil && state.cause == "" && state.blocked == nil {
		state.cause = cause
		state.blocked = blocked
	}
}

// settlePromises fills in Plan.Promises and Plan.Delays. The promises of jobs that the cycle did not
// reach stay as they are.
func (c *cycle) settlePromises(unreached []queue.Entry) {
	var indexes []int32
	for _, b := range c.timetable.all {
		if b.kind == bookedPlanned {
			indexes = append(indexes, b.entry.Index)
		}
	}
	for i := range c.view.Promises {
		if state := c.promises.byJob[c.view.Promises[i].Job]; state.index >= 0 {
			indexes = append(indexes, state.index)
		}
	}
	var skipped bitset.Set
	for _, e := range unreached {
		if c.promises.byJob[c.view.Pending[e.Index].Summary.ID] != nil {
			skipped.Add(int(e.Index))
			indexes = append(indexes, e.Index)
		}
	}
	slices.Sort(indexes)

	for _, index := range slices.Compact(indexes) {
		components := c.view.Pending[index].Components
		if components == nil {
			components = c.view.Pending[index : index+1]
		}
		for i := range components {
			c.settlePromise(&components[i], c.view.Pending[index].Summary.ID, skipped.Has(int(index)))
		}
	}
}

func (c *cycle) settlePromise(p *view.PendingJob, leader job.ID, skipped bool) {
	id := p.Summary.ID
	state := c.promises.byJob[id]
	next, ok := c.newPromise(c.timetable.byJob[id], state)
	if ok {
		c.plan.Promises = append(c.plan.Promises, next)
	}
	if state == nil || state.started && !ok {
		return
	}
	old := state.old
	taskStarted := p.Job.IsArrayMeta() && !p.Job.Array.Pending.Has(int(old.Task))
	switch {
	case skipped && !ok:
		c.plan.Promises = append(c.plan.Promises, *old)
	case old.Tentative: // a forecast may move
	case ok:
		if next.Task == old.Task && next.Start > old.Start {
			c.plan.Delays = append(c.plan.Delays, Delay{Job: id, From: old.Start, To: next.Start, Cause: c.delayCause(leader)})
		}
	case !taskStarted && c.timetable.planned < c.budget.Planned: // otherwise the budget displaced it
		c.plan.Delays = append(c.plan.Delays, Delay{Job: id, From: old.Start, Cause: c.delayCause(leader)})
	}
}

// newPromise converts a job's reservations, one per task, into a promise. state may be nil.
func (c *cycle) newPromise(bookings []*booking, state *promiseState) (view.Promise, bool) {
	bookings = slices.DeleteFunc(slices.Clone(bookings), func(b *booking) bool { return !b.commit })
	if len(bookings) == 0 {
		return view.Promise{}, false
	}
	// The tasks of an array are interchangeable, and start in the order of their indexes.
	byStart := slices.Clone(bookings)
	slices.SortStableFunc(byStart, func(a, b *booking) int { return cmp.Compare(a.slot.Start, b.slot.Start) })
	tasks := make([]view.Promise, len(byStart))
	for i, b := range byStart {
		tasks[i] = view.Promise{Task: bookings[i].task, Start: b.slot.Start, Nodes: c.promisedNodes(b, state), Licenses: b.slot.Licenses}
		if b.slot.Limit < b.query.Limit {
			tasks[i].Limit = b.slot.Limit
		}
	}

	first := bookings[0]
	promise := tasks[0]
	promise.Job = first.job.Summary.ID
	switch {
	case first.claim.exists() && first.claim.from <= c.now:
		promise.Cover = view.CoveredNow
	case first.claim.exists() && (first.entry.Guaranteed || slices.Contains(c.guarantees.reclaiming, first)):
		promise.Cover = view.CoveredLater
	}
	promise.Turn = byStart[0].turn
	promise.Partition = first.query.Partition.Name
	promise.Fingerprint = first.query.Fingerprint()
	promise.Tentative = first.tentative
	promise.HasPreempted = slices.ContainsFunc(bookings, func(b *booking) bool { return b.preempted })
	if len(tasks) > 1 {
		promise.NextTasks = tasks[1:]
	}
	return promise, true
}

// promisedNodes converts a booking's nodes. It returns the old promise's slice if that is equal, so
// that most promises cost neither an allocation nor a comparison when they are committed.
func (c *cycle) promisedNodes(b *booking, state *promiseState) []view.PromisedNode {
	if b.kept && state != nil {
		old := state.old.ForTask(b.task).Nodes
		unchanged := slices.EqualFunc(old, b.slot.Nodes, func(n view.PromisedNode, a placement.Assignment) bool {
			sameCPUs := n.Tasks == a.Tasks && n.CPUs == a.CPUs && n.Cores == a.Cores
			return sameCPUs && n.MemoryMB == a.MemoryMB && n.BookedGPUs == a.BookedGPUs && slices.Equal(n.Devices, a.Devices)
		})
		if unchanged {
			return old
		}
	}
	nodes := make([]view.PromisedNode, len(b.slot.Nodes))
	for i, a := range b.slot.Nodes {
		nodes[i] = view.PromisedNode{Node: c.view.Nodes[a.Candidate].Host.Node.ID, NodeShare: a.NodeShare}
	}
	return nodes
}

// delayCause explains why the promise of a job, or of a heterogeneous job's leader, was not kept.
func (c *cycle) delayCause(id job.ID) string {
	state := c.promises.byJob[id]
	switch {
	case state != nil && state.blocked != nil:
		return c.blame(state.blocked)
	case state != nil && state.cause != "":
		return state.cause
	}
	return "it is no longer entitled to a backfill reservation"
}

// blame names what has taken a promised slot. Bookings that merely kept their own promises had room
// beside it before, and are the last suspects.
func (c *cycle) blame(blocked *blockedSlot) string {
	s := &blocked.slot
	if obstacle := c.finder.Obstacle(blocked.query, s); obstacle != "" {
		return obstacle
	}
	var nodes bitset.Set
	s.AllNodes(nodes.Add)
	for node := range nodes.All {
		n := c.view.Nodes[node].Host.Node
		if id, held := c.plan.Held[n.ID]; held {
			return fmt.Sprintf("job %d needs node %s to replace a failed node", id, n.Name)
		}
	}
	ahead := c.timetable.all[:blocked.bookings]
	if cause := c.blameBookings(ahead, false, s, &nodes); cause != "" {
		return cause
	}
	for node := range nodes.All {
		n := &c.view.Nodes[node]
		for i := range n.Allocs {
			if view.AllocEnd(n.Allocs[i].Until, c.now) > s.Start {
				return fmt.Sprintf("job %d holds node %s beyond the planned start", n.Allocs[i].Job, n.Host.Node.Name)
			}
		}
	}
	if len(s.Licenses) > 0 {
		return "its licenses are in use beyond the planned start"
	}
	return cmp.Or(c.blameBookings(ahead, true, s, &nodes), "jobs ahead of it need its nodes")
}

func (c *cycle) blameBookings(bookings []*booking, kept bool, s *fit.Slot, nodes *bitset.Set) string {
	for _, b := range bookings {
		if b.kind == bookedCanceled || b.kept != kept || b.slot.Start >= s.End || b.slot.End <= s.Start {
			continue
		}
		for i := range b.slot.Nodes {
			if node := b.slot.Nodes[i].Candidate; nodes.Has(node) {
				return fmt.Sprintf("job %d, which is ahead of it, needs node %s", b.job.Summary.ID, c.view.Nodes[node].Host.Node.Name)
			}
		}
	}
	return ""
}
