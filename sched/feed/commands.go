package feed

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/sched"
	"muster/sched/preempt"
	"muster/sched/reshape"
	"muster/sched/view"
	"muster/state"
)

// maxExpiredBatch bounds the jobs that one command ends for their deadline.
const maxExpiredBatch = 4096

// maxExpiredSetBytes is the size of the task sets at which such a command is full.
const maxExpiredSetBytes = 1 << 20

// Commands converts a plan that was made from snap into state commands. Preemptions come first,
// because the starts need the resources that they free.
func Commands(plan *sched.Plan, snap *state.Snapshot) []state.Command {
	var list []state.Command
	for _, v := range plan.Preempt {
		if v.Suspend {
			list = append(list, &state.Suspend{Targets: []state.Target{recordTarget(snap, v.Victim)}, Preempt: true})
			continue
		}
		attempt := v.Attempt
		end := &state.Terminate{Targets: []state.Target{recordTarget(snap, v.Victim)}, FinalState: job.Preempted, Attempt: &attempt, Grace: v.Grace, Preemptor: v.For, Cause: v.Cause}
		if v.Requeue {
			end.Then = job.ActionRequeue
		}
		list = append(list, end)
	}
	var afterStarts []state.Command
	for _, r := range plan.Reshapes {
		r.Join = storableShares(r.Join, snap)
		ends := func(p preempt.Preemption) bool { return p.Victim == r.Job && !p.Suspend }
		switch cmd := state.Command(&state.Reshape{Change: r}); {
		case !r.Op.Shrinks():
			afterStarts = append(afterStarts, cmd)
		case !slices.ContainsFunc(plan.Preempt, ends):
			list = slices.Insert(list, 0, cmd) // before a suspension of the rest
		}
	}
	list = appendVictimPriorities(list, plan, snap)
	list = appendExpired(list, plan, snap)
	list = appendStarts(list, plan, snap)
	if len(plan.Moves) > 0 {
		list = append(list, &state.WarnOfDrains{Jobs: plan.Moves, HasPlace: true})
	}
	list = append(list, afterStarts...)
	for _, id := range plan.Resume {
		list = append(list, &state.Suspend{Targets: []state.Target{recordTarget(snap, id)}, Resume: true, Preempt: true})
	}
	return list
}

// SetSparePools converts the result of reshape.Refill into its state command.
func SetSparePools(changes []reshape.PoolChange) *state.SetSparePools {
	cmd := &state.SetSparePools{}
	for _, c := range changes {
		cmd.Changes = append(cmd.Changes, state.PoolChange(c))
	}
	return cmd
}

// appendVictimPriorities appends a command that updates the priorities of the jobs to be requeued.
// They were last computed before the jobs started, while the jobs behind them have aged since.
func appendVictimPriorities(list []state.Command, plan *sched.Plan, snap *state.Snapshot) []state.Command {
	if len(plan.Preempt) == 0 {
		return list
	}
	ranker := NewRanker(snap)
	var priorities []state.JobPriority
	for _, v := range plan.Preempt {
		j := snap.Job(v.Victim)
		if ranker == nil || !v.Requeue || j == nil || j.FixedPriority || j.Hold.IsHeld() {
			continue
		}
		if rank := ranker.Rank(j, snap.Now()); rank.Differs(j) {
			priorities = append(priorities, state.JobPriority{Job: j.ID, Priority: rank.Priority, Offsets: rank.Offsets})
		}
	}
	if priorities == nil {
		return list
	}
	return append(list, &state.Reprioritize{List: priorities})
}

// appendExpired appends the commands that end the jobs which can no longer meet their deadline.
func appendExpired(list []state.Command, plan *sched.Plan, snap *state.Snapshot) []state.Command {
	var end *state.Terminate
	setBytes := 0
	for _, id := range plan.Expired {
		if end == nil || len(end.Targets) == maxExpiredBatch || setBytes >= maxExpiredSetBytes {
			end = &state.Terminate{FinalState: job.Deadline, Reason: job.ReasonDeadLine}
			list = append(list, end)
			setBytes = 0
		}
		target := recordTarget(snap, id)
		end.Targets = append(end.Targets, target)
		setBytes += target.Tasks.Bytes()
	}
	return list
}

// recordTarget returns a target for exactly one job record. An array's ID alone would select all
// of its tasks.
func recordTarget(snap *state.Snapshot, id job.ID) state.Target {
	t := state.Target{Job: id}
	if j := snap.Job(id); j != nil && j.Array.JobID == id {
		t.Tasks = j.Tasks()
	}
	return t
}

// appendStarts appends one command per start. The components of a heterogeneous job share one
// command, so that they start atomically.
func appendStarts(list []state.Command, plan *sched.Plan, snap *state.Snapshot) []state.Command {
	var hetStarts map[job.ID]*state.StartHet // by leader ID
	for i := range plan.Starts {
		s := &plan.Starts[i]
		j := snap.Job(s.Job)
		start := &state.Start{Job: s.Job, Task: s.Task, Alloc: s.Alloc, Limit: s.Limit}
		start.Alloc.Nodes = storableShares(s.Alloc.Nodes, snap)
		if j != nil {
			start.Revision = j.Revision
		}
		if j == nil || j.Het.Leader == 0 {
			list = append(list, start)
			continue
		}
		all := hetStarts[j.Het.Leader]
		if all == nil {
			all = &state.StartHet{}
			if hetStarts == nil {
				hetStarts = map[job.ID]*state.StartHet{}
			}
			hetStarts[j.Het.Leader] = all
			list = append(list, all)
		}
		all.Components = append(all.Components, *start)
	}
	return list
}

// storableShares returns the shares without the fields that the cluster version lacks, for which the leader would refuse
// the whole command.
func storableShares(shares []job.Share, snap *state.Snapshot) []job.Share {
	if snap.Version() >= 2 || !slices.ContainsFunc(shares, func(s job.Share) bool { return s.IsShort() }) {
		return shares
	}
	shares = slices.Clone(shares)
	for i := range shares {
		shares[i].WholeCPUs, shares[i].WholeMemoryMB = 0, 0
	}
	return shares
}

// Promises returns the command that changes the promises in snap to those of the plan, or nil if
// they are equal. A quick plan never changes promises.
func Promises(plan *sched.Plan, snap *state.Snapshot) *state.UpdatePromises {
	return New().Promises(plan, snap)
}

// Promises is like the function Promises, for a plan made from the feed's latest view. It is
// faster because it skips comparing the nodes of promises that were kept unchanged.
func (f *Feed) Promises(plan *sched.Plan, snap *state.Snapshot) *state.UpdatePromises {
	if plan.Quick {
		return nil
	}
	var out state.UpdatePromises
	retained := 0 // promises in both the snapshot and the plan
	for i := range plan.Promises[:min(len(plan.Promises), state.MaxPromises)] {
		n := &plan.Promises[i]
		old := snap.PromiseFor(n.Job)
		if old != nil {
			retained++
		}
		if old == nil || !promiseUnchanged(old, n, f.sharesNodeList(old, n)) {
			out.Set = append(out.Set, toState(n))
		}
	}
	if retained < snap.PromiseCount() {
		out.Drop = droppedPromises(plan, snap.Promises())
	}
	for _, d := range plan.Delays {
		out.Delayed = append(out.Delayed, state.PromiseDelay{Job: d.Job, Cause: d.Cause})
	}
	if len(out.Set)+len(out.Drop)+len(out.Delayed) == 0 {
		return nil
	}
	changes := out // copy, so that out escapes only if there are changes
	return &changes
}

// droppedPromises returns the jobs whose promises the plan no longer has. Jobs that start are
// omitted, since starting removes their promise.
func droppedPromises(plan *sched.Plan, all []*state.PromisedStart) []job.ID {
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

// sharesNodeList reports whether p still uses the node slice that the view holds for old.
func (f *Feed) sharesNodeList(old *state.PromisedStart, p *view.Promise) bool {
	if len(p.Nodes) < 2 {
		return false // comparing is just as fast
	}
	at, known := slices.BinarySearchFunc(f.storedPromises, old.Job, func(x *state.PromisedStart, id job.ID) int { return cmp.Compare(x.Job, id) })
	return known && f.storedPromises[at] == old && len(old.Nodes) == len(p.Nodes) && &f.view.Promises[at].Nodes[0] == &p.Nodes[0]
}

// promiseUnchanged reports whether toState(p) would equal old. If sameNodes is set, the nodes are
// already known to be equal.
func promiseUnchanged(old *state.PromisedStart, p *view.Promise, sameNodes bool) bool {
	sameStart := old.Task == p.Task && old.Start == p.Start && old.Partition == p.Partition && view.Cover(old.Cover) == p.Cover && old.Turn == p.Turn
	sameRequest := old.Fingerprint == p.Fingerprint && old.Limit == p.Limit && slices.Equal(old.Licenses, p.Licenses)
	if !sameStart || !sameRequest || old.HasPreempted != p.HasPreempted || old.Tentative != p.Tentative {
		return false
	}
	sameTask := func(a state.PromisedTask, b view.Promise) bool { return promiseUnchanged(taskPromise(&a), &b, false) }
	if !slices.EqualFunc(old.NextTasks, p.NextTasks, sameTask) {
		return false
	}
	return sameNodes || slices.EqualFunc(old.Nodes, p.Nodes, shareUnchanged)
}

// shareUnchanged reports whether a stored share equals the scheduler's share of a node.
func shareUnchanged(a state.PromisedShare, b view.PromisedNode) bool {
	sameCPUs := a.Tasks == uint32(b.Tasks) && a.CPUs == uint32(b.CPUs) && a.Cores == uint32(b.Cores)
	if a.Node != b.Node || !sameCPUs || a.MemoryMB != uint64(max(0, b.MemoryMB)) {
		return false
	}
	sameCount := func(x uint64, y int64) bool { return x == uint64(max(0, y)) }
	return a.Booked == b.BookedGPUs && slices.EqualFunc(a.GRES, b.Devices, sameCount)
}

// toState converts a scheduler promise to its stored form.
func toState(p *view.Promise) state.PromisedStart {
	out := state.PromisedStart{Job: p.Job, Task: p.Task, Start: p.Start, Partition: p.Partition, Cover: uint8(p.Cover), Turn: p.Turn, Licenses: p.Licenses, Fingerprint: p.Fingerprint, Limit: p.Limit,
		HasPreempted: p.HasPreempted, Tentative: p.Tentative, Nodes: slices.Grow([]state.PromisedShare(nil), len(p.Nodes))}
	for i := range p.NextTasks {
		x := toState(&p.NextTasks[i])
		out.NextTasks = append(out.NextTasks, state.PromisedTask{Task: x.Task, Start: x.Start, Nodes: x.Nodes, Licenses: x.Licenses, Limit: x.Limit})
	}
	for i := range p.Nodes {
		n := &p.Nodes[i]
		s := state.PromisedShare{Node: n.Node, Booked: n.BookedGPUs, Tasks: uint32(n.Tasks), CPUs: uint32(n.CPUs), Cores: uint32(n.Cores), MemoryMB: uint64(max(0, n.MemoryMB))}
		for _, d := range n.Devices {
			s.GRES = append(s.GRES, uint64(max(0, d)))
		}
		out.Nodes = append(out.Nodes, s)
	}
	return out
}

// taskPromise converts the promise of a later array task into a standalone promise.
func taskPromise(x *state.PromisedTask) *state.PromisedStart {
	return &state.PromisedStart{Task: x.Task, Start: x.Start, Nodes: x.Nodes, Licenses: x.Licenses, Limit: x.Limit}
}
