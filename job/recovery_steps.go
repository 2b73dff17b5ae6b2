package job

import (
	"errors"
	"fmt"
	"slices"
)

// CheckAutoResume returns an error if the job cannot restart a step after a node failure.
func (j *Job) CheckAutoResume() error {
	switch action := j.NodeFailAction(); {
	case action.IsInPlace():
		return nil
	case j.Het.Leader != 0:
		return errors.New("the steps of a heterogeneous job cannot be restarted: remove --auto-resume and --on-node-fail from srun")
	case action != NodeFailDefault:
		return fmt.Errorf("the job has --on-node-fail=%s, so its steps cannot be restarted: submit it with --on-node-fail=restart-step", action)
	case j.Request.NoKill:
		return errors.New("the job has --no-kill, so its steps cannot be restarted: submit it with --on-node-fail=restart-step instead")
	}
	return nil
}

// LeaseOn returns the lease, in seconds, that the node with the given ID is known to enforce for the
// attempt. It is 0 if there is none, or if the node has yet to confirm it.
func (a *Allocation) LeaseOn(id NodeID) uint32 {
	if !a.AutoResume {
		return a.Lease
	}
	if at := a.ShareIndex(id); at >= 0 && a.Nodes[at].AwaitsLease() {
		return 0
	}
	return a.Lease
}

// Holds reports whether the allocation has the node with the given ID, and has not released it.
func (a *Allocation) Holds(id NodeID) bool {
	at := a.ShareIndex(id)
	return at >= 0 && a.Nodes[at].HoldsResources()
}

// AwaitsLease reports whether a working node has yet to confirm the attempt's lease.
func (a *Allocation) AwaitsLease() bool {
	return slices.ContainsFunc(a.Nodes, func(s Share) bool { return s.AwaitsLease() && s.IsWorking() })
}

// NodeListVersion returns a number that grows within an attempt whenever a node fails, leaves or is to be given up, and
// whenever a recovery or a growth completes.
func (a *Allocation) NodeListVersion() uint32 {
	version := a.Generation + uint32(len(a.Departed))
	for i := range a.Nodes {
		if s := &a.Nodes[i]; (s.HasFailed() || s.IsReturning()) && !s.IsLeaving() {
			version++
		}
	}
	return version
}

// IsStagingIn reports whether a working node is still copying the job's input, or checking its snapshot.
func (a *Allocation) IsStagingIn() bool {
	return slices.ContainsFunc(a.Nodes, func(s Share) bool { return s.AwaitsInput() && s.IsWorking() })
}
