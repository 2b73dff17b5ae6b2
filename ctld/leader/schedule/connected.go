package schedule

import (
	"cmp"
	"slices"
	"time"

	"muster/internal/hostlist"
	"muster/job"
	"muster/sched"
	"muster/sched/preempt"
	"muster/state"
)

// A node that is in service may not be connected to this leader: after an election, or after its stream has ended. Within
// [timers] unresponsive_timeout it either connects, or is marked as not responding. Until then the scheduler plans with it
// as before, so that no promise moves, but commits nothing for a job that would use it.

// connectPollInterval is the time between cycles while a job waits for a node to connect.
const connectPollInterval = 50 * time.Millisecond

// heldJobs holds the jobs of a plan that wait for nodes to connect.
type heldJobs struct {
	snap  *state.Snapshot
	nodes map[job.ID][]string // the names of those nodes, by key
}

// findHeld returns the jobs to which plan gives a node that is on, but not connected.
func (s *Scheduler) findHeld(plan *sched.Plan, snap *state.Snapshot) heldJobs {
	h := heldJobs{snap: snap, nodes: map[job.ID][]string{}}
	if s.IsConnected == nil {
		return h
	}
	check := func(id job.ID, node job.NodeID) {
		if n := snap.Node(node); n != nil && !n.IsOff() && !s.IsConnected(n.Name) {
			h.nodes[h.key(id)] = append(h.nodes[h.key(id)], n.Name)
		}
	}
	for i := range plan.Starts {
		for _, share := range plan.Starts[i].Alloc.Nodes {
			check(plan.Starts[i].Job, share.Node)
		}
	}
	for _, change := range plan.Reshapes {
		for _, share := range change.Join {
			check(change.Job, share.Node)
		}
	}
	for node, id := range plan.Held {
		check(id, node)
	}
	for i := range plan.Promises {
		p := &plan.Promises[i]
		for k := 0; p.HasPreempted && k < len(p.Nodes); k++ {
			check(p.Job, p.Nodes[k].Node)
		}
	}
	return h
}

// key returns the same ID for all components of a heterogeneous job.
func (h heldJobs) key(id job.ID) job.ID {
	if j := h.snap.Job(id); j != nil {
		return cmp.Or(j.Het.Leader, id)
	}
	return id
}

func (h heldJobs) isEmpty() bool { return len(h.nodes) == 0 }

func (h heldJobs) has(id job.ID) bool { return h.nodes[h.key(id)] != nil }

// filterPlan returns plan without what it does for the held jobs, and with a pending reason in place of their starts. It
// does not modify plan.
func (h heldJobs) filterPlan(plan *sched.Plan) *sched.Plan {
	if h.isEmpty() {
		return plan
	}
	out := *plan
	out.Starts = without(plan.Starts, func(s sched.Start) bool { return h.has(s.Job) })
	out.Preempt = without(plan.Preempt, func(p preempt.Preemption) bool { return h.has(p.For) })
	out.Reshapes = without(plan.Reshapes, func(r job.Reshape) bool { return len(r.Join) > 0 && h.has(r.Job) || h.has(r.For) })
	out.Moves = without(plan.Moves, h.has)

	out.Diagnoses = slices.Clone(plan.Diagnoses)
	explained := map[job.ID]bool{}
	for i := range out.Diagnoses {
		if d := &out.Diagnoses[i]; h.has(d.Job) {
			d.Reasons = slices.Concat(h.reason(d.Job), d.Reasons)
			explained[d.Job] = true
		}
	}
	for i := range plan.Starts {
		if id := plan.Starts[i].Job; h.has(id) && !explained[id] {
			out.Diagnoses = append(out.Diagnoses, sched.Diagnosis{Job: id, Reasons: h.reason(id)})
			explained[id] = true
		}
	}
	return &out
}

func (h heldJobs) reason(id job.ID) []job.PendingReason {
	names := slices.Clone(h.nodes[h.key(id)])
	hostlist.Sort(names)
	return []job.PendingReason{job.ReasonReqNodeNotAvail.Withf("waiting for %.200s to connect", hostlist.Compress(slices.Compact(names)))}
}

// keepPromises removes from the commands the changes to the promises of held jobs, which assume preemptions or starts
// that have not happened.
func (h heldJobs) keepPromises(list []state.Command) []state.Command {
	return slices.DeleteFunc(list, func(cmd state.Command) bool {
		update, ok := cmd.(*state.UpdatePromises)
		if !ok || h.isEmpty() {
			return false
		}
		update.Set = without(update.Set, func(p state.PromisedStart) bool { return h.has(p.Job) })
		update.Delayed = without(update.Delayed, func(d state.PromiseDelay) bool { return h.has(d.Job) })
		update.Drop = without(update.Drop, h.has)
		return len(update.Set)+len(update.Delayed)+len(update.Drop) == 0
	})
}

// without is like slices.DeleteFunc, but does not modify list.
func without[T any](list []T, drop func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), drop)
}
