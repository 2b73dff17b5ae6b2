package liveness

import (
	"context"
	"slices"
	"time"

	"muster/ctld/leader/task"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// renewalsPerLease is the fewest heartbeats that a node sends during one lease.
const renewalsPerLease = 3

// minLeaseSilence is shorter than any lease, so shorter silences are ignored.
const minLeaseSilence = time.Second

// expiredLease is a silent node on which the lease of at least one attempt has run out.
type expiredLease struct {
	node    *partition.Node
	silence time.Duration
	seconds uint32 // duration of the longest expired lease
	revoked bool   // already revoked, but possibly not yet committed
}

// checkLeases records n if any of its leases has expired. revoked is the lease duration that was
// already revoked but may not be committed yet. It is not extended here, because longer leases may
// still be valid.
func (sv *survey) checkLeases(snap *state.Snapshot, n *partition.Node, silence time.Duration, revoked uint32) {
	lease := expiredLease{node: n, silence: silence, seconds: revoked, revoked: revoked != 0}
	if silence >= minLeaseSilence && n.State == partition.NodeUp && !n.IsOff() {
		sv.leaseSilences = append(sv.leaseSilences, silence)
	}
	switch {
	case lease.revoked:
		sv.leases = append(sv.leases, lease)
		return
	case silence < minLeaseSilence:
		return
	}
	for j := range snap.JobsOnNode(n.ID) {
		if s := n.EffectiveLease(j.Alloc.LeaseOn(n.ID)); silence > partition.LeaseTimeout(s) && j.Alloc.Holds(n.ID) {
			lease.seconds = max(lease.seconds, s)
		}
	}
	if lease.seconds != 0 {
		sv.leases = append(sv.leases, lease)
	}
}

// shouldRevoke reports whether an expired lease should be revoked now. During a mass outage it
// waits much longer: the jobs stay frozen and continue when their nodes return (invariant 11 in
// docs/internals/architecture.md), unless moveJobs finds them other nodes.
func (sv *survey) shouldRevoke(lease expiredLease) bool {
	timeout := partition.LeaseTimeout(lease.seconds)
	// A healthy node is silent for less than half of any lease (three heartbeats).
	first, _ := slices.BinarySearch(sv.leaseSilences, lease.silence/2)
	if sv.isMassOutage(sv.leaseSilences[first:], lease.silence) {
		timeout *= massOutageFactor
	}
	return lease.silence > timeout
}

// revokeLeases requeues or recovers the attempts that their nodes must have frozen by now. If the
// commit fails, it is retried on the next pass even if the node has returned. Until then the node gets
// no renewal and its attempts stay frozen.
func (m *Monitor) revokeLeases(ctx context.Context, sv *survey) {
	for _, lease := range sv.leases {
		revoked := lease.revoked || sv.shouldRevoke(lease) && m.Nodes.RevokeLease(lease.node.Name, lease.seconds, partition.LeaseTimeout(lease.seconds))
		if !revoked {
			continue
		}
		m.Env.Log.Warn("node lease expired; removing the node from its leased jobs", "node", lease.node.Name, "silent", lease.silence, "lease_s", lease.seconds)
		expiry := &state.NodeUnresponsive{Nodes: []job.NodeID{lease.node.ID}, SilentMS: []uint64{uint64(lease.silence.Milliseconds())}, ExpiredLease: lease.seconds}
		if m.Env.Propose(ctx, "lease expiry", expiry) != task.Uncommitted {
			m.Nodes.RestoreLease(lease.node.Name, m.Env.Core.Snapshot().Index())
		}
	}
}
