package dispatch

import (
	"context"
	"errors"
	"time"

	"muster/api/pb"
	"muster/ctld/nodes/nodecmd"
	"muster/internal/retry"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Preflight runs the preflight check on the node at the given index of j's allocation. If the node
// is not connected, as right after a failover, it retries until ctx is canceled.
func (d *Dispatcher) Preflight(ctx context.Context, snap *state.Snapshot, j *job.Job, index int) (failure string, err error) {
	const retryDelay = 50 * time.Millisecond
	share := &j.Alloc.Nodes[index]
	n := snap.Node(share.Node)
	l := &pb.Launch{Attempt: toAttempt(j), Uid: j.Owner.UID, User: j.Owner.User, Resources: newNodeResources(&snap.Cluster().Policy, n, share), Preflight: newPreflight(snap, n)}
	for {
		failure, err := nodecmd.Preflight(l).Send(ctx, d, n.Name)
		if err == nil {
			return sanitize(failure), nil
		}
		if !retry.Wait(ctx, retryDelay) {
			return "", errors.Join(err, ctx.Err())
		}
	}
}

// newPreflight returns the value of pb.Launch.Preflight for node n.
func newPreflight(snap *state.Snapshot, n *partition.Node) *pb.Preflight {
	return &pb.Preflight{Request: wire.Encode(nil, snap.Cluster().Health.PreflightRequest(n.Health))}
}
