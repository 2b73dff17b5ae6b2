package cycle

import (
	"cmp"
	"fmt"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/fit"
	"muster/sched/view"
)

// A promise is a backfill reservation from an earlier cycle. It holds no resources by itself. When
// its job is reached, the job takes the promised slot again if the jobs ahead have left it free.
// That saves a search and keeps planned starts stable, while priority always wins.

// Promises tracks the promises of the view through a cycle.
type Promises struct {
	cycle *State
	ByJob map[job.ID]*PromiseState
	// Cleared holds the nodes of the promises for which jobs were preempted.
	Cleared bitset.Set

	limits map[job.ID]job.Minutes // see limitOf

	// The results of Settle.
	next   []view.Promise
	delays []Delay
}

// PromiseState is the fate of one promise.
type PromiseState struct {
	Old        *view.Promise
	components []*PromiseState // of a heterogeneous job, on its leader; nil where one has none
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

func newPromiseSet(c *State) Promises {
	v := c.View
	s := Promises{cycle: c, ByJob: make(map[job.ID]*PromiseState, len(v.Promises))}
	states := make([]PromiseState, len(v.Promises))
	for i := range v.Promises {
		p := &v.Promises[i]
		states[i] = PromiseState{Old: p, index: -1}
		s.ByJob[p.Job] = &states[i]
		for k := 0; p.HasPreempted && k < len(p.Nodes); k++ {
			if node, ok := c.Finder.NodeIndex(p.Nodes[k].Node); ok {
				s.Cleared.Add(node)
			}
		}
	}
	return s
}

// reach marks the promises of a job as evaluated, and returns the state of its own, or nil.
func (ps *Promises) reach(p *view.PendingJob, index int32) *PromiseState {
	var components []*PromiseState
	for i := range p.Components {
		state := ps.ByJob[p.Components[i].Summary.ID]
		if state != nil {
			state.index = index
		}
		components = append(components, state)
	}
	state := ps.ByJob[p.Summary.ID]
	if state != nil {
		state.index = index
		state.components = components
	}
	return state
}

// MarkStarted records that the components of a job have started.
func (ps *Promises) MarkStarted(components []view.PendingJob) {
	for i := range components {
		if state := ps.ByJob[components[i].Summary.ID]; state != nil {
			state.started = true
		}
	}
}

// PromisedTask returns the promise for a component of the job's next task, or nil.
func (j *Candidate) PromisedTask(component int) *view.Promise {
	state := j.Promise
	if state != nil && j.IsHeterogeneous() {
		state = state.components[component]
	}
	if state == nil {
		return nil
	}
	return state.Old.ForTask(j.Task)
}

// IsPromised reports whether a slot has the promised start and nodes.
func (j *Candidate) IsPromised(component int, v *view.View, s *fit.Slot) bool {
	p := j.PromisedTask(component)
	if p == nil || s.Start < p.Start || s.Start > p.Start+view.Minute {
		return false
	}
	return slices.EqualFunc(p.Nodes, s.Nodes, func(n view.PromisedNode, a placement.Assignment) bool {
		return n.Node == v.Nodes[a.Candidate].Host.Node.ID
	})
}

// HasPreempted reports whether an earlier cycle preempted jobs for the job's promise.
func (j *Candidate) HasPreempted() bool { return j.Promise != nil && j.Promise.Old.HasPreempted }

// HasPreemptedFor reports whether the job has already preempted for a start no earlier than the
// given one. It must not preempt again while it waits for jobs that were about to end anyway.
func (j *Candidate) HasPreemptedFor(start job.Time) bool {
	return j.HasPreempted() && start <= j.Promise.Old.Start
}

// AvoidClearedNodes keeps a job that has preempted away from the nodes cleared for such jobs.
// Otherwise small preemptors would take parts of what was freed for large ones, which would then
// preempt again.
func (ps *Promises) AvoidClearedNodes(j *Candidate, queries []*fit.Query) []*fit.Query {
	if !j.HasPreempted() {
		return queries
	}
	others := ps.Cleared.Clone()
	others.Subtract(ps.NodesFor(j))
	avoiding := make([]*fit.Query, len(queries))
	for i, q := range queries {
		avoiding[i] = q.Excluding(others)
	}
	return avoiding
}

// Restore returns the promised slots of the job's next task, moved to start. They may not be
// free. If the promise no longer applies, it returns nil and the cause.
func (ps *Promises) Restore(j *Candidate, start job.Time) ([]fit.Slot, string) {
	first := j.PromisedTask(0)
	slots := make([]fit.Slot, len(j.Queries))
	for i, q := range j.Queries {
		p := j.PromisedTask(i)
		if p == nil || p.Start != first.Start {
			return nil, "its components were changed"
		}
		if p.Partition != q.Partition.Name {
			return nil, "its partition was changed"
		}
		var cause string
		slots[i], cause = ps.cycle.Finder.Restore(q, p, start)
		if cause != "" {
			return nil, cause
		}
		if q.ExceedsSwitches(&slots[i]) && start < SwitchWaitEnd(j.Components[i].Job) {
			return nil, "it waits longer for its switches"
		}
	}
	return slots, ""
}

// Due returns the promised slots if they are free now and the job should take them, or else
// nil. That is so if jobs were preempted for them, or if the promise is due within a minute: the
// grid rounds planned starts up, and any other nodes may be promised to jobs behind. A job that can
// start much earlier than planned gets the best nodes instead.
func (ps *Promises) Due(j *Candidate) []fit.Slot {
	c := ps.cycle
	p := j.PromisedTask(0)
	if p == nil || p.Start > c.Now+view.Minute && !p.HasPreempted {
		return nil
	}
	slots, _ := ps.Restore(j, c.Now)
	if slots == nil || !ps.isUsableNow(j, slots) {
		return nil
	}
	if q := j.Queries[0]; slots[0].Limit < q.Limit && !j.IsHeterogeneous() {
		slots[0] = c.Finder.Lengthen(q, slots[0])
	}
	return slots
}

// isUsableNow reports whether a job can start in restored slots as they are.
func (ps *Promises) isUsableNow(j *Candidate, slots []fit.Slot) bool {
	for i, q := range j.Queries {
		if ps.cycle.Finder.IsPadded(q, &slots[i]) {
			return false
		}
	}
	return ps.cycle.Finder.FirstBlocked(j.Queries, slots) < 0
}

// Keep returns the promised slots of the job's next task if they are still free. Otherwise
// it records why, and returns nil. A promise that is due while earlier jobs are still terminating
// slips by a moment and keeps its nodes.
func (ps *Promises) Keep(j *Candidate) []fit.Slot {
	c := ps.cycle
	promised := j.PromisedTask(0).Start
	shortly := view.AllocEnd(c.Now, c.Now)
	for _, start := range slices.Compact([]job.Time{max(promised, c.Now), max(promised, shortly)}) {
		slots, cause := ps.Restore(j, start)
		if slots == nil {
			j.NotePromiseLost(cause, nil)
			return nil
		}
		i := c.Finder.FirstBlocked(j.Queries, slots)
		if i >= 0 {
			j.NotePromiseLost("", &blockedSlot{query: j.Queries[i], slot: slots[i], bookings: len(c.Timetable.All)})
		} else if start > c.Now {
			return slots
		}
	}
	return nil
}

// NotePromiseLost records the first cause for which the job's promise cannot be kept.
func (j *Candidate) NotePromiseLost(cause string, blocked *blockedSlot) {
	state := j.Promise
	if state != nil && state.cause == "" && state.blocked == nil {
		state.cause = cause
		state.blocked = blocked
	}
}

// Settle returns the promises to commit, and those that were not kept. The whole queue must have been evaluated.
func (ps *Promises) Settle() ([]view.Promise, []Delay) {
	c := ps.cycle
	var indexes []int32
	for _, b := range c.Timetable.All {
		if b.Kind == BookedPlanned {
			indexes = append(indexes, b.Entry.Index)
		}
	}
	for i := range c.View.Promises {
		if state := ps.ByJob[c.View.Promises[i].Job]; state.index >= 0 {
			indexes = append(indexes, state.index)
		}
	}
	slices.Sort(indexes)

	for _, index := range slices.Compact(indexes) {
		components := c.View.Pending[index].Components
		if components == nil {
			components = c.View.Pending[index : index+1]
		}
		for i := range components {
			ps.settlePromise(&components[i], c.View.Pending[index].Summary.ID)
		}
	}
	return ps.next, ps.delays
}

func (ps *Promises) settlePromise(p *view.PendingJob, leader job.ID) {
	c := ps.cycle
	id := p.Summary.ID
	state := ps.ByJob[id]
	next, ok := ps.newPromise(c.Timetable.ByJob[id], state)
	if ok {
		ps.next = append(ps.next, next)
	}
	if state == nil || state.started && !ok {
		return
	}
	old := state.Old
	taskStarted := p.Job.IsArrayMeta() && !p.Job.Array.Pending.Has(int(old.Task))
	switch {
	case old.Tentative: // a forecast may move
	case ok:
		if next.Task == old.Task && next.Start > old.Start {
			ps.delays = append(ps.delays, Delay{Job: id, From: old.Start, To: next.Start, Cause: ps.delayCause(leader)})
		}
	case !taskStarted && c.Timetable.Planned < c.Budget.Planned: // otherwise the budget displaced it
		ps.delays = append(ps.delays, Delay{Job: id, From: old.Start, Cause: ps.delayCause(leader)})
	}
}

// newPromise converts a job's reservations, one per task, into a promise. state may be nil.
func (ps *Promises) newPromise(bookings []*Booking, state *PromiseState) (view.Promise, bool) {
	bookings = slices.DeleteFunc(slices.Clone(bookings), func(b *Booking) bool { return !b.Commit })
	if len(bookings) == 0 {
		return view.Promise{}, false
	}
	// The tasks of an array are interchangeable, and start in the order of their indexes.
	byStart := slices.Clone(bookings)
	slices.SortStableFunc(byStart, func(a, b *Booking) int { return cmp.Compare(a.Slot.Start, b.Slot.Start) })
	tasks := make([]view.Promise, len(byStart))
	for i, b := range byStart {
		tasks[i] = view.Promise{Task: bookings[i].Task, Start: b.Slot.Start, Nodes: ps.promisedNodes(b, state), Licenses: b.Slot.Licenses}
		if b.Slot.Limit < b.Query.Limit {
			tasks[i].Limit = b.Slot.Limit
		}
	}

	first := bookings[0]
	promise := tasks[0]
	promise.Job = first.Job.Summary.ID
	switch {
	case first.Claim.Exists() && first.Claim.From <= ps.cycle.Now:
		promise.Cover = view.CoveredNow
	case first.Claim.Exists() && (first.Entry.Guaranteed || slices.Contains(ps.cycle.Guarantees.reclaiming, first)):
		promise.Cover = view.CoveredLater
	}
	promise.Turn = byStart[0].Turn
	promise.Partition = first.Query.Partition.Name
	promise.Fingerprint = first.Query.Fingerprint()
	promise.Tentative = first.Tentative
	promise.HasPreempted = slices.ContainsFunc(bookings, func(b *Booking) bool { return b.Preempted })
	if len(tasks) > 1 {
		promise.NextTasks = tasks[1:]
	}
	return promise, true
}

// promisedNodes converts a booking's nodes. It returns the old promise's slice if that is equal, so
// that most promises cost neither an allocation nor a comparison when they are committed.
func (ps *Promises) promisedNodes(b *Booking, state *PromiseState) []view.PromisedNode {
	if b.Kept && state != nil {
		old := state.Old.ForTask(b.Task).Nodes
		unchanged := slices.EqualFunc(old, b.Slot.Nodes, func(n view.PromisedNode, a placement.Assignment) bool {
			sameCPUs := n.Tasks == a.Tasks && n.CPUs == a.CPUs && n.Cores == a.Cores
			return sameCPUs && n.MemoryMB == a.MemoryMB && n.BookedGPUs == a.BookedGPUs && slices.Equal(n.Devices, a.Devices)
		})
		if unchanged {
			return old
		}
	}
	nodes := make([]view.PromisedNode, len(b.Slot.Nodes))
	for i, a := range b.Slot.Nodes {
		nodes[i] = view.PromisedNode{Node: ps.cycle.View.Nodes[a.Candidate].Host.Node.ID, NodeShare: a.NodeShare}
	}
	return nodes
}

// delayCause explains why the promise of a job, or of a heterogeneous job's leader, was not kept.
func (ps *Promises) delayCause(id job.ID) string {
	state := ps.ByJob[id]
	switch {
	case state != nil && state.blocked != nil:
		return ps.blame(state.blocked)
	case state != nil && state.cause != "":
		return state.cause
	}
	return "it is no longer entitled to a backfill reservation"
}

// blame names what has taken a promised slot. Bookings that merely kept their own promises had room
// beside it before, and are the last suspects.
func (ps *Promises) blame(blocked *blockedSlot) string {
	c := ps.cycle
	s := &blocked.slot
	if obstacle := c.Finder.Obstacle(blocked.query, s); obstacle != "" {
		return obstacle
	}
	var nodes bitset.Set
	s.AllNodes(nodes.Add)
	for node := range nodes.All {
		n := c.View.Nodes[node].Host.Node
		if id, held := c.Held[n.ID]; held {
			return fmt.Sprintf("job %d needs node %s to replace a failed node", id, n.Name)
		}
	}
	ahead := c.Timetable.All[:blocked.bookings]
	if cause := ps.blameBookings(ahead, false, s, &nodes); cause != "" {
		return cause
	}
	for node := range nodes.All {
		n := &c.View.Nodes[node]
		for i := range n.Allocs {
			if view.AllocEnd(n.Allocs[i].Until, c.Now) > s.Start {
				return fmt.Sprintf("job %d holds node %s beyond the planned start", n.Allocs[i].Job, n.Host.Node.Name)
			}
		}
	}
	if len(s.Licenses) > 0 {
		return "its licenses are in use beyond the planned start"
	}
	return cmp.Or(ps.blameBookings(ahead, true, s, &nodes), "jobs ahead of it need its nodes")
}

func (ps *Promises) blameBookings(bookings []*Booking, kept bool, s *fit.Slot, nodes *bitset.Set) string {
	for _, b := range bookings {
		if b.Kind == BookedCanceled || b.Kept != kept || b.Slot.Start >= s.End || b.Slot.End <= s.Start {
			continue
		}
		for i := range b.Slot.Nodes {
			if node := b.Slot.Nodes[i].Candidate; nodes.Has(node) {
				return fmt.Sprintf("job %d, which is ahead of it, needs node %s", b.Job.Summary.ID, ps.cycle.View.Nodes[node].Host.Node.Name)
			}
		}
	}
	return ""
}

// Delay reports a promise that a cycle could not keep.
type Delay struct {
	Job      job.ID
	From, To job.Time // To is 0 if the job has no planned start now
	Cause    string   // for people
}

// NodesFor returns the nodes of a job's promise, or nil if it has none.
func (ps *Promises) NodesFor(j *Candidate) *bitset.Set {
	if j.Promise == nil {
		return nil
	}
	return ps.NodesOf(j.Promise.Old)
}

// NodesOf returns the indexes of a promise's nodes, in a new set.
func (ps *Promises) NodesOf(p *view.Promise) *bitset.Set {
	nodes := &bitset.Set{}
	for _, n := range p.Nodes {
		if node, ok := ps.cycle.Finder.NodeIndex(n.Node); ok {
			nodes.Add(node)
		}
	}
	return nodes
}

// anyAllocOnPromisedNodes reports whether a job on the nodes of j's promise passes a test.
func (ps *Promises) anyAllocOnPromisedNodes(j *Candidate, test func(*view.NodeAlloc) bool) bool {
	for node := range ps.NodesFor(j).All {
		allocs := ps.cycle.View.Nodes[node].Allocs
		for i := range allocs {
			if test(&allocs[i]) {
				return true
			}
		}
	}
	return false
}

// AwaitsVictims reports whether jobs that were preempted for a job's promise are still terminating.
// Such a job keeps its reservation regardless of the budget.
func (ps *Promises) AwaitsVictims(j *Candidate) bool {
	return j.HasPreempted() && ps.anyAllocOnPromisedNodes(j, (*view.NodeAlloc).IsPreempted)
}

// IsDueOnSuspended reports whether a job's promise is due on the nodes of suspended jobs.
// The profile counts their cores as taken, so such a promise never looks free.
func (ps *Promises) IsDueOnSuspended(j *Candidate) bool {
	c := ps.cycle
	if c.View.PreemptSuspended == 0 || j.Promise == nil || j.Promise.started {
		return false
	}
	due := j.Promise.Old.Start <= view.AllocEnd(c.Now, c.Now)
	return due && ps.anyAllocOnPromisedNodes(j, func(a *view.NodeAlloc) bool { return a.PreemptSuspended })
}

// HoldsPromise reports whether a job was promised a start. It stays within the depth even if jobs have
// overtaken it since, or any user could void its reservation by submitting a short job and canceling it.
func (j *Candidate) HoldsPromise() bool {
	p := j.PromisedTask(0)
	return p != nil && !j.Promise.Old.Tentative && p.Task == j.Promise.Old.Task && p.Partition == j.Queries[0].Partition.Name
}
