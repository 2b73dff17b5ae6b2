package liveness

import (
	"context"
	"slices"
	"time"

	"muster/job"
	"muster/partition"
	"muster/state"
)

// leaseMargin is the part of a lease that is waited for beyond it, one in so many: the
// node's clock may be slower than ours, and a freezer needs a moment.
const leaseMargin = 10

// shortest is a silence that is shorter than any lease.
const shortest = time.Second

// quietLease is a node with attempts that have a lease, of which nothing is heard.
type quietLease struct {
	node    *partition.Node
	silence time.Duration
	over    uint32 // the longest of the leases that have run out, in seconds
	revoked bool   // it was given up before, and that may not be in the state yet
}

// leaseTime is how long after the last sign of a node its lease is over for sure.
func leaseTime(seconds uint32) time.Duration {
	d := time.Duration(seconds) * time.Second
	return d + d/leaseMargin
}

// lease takes one node whose leases may be over. revoked is what was given up of them
// before and may not be in the state yet: no more than that is given up with it, since
// longer leases may still stand.
func (v *view) lease(snap *state.Snapshot, n *partition.Node, silence time.Duration, revoked uint32) {
	q := quietLease{node: n, silence: silence, over: revoked, revoked: revoked != 0}
	if silence >= shortest && n.State == partition.NodeUp {
		v.hushed = append(v.hushed, silence)
	}
	switch {
	case q.revoked:
		v.leases = append(v.leases, q)
		return
	case silence < shortest:
		return
	}
	for j := range snap.OnNode(n.ID) {
		if s := j.Alloc.Lease; silence > leaseTime(s) && held(j, n.ID) {
			q.over = max(q.over, s)
		}
	}
	if q.over != 0 {
		v.leases = append(v.leases, q)
	}
}

// held tells whether a job's share of a node is not given back yet.
func held(j *job.Job, n job.NodeID) bool {
	i := j.Alloc.OnNode(n)
	return i >= 0 && !j.Alloc.Nodes[i].Released
}

// overdue tells whether a lease is given up. Of nodes that fell silent together
// with too many others it is not, for a long time: their jobs are frozen and go on
// when they are heard again (invariant 11).
func (v *view) overdue(q quietLease) bool {
	patience := leaseTime(q.over)
	// A node that is well is silent for less than half of any lease (three heartbeats).
	silent := slices.DeleteFunc(slices.Clone(v.hushed), func(d time.Duration) bool { return d < q.silence/2 })
	slices.Sort(silent)
	if k := v.together(silent, q.silence); k > 1 && k*100 > v.total*massPercent {
		patience *= massPatience
	}
	return q.silence > patience
}

// endLeases has the attempts go back to the queue that nodes have frozen by now. What could
// not be committed is tried again, whether the node is heard again or not: until
// then it gets no answer, and the attempts stay frozen.
func (w *Monitor) endLeases(ctx context.Context, v *view) {
	for _, q := range v.leases {
		if !q.revoked && !(v.overdue(q) && w.Nodes.Revoke(q.node.Name, q.over, leaseTime(q.over))) {
			continue
		}
		w.Log.Warn("the lease of a node is over; its jobs that have one start elsewhere", "node", q.node.Name, "silent", q.silence, "lease_s", q.over)
		if w.Propose(ctx, "end of a lease", &state.NodeUnresponsive{Nodes: []job.NodeID{q.node.ID}, LeaseOver: q.over}) {
			w.Nodes.Restore(q.node.Name, w.Core.Snapshot().Index())
		}
	}
}
