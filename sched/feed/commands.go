package feed

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched"
	"muster/state"
)

// Commands turns a plan into commands: preemptions first, since starts need
// what they free.
func Commands(plan *sched.Plan, snap *state.Snapshot) []state.Command {
	var list []state.Command
	for _, v := range plan.Preempt {
		if v.Suspend {
			list = append(list, &state.Suspend{Targets: []state.Target{recordOf(snap, v.Victim)}, Displaced: true})
			continue
		}
		attempt := v.Attempt
		end := &state.End{Targets: []state.Target{recordOf(snap, v.Victim)}, To: job.Preempted, Attempt: &attempt, Grace: v.Grace}
		if v.Requeue {
			end.Flags = job.Requeued
		}
		list = append(list, end)
	}
	if len(plan.Expired) > 0 {
		end := &state.End{To: job.Deadline, Reason: job.ReasonDeadLine}
		for _, id := range plan.Expired {
			end.Targets = append(end.Targets, recordOf(snap, id))
		}
		list = append(list, end)
	}
	list = starts(list, plan, snap)
	for _, id := range plan.Resume {
		list = append(list, &state.Suspend{Targets: []state.Target{recordOf(snap, id)}, Resume: true, Displaced: true})
	}
	return list
}

// recordOf names one record: the id of an array alone would mean all its tasks.
func recordOf(snap *state.Snapshot, id job.ID) state.Target {
	t := state.Target{Job: id}
	if j := snap.Job(id); j != nil && j.Array.JobID == id {
		t.Tasks = j.Array.Waiting
		if t.Tasks == nil {
			t.Tasks = bitset.Of(int(j.Array.Task))
		}
	}
	return t
}

// starts appends one command of each start, and one of all components of a
// heterogeneous job: it starts as a whole or not at all.
func starts(list []state.Command, plan *sched.Plan, snap *state.Snapshot) []state.Command {
	var together map[job.ID]*state.StartHet // by leader
	for i := range plan.Starts {
		s := &plan.Starts[i]
		j := snap.Job(s.Job)
		if j == nil || j.Het.Leader == 0 {
			list = append(list, &state.Start{Job: s.Job, Task: s.Task, Alloc: s.Alloc, Limit: s.Limit})
			continue
		}
		all := together[j.Het.Leader]
		if all == nil {
			all = &state.StartHet{}
			if together == nil {
				together = map[job.ID]*state.StartHet{}
			}
			together[j.Het.Leader] = all
			list = append(list, all)
		}
		all.Components = append(all.Components, state.Start{Job: s.Job, Task: s.Task, Alloc: s.Alloc, Limit: s.Limit})
	}
	return list
}

// Promises is what differs between the promises of a plan and those of the
// root it was made from; nil if nothing does. A quick plan leaves all as they are.
func Promises(plan *sched.Plan, snap *state.Snapshot) *state.Promise {
	return New().Promises(plan, snap)
}

// Promises is the same for a plan of the feed's last view, but sooner: the nodes of a promise that was simply
// kept are not compared.
func (f *Feed) Promises(plan *sched.Plan, snap *state.Snapshot) *state.Promise {
	if plan.Quick {
		return nil
	}
	var out state.Promise
	stay := 0 // promises of the root that the plan has, too
	for i := range plan.Promises[:min(len(plan.Promises), state.MaxPromises)] {
		n := &plan.Promises[i]
		old := snap.PromiseOf(n.Job)
		if old != nil {
			stay++
		}
		if old == nil || !isPlanned(old, n, f.hasNodesOf(old, n)) {
			out.Set = append(out.Set, planned(n))
		}
	}
	if stay < snap.PromiseCount() {
		out.Drop = dropped(plan, snap.Promises())
	}
	for _, d := range plan.Delays {
		out.Delayed = append(out.Delayed, state.Delayed{Job: d.Job, From: d.From, To: d.To, Cause: d.Cause})
	}
	if len(out.Set)+len(out.Drop)+len(out.Delayed) == 0 {
		return nil
	}
	changes := out // made only where there are any
	return &changes
}

// dropped lists the jobs whose promises are no longer in a plan. Those that start lose theirs by that.
func dropped(plan *sched.Plan, all []*state.Planned) []job.ID {
	keeps := make(map[job.ID]bool, len(plan.Promises)+len(plan.Starts))
	for i := range plan.Promises[:min(len(plan.Promises), state.MaxPromises)] {
		keeps[plan.Promises[i].Job] = true
	}
	for i := range plan.Starts {
		keeps[plan.Starts[i].Job] = true
	}
	var list []job.ID
	for _, old := range all {
		if !keeps[old.Job] {
			list = append(list, old.Job)
		}
	}
	return list
}

// hasNodesOf tells whether a promise has the very list of nodes that the view was given for one of state.
func (f *Feed) hasNodesOf(old *state.Planned, p *sched.Promise) bool {
	if len(p.Nodes) < 2 {
		return false // to compare is as quick
	}
	at, known := slices.BinarySearchFunc(f.planned, old.Job, func(x *state.Planned, id job.ID) int { return cmp.Compare(x.Job, id) })
	return known && f.planned[at] == old && len(old.Nodes) == len(p.Nodes) && &f.view.Promises[at].Nodes[0] == &p.Nodes[0]
}

// isPlanned tells whether planned would give the same again. sameNodes: that is known of the nodes.
func isPlanned(old *state.Planned, p *sched.Promise, sameNodes bool) bool {
	return old.Task == p.Task && old.Start == p.Start && old.Partition == p.Partition && old.Shape == p.Shape && old.Limit == p.Limit &&
		old.Rank == p.Rank && old.Cleared == p.Cleared && slices.Equal(old.Licenses, p.Licenses) &&
		slices.EqualFunc(old.Further, p.Further, func(a state.PlannedTask, b sched.Promise) bool { return isPlanned(ofTask(&a), &b, false) }) &&
		(sameNodes || slices.EqualFunc(old.Nodes, p.Nodes, func(a state.PlannedShare, b sched.PromisedNode) bool {
			return a.Node == b.Node && a.Tasks == uint32(b.Tasks) && a.CPUs == uint32(b.CPUs) && a.Cores == uint32(b.Cores) && a.MemoryMB == uint64(max(0, b.MemoryMB)) &&
				a.Booked == b.Booked && slices.EqualFunc(a.Devices, b.Devices, func(x uint64, y int64) bool { return x == uint64(max(0, y)) })
		}))
}

// planned is a promise of the planner as state keeps it.
func planned(p *sched.Promise) state.Planned {
	out := state.Planned{Job: p.Job, Task: p.Task, Start: p.Start, Partition: p.Partition, Licenses: p.Licenses, Shape: p.Shape, Limit: p.Limit, Rank: p.Rank,
		Cleared: p.Cleared, Nodes: slices.Grow([]state.PlannedShare(nil), len(p.Nodes))}
	for i := range p.Further {
		x := planned(&p.Further[i])
		out.Further = append(out.Further, state.PlannedTask{Task: x.Task, Start: x.Start, Nodes: x.Nodes, Licenses: x.Licenses, Limit: x.Limit})
	}
	for i := range p.Nodes {
		n := &p.Nodes[i]
		s := state.PlannedShare{Node: n.Node, Booked: n.Booked, Tasks: uint32(n.Tasks), CPUs: uint32(n.CPUs), Cores: uint32(n.Cores), MemoryMB: uint64(max(0, n.MemoryMB))}
		for _, d := range n.Devices {
			s.Devices = append(s.Devices, uint64(max(0, d)))
		}
		out.Nodes = append(out.Nodes, s)
	}
	return out
}

// ofTask is a further task of an array as a promise by itself.
func ofTask(x *state.PlannedTask) *state.Planned {
	return &state.Planned{Task: x.Task, Start: x.Start, Nodes: x.Nodes, Licenses: x.Licenses, Limit: x.Limit}
}
