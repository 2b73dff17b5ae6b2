package job

import (
	"fmt"
	"slices"
	"sort"
)

// transitions lists the phases that may follow each phase of an attempt.
var transitions = [PhaseEnded + 1][]Phase{
	PhaseQueued:     {PhaseBooting, PhaseStagingIn, PhaseRunning, PhaseEnded},
	PhaseBooting:    {PhaseStagingIn, PhaseRunning, PhaseCleaning, PhaseEnded},
	PhaseStagingIn:  {PhaseRunning, PhaseCleaning, PhaseEnded},
	PhaseRunning:    {PhaseRecovering, PhaseStagingOut, PhaseCleaning, PhaseEnded},
	PhaseRecovering: {PhaseRunning, PhaseStagingOut, PhaseCleaning, PhaseEnded},
	PhaseStagingOut: {PhaseCleaning, PhaseEnded},
	PhaseCleaning:   {PhaseEnded},
}

func (p Phase) mayLeadTo(next Phase) bool { return p == next || slices.Contains(transitions[p], next) }

// CheckTransition returns an error if replacing the record old with next is illegal. old is nil
// for a new record, which must be queued unless it holds tasks that are split off a pending array.
func CheckTransition(old, next *Job) error {
	if err := next.checkPhase(); err != nil {
		return err
	}
	to := &next.Attempt
	if old == nil {
		isSplitOff := next.Array.JobID != 0 && next.Array.JobID != next.ID
		if to.Phase != PhaseQueued && !(isSplitOff && PhaseQueued.mayLeadTo(to.Phase)) {
			return fmt.Errorf("job %d cannot be created in phase %q", next.ID, to.Phase)
		}
		return nil
	}
	switch from := &old.Attempt; {
	case to.Number == from.Number+1 && mayFollow(old, to.Phase):
	case to.Number != from.Number:
		return fmt.Errorf("job %d cannot go from attempt %d, %s, to attempt %d, %s", next.ID, from.Number, from.Phase, to.Number, to.Phase)
	case !from.Phase.mayLeadTo(to.Phase), old.IsTerminal() && !next.IsTerminal():
		return fmt.Errorf("job %d cannot go from phase %q to %q", next.ID, from.Phase, to.Phase)
	case old.State.HasEnded() && next.State != old.State && !mayReviseOutcome(old, next.State):
		return fmt.Errorf("job %d cannot change its outcome from %s to %s", next.ID, old.State, next.State)
	}
	return nil
}

// checkPhase returns an error if the record contradicts its attempt's phase.
func (j *Job) checkPhase() error {
	phase := j.Attempt.Phase
	switch state, flags := j.Attempt.slurmState(); {
	case state != j.State, flags != j.Flags, state.HasEnded() != (phase >= PhaseStagingOut):
		return fmt.Errorf("job %d cannot be %s with flags %#x in phase %q", j.ID, j.State, uint32(j.Flags), phase)
	case (phase == PhaseQueued || phase == PhaseEnded) && j.Alloc.HoldsNodes():
		return fmt.Errorf("job %d cannot hold nodes in phase %q", j.ID, phase)
	case state.IsActive() && j.Alloc == nil:
		return fmt.Errorf("job %d cannot run without an allocation", j.ID)
	case j.IsRecovering() != (phase == PhaseRecovering):
		return fmt.Errorf("the recovery of job %d does not match phase %q", j.ID, phase)
	}
	return nil
}

// mayFollow reports whether the attempt after that of j may begin in a phase. The old one must have stopped on all nodes.
func mayFollow(j *Job, first Phase) bool {
	if first == PhaseQueued {
		return j.Attempt.Phase == PhaseEnded
	}
	return first == PhaseRunning && j.State == Running && j.Alloc.Recovery.StopsAllNodes() && j.Alloc.Recovery.Fenced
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
		if a.Nodes[i].HoldsResources() {
			return true
		}
	}
	return a.Recovery != nil
}

// FirstHeldNode returns the first node that the allocation has not released, or else its first node.
func (a *Allocation) FirstHeldNode() NodeID {
	for i := range a.Nodes {
		if a.Nodes[i].HoldsResources() {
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
			if a.Nodes[i].HoldsResources() {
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
