// Package wake tells the power saving loop which nodes the schedule will need soon.
//
// It reads only the replicated state, so a new leader reaches the same result without running the
// scheduler.
package wake

import (
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/sched/view"
	"muster/state"
)

// margin is added to the resume timeout, for the delay until the resume program is started.
const margin = 5 * view.Second

// Needed returns the IDs of the nodes that should be on: the members of spare pools, and the nodes of
// planned starts and advance reservations that begin soon. It omits nodes that are out of service.
//
// For a node that is off, soon means within its resume timeout. For a node that is on, it means too soon
// to power the node down and up again. The second interval includes the first, so a node that was
// powered up stays needed for as long as the plan stands.
func Needed(snap *state.Snapshot, now job.Time) *bitset.Set {
	planned := plannedStarts(snap)
	needed := &bitset.Set{}
	for n := range snap.Nodes() {
		start, isPlanned := planned[n.ID]
		if n.SparePool != "" || isPlanned && start <= now+leadTime(snap, n) {
			needed.Add(int(n.ID))
		}
	}
	for r := range snap.Reservations() {
		addReserved(needed, snap, r.At(now), now)
	}
	for _, id := range needed.Slice() {
		if !snap.Node(job.NodeID(id)).Available() {
			needed.Remove(id)
		}
	}
	return needed
}

// plannedStarts returns the earliest planned start on each node that has any.
func plannedStarts(snap *state.Snapshot) map[job.NodeID]job.Time {
	starts := map[job.NodeID]job.Time{}
	note := func(start job.Time, shares []state.PromisedShare) {
		for i := range shares {
			if other, ok := starts[shares[i].Node]; !ok || start < other {
				starts[shares[i].Node] = start
			}
		}
	}
	for _, p := range snap.Promises() {
		note(p.Start, p.Nodes)
		for i := range p.NextTasks {
			note(p.NextTasks[i].Start, p.NextTasks[i].Nodes)
		}
	}
	return starts
}

// addReserved adds the nodes that must be on when an advance reservation begins. They count as idle
// only from then on, so that an unused reservation does not keep them on to its end.
func addReserved(needed *bitset.Set, snap *state.Snapshot, r *partition.Reservation, now job.Time) {
	hasEnded := r.End != 0 && r.End <= now
	neverBegins := r.FloatOffset != 0
	if hasEnded || neverBegins || r.IsMaintenance() {
		return
	}
	for _, id := range r.Nodes {
		n := snap.Node(id)
		if n == nil || now+leadTime(snap, n) < r.Start {
			continue
		}
		idleUntil := r.Start + job.Time(snap.PowerTimers(n).SuspendTime)*view.Second
		if now < r.Start || !n.IsOff() && now < idleUntil {
			needed.Add(int(id))
		}
	}
}

// leadTime returns how long before its next use a node is needed.
func leadTime(snap *state.Snapshot, n *partition.Node) job.Time {
	timers := snap.PowerTimers(n)
	lead := job.Time(timers.ResumeTimeout)*view.Second + margin
	if n.IsOff() {
		return lead
	}
	return lead + job.Time(timers.SuspendTimeout)*view.Second + margin
}
