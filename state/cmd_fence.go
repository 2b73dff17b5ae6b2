package state

import (
	"fmt"

	"muster/job"
	"muster/partition"
)

// SetWitnesses replaces the witnesses.
type SetWitnesses struct {
	Witnesses partition.Witnesses `wire:"1,since=2"`
}

// Kind implements Command.
func (*SetWitnesses) Kind() Kind { return KindSetWitnesses }

// apply accepts only the next serial, because the leader has checked the nodes' confirmations against the present one.
func (c *SetWitnesses) apply(m *Machine) Result {
	if serial := m.work.Witnesses().Serial; c.Witnesses.Serial != serial+1 {
		return Result{Code: Stale, Text: fmt.Sprintf("the witnesses are at serial %d, which %d does not follow", serial, c.Witnesses.Serial)}
	}
	m.work.counters.Witnesses = new(c.Witnesses)
	return Result{}
}

// Witnesses returns the cluster's witnesses. Their serial is 0 if none have been chosen.
func (s *Snapshot) Witnesses() *partition.Witnesses {
	if s.counters.Witnesses == nil {
		return &partition.Witnesses{}
	}
	return s.counters.Witnesses
}

// RespondingWitnesses returns those of the current witnesses that respond.
func (s *Snapshot) RespondingWitnesses() (names []string) {
	for _, name := range s.Witnesses().Current {
		if s.NodeByName(name).IsResponsive() {
			names = append(names, name)
		}
	}
	return names
}

// FenceWait says what must happen before a job's share of a silent node can be released.
type FenceWait uint8

// The waits.
const (
	AwaitsNothing FenceWait = iota // no other attempt can follow, or the partition lets attempts overlap
	AwaitsLease                    // the lease must expire
	AwaitsFreeze                   // job.Allocation.FreezeAfter must pass, while most witnesses respond
	AwaitsProof                    // the node must report the end or reboot, or an administrator must confirm it
)

// FenceWait returns what keeps j, which has an allocation, from giving up node n if that is silent.
func (s *Snapshot) FenceWait(j *job.Job, n *partition.Node) FenceWait {
	fence := s.fenceOf(j.Alloc)
	mayRunAgain := j.Request.IsRequeueable()
	if j.State.HasEnded() {
		mayRunAgain = j.Attempt.Ending.Action.Requeues()
	}
	switch {
	case j.Alloc.LeaseOn(n.ID) != 0:
		return AwaitsLease
	case fence == partition.FenceProof, fence == partition.FenceLease:
		return AwaitsProof
	case fence == partition.FenceNone, !mayRunAgain:
		return AwaitsNothing
	case j.Alloc.FreezeAfter != 0 && n.UsesWitnesses():
		return AwaitsFreeze
	}
	return AwaitsProof
}

// fenceOf returns the mode that applies to an allocation. Its partition may have been removed.
func (s *Snapshot) fenceOf(a *job.Allocation) partition.Fence {
	fence := partition.FenceTimeout
	if p := s.Partition(a.Partition); p != nil {
		fence = p.Fence
	}
	if fence == partition.FenceTimeout && s.Version() < 2 {
		return partition.FenceNone
	}
	return fence
}

// setFence decides how the nodes freeze an attempt that is being launched. r.Alloc must be a private copy.
func (m *Machine) setFence(r *jobRow) {
	timers := &m.work.cluster.Timers
	fence := m.work.fenceOf(r.Alloc)
	r.Alloc.Lease = 0
	r.Alloc.FreezeAfter = 0
	switch {
	case r.NodeFailAction().IsInPlace(), r.Request.IsRequeueable() && fence == partition.FenceLease:
		r.Alloc.Lease = timers.Lease
	case r.Request.IsRequeueable() && fence == partition.FenceTimeout:
		r.Alloc.FreezeAfter = timers.FreezeAfter()
	}
}

// ReleaseFenced releases the shares of silent nodes that are down, in the jobs that no longer wait for them. It ignores a
// node that has returned.
type ReleaseFenced struct {
	Nodes []FencedNode `wire:"1,since=2"`
}

// FencedNode is one node of ReleaseFenced.
type FencedNode struct {
	Node job.NodeID `wire:"1,since=2"`
	// FrozenUpTo is the longest job.Allocation.FreezeAfter, in seconds, of the attempts that the node must have frozen. No
	// leader answers the node before the command is committed, so they never continue.
	FrozenUpTo uint32 `wire:"2,since=2"`
}

// Kind implements Command.
func (*ReleaseFenced) Kind() Kind { return KindReleaseFenced }

func (c *ReleaseFenced) apply(m *Machine) Result {
	for _, fenced := range c.Nodes {
		n := m.work.Node(fenced.Node)
		if n == nil || !n.IsSilentAndDown() {
			continue
		}
		m.releaseSilent(n, func(j *job.Job) bool {
			wait := m.work.FenceWait(j, n)
			return wait == AwaitsNothing || wait == AwaitsFreeze && n.EffectiveLease(j.Alloc.FreezeAfter) <= fenced.FrozenUpTo
		})
	}
	return Result{}
}

// releaseSilent releases the shares of node n in the jobs for which isOver holds. Some changes are batched.
func (m *Machine) releaseSilent(n *partition.Node, isOver func(*job.Job) bool) {
	why := m.work.downInterruption(n, true)
	for _, id := range m.jobsOn(n.ID) {
		j := m.work.Job(id)
		if j.Alloc == nil || !j.Alloc.Holds(n.ID) || !isOver(j) { // it may have been requeued along with another component
			continue
		}
		if !m.tryBatchLoss(j, n, true) {
			m.flushBatched()
			m.loseShare(m.edit(id), n, why, true)
		}
	}
}

// checkFenced returns why an administrator cannot confirm that the jobs on n have stopped, or a result with code OK.
func (s *Snapshot) checkFenced(n *partition.Node) Result {
	if s.Version() < 2 {
		return Result{Code: Invalid, Text: "the node state FENCED needs cluster version 2; run muster upgrade finalize"}
	}
	if n.Flags&partition.NodeNotResponding == 0 {
		return Result{Code: WrongState, Text: fmt.Sprintf("node %s is responding, so it is not off; set it DOWN to end its jobs", n.Name)}
	}
	return Result{}
}

// requeueAheadOfFence stops the other components of a heterogeneous job that will be requeued once its fence has fallen.
// They would otherwise run on without this one, and could complete.
func (m *Machine) requeueAheadOfFence(id job.ID) {
	if j := m.work.Job(id); m.work.Version() >= 2 && j.Het.Leader != 0 && j.State.HasEnded() && j.IsRequeuing() {
		m.requeueComponents(m.edit(id))
	}
}

// UnfencedNode returns the name of a silent node on which j may still be running although the controllers have ended it, or "".
// They do not wait for such a node if no other attempt follows, so the caller must not start one. j may come from the history.
func (s *Snapshot) UnfencedNode(j *job.Job) string {
	endedByControllers := j.State == job.NodeFail || j.State == job.Cancelled || j.State == job.Preempted
	if !endedByControllers || j.Alloc == nil || j.Alloc.Lease != 0 {
		return ""
	}
	for i := range j.Alloc.Nodes {
		n := s.NodeByName(j.Alloc.Nodes[i].Name)
		if n == nil || n.Flags&partition.NodeNotResponding == 0 || n.IsOff() || n.IsStopped() {
			continue
		}
		hasReturned := max(n.LastHeartbeat, n.LastSilence.To) > j.Times.End
		if !hasReturned && n.FencedAt < j.Alloc.AllocatedAt {
			return n.Name
		}
	}
	return ""
}
