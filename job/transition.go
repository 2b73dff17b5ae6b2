package job

import (
	"fmt"
	"sort"
)

// transitions lists the legal changes of the base state, indexed by the old and then the new
// state. Every change to a job record is checked against it.
//
// An ended job can only return to PENDING, by being requeued. The end state of an attempt changes
// only in the cases of mayReviseOutcome.
var transitions = [...][OutOfMemory + 1]bool{
	Pending: {Running: true, Cancelled: true, Deadline: true, Failed: true, NodeFail: true, BootFail: true, Preempted: true},
	Running: {Suspended: true, Completed: true, Cancelled: true, Failed: true, Timeout: true, NodeFail: true,
		Preempted: true, BootFail: true, Deadline: true, OutOfMemory: true},
	Suspended: {Running: true, Completed: true, Cancelled: true, Failed: true, Timeout: true, NodeFail: true,
		Preempted: true, BootFail: true, Deadline: true, OutOfMemory: true},
	Completed:   {Pending: true},
	Cancelled:   {Pending: true},
	Failed:      {Pending: true},
	Timeout:     {Pending: true},
	NodeFail:    {Pending: true},
	Preempted:   {Pending: true},
	BootFail:    {Pending: true},
	Deadline:    {Pending: true},
	OutOfMemory: {Pending: true},
}

// CanTransitionTo reports whether a job in state s may change to state next. Staying in the same
// state is always legal.
func (s State) CanTransitionTo(next State) bool {
	if s == next {
		return true
	}
	return int(s) < len(transitions) && int(next) < len(transitions[s]) && transitions[s][next]
}

// CheckTransition returns an error if replacing the record old with next is illegal. old is nil
// for a new record. A new record must be PENDING, except that tasks split off a pending array may
// go directly to any state that can follow PENDING.
func CheckTransition(old, next *Job) error {
	isSplitOff := next.Array.JobID != 0 && next.Array.JobID != next.ID
	isRestart := old != nil && next.Attempt == old.Attempt+1 && restartsInPlace(old, next)
	switch {
	case old == nil && next.State != Pending && !(isSplitOff && Pending.CanTransitionTo(next.State)):
		return fmt.Errorf("job %d cannot be created in state %s", next.ID, next.State)
	case old == nil:
		return nil
	case !old.State.CanTransitionTo(next.State) && !mayReviseOutcome(old, next.State):
		return fmt.Errorf("job %d cannot transition from %s to %s", next.ID, old.State, next.State)
	case old.State.HasEnded() && next.State == Pending && next.Attempt != old.Attempt+1:
		return fmt.Errorf("job %d cannot be requeued as attempt %d after attempt %d", next.ID, next.Attempt, old.Attempt)
	case old.Attempt != next.Attempt && !isRestart && (!old.State.HasEnded() || next.State != Pending):
		return fmt.Errorf("job %d cannot change from attempt %d to %d while %s", next.ID, old.Attempt, next.Attempt, old.State)
	case old.IsTerminal() && next.State.HasEnded() && !next.IsTerminal():
		return fmt.Errorf("job %d has ended and cannot be completing again", next.ID)
	case next.State == Pending && next.Alloc.HoldsNodes():
		return fmt.Errorf("job %d cannot be pending while it holds nodes", next.ID)
	case next.State.IsActive() && next.Alloc == nil:
		return fmt.Errorf("job %d cannot run without an allocation", next.ID)
	}
	return nil
}

// restartsInPlace reports whether next may begin a new attempt in the allocation of old. That requires
// the old attempt to have stopped on all nodes.
func restartsInPlace(old, next *Job) bool {
	if old.State != Running || next.State != Running {
		return false
	}
	return old.Alloc.Recovery.StopsAllNodes() && old.Alloc.Recovery.Fenced
}

// mayReviseOutcome reports whether the end state of an attempt may change to next: if the job is
// canceled while it is requeuing, one of its nodes turns out to have failed while it is completing, or its
// results are not saved.
func mayReviseOutcome(j *Job, next State) bool {
	if j.IsStagingOut() && j.State == Completed {
		return next.HasEnded()
	}
	if next == NodeFail {
		return j.Flags&Completing != 0 && (j.State == Completed || j.State == Failed)
	}
	return next == Cancelled && j.IsRequeuing()
}

// HoldsNodes reports whether any share has not been released or is about to be replaced. It returns
// false for a nil allocation.
func (a *Allocation) HoldsNodes() bool {
	if a == nil {
		return false
	}
	for i := range a.Nodes {
		if !a.Nodes[i].Released {
			return true
		}
	}
	return a.Recovery != nil
}

// FirstHeldNode returns the first node that the allocation has not released, or else its first node.
func (a *Allocation) FirstHeldNode() NodeID {
	for i := range a.Nodes {
		if !a.Nodes[i].Released {
			return a.Nodes[i].Node
		}
	}
	return a.Nodes[0].Node
}

// UnreleasedCount returns the number of shares that have not been released.
func (a *Allocation) UnreleasedCount() int {
	n := 0
	if a != nil {
		for i := range a.Nodes {
			if !a.Nodes[i].Released {
				n++
			}
		}
	}
	return n
}

// ShareIndex returns the index in a.Nodes of the share on the given node, or -1 if there is none.
// Callers may look up each of thousands of nodes, and shares are usually sorted by node ID, so it
// tries a binary search first.
func (a *Allocation) ShareIndex(id NodeID) int {
	if a == nil {
		return -1
	}
	at := sort.Search(len(a.Nodes), func(i int) bool { return a.Nodes[i].Node >= id })
	if at < len(a.Nodes) && a.Nodes[at].Node == id {
		return at
	}
	for i := range a.Nodes {
		if a.Nodes[i].Node == id {
			return i
		}
	}
	return -1
}
