package dispatch

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Preflight runs the preflight check on the node at the given index of j's allocation. If the node
// is not connected, as right after a failover, it retries until ctx is canceled.
func (d *Dispatcher) Preflight(ctx context.Context, snap *state.Snapshot, j *job.Job, index int) (*pb.NodeCommandResult, error) {
	const retryDelay = 50 * time.Millisecond
	share := &j.Alloc.Nodes[index]
	n := snap.Node(share.Node)
	l := &pb.Launch{Attempt: toAttempt(j), Uid: j.Owner.UID, User: j.Owner.User, Resources: newNodeResources(&snap.Cluster().Policy, n, share), Preflight: newPreflight(snap, n)}
	for {
		result, err := d.SendCommand(ctx, n.Name, &pb.NodeCommand{Command: &pb.NodeCommand_Preflight{Preflight: l}})
		if err == nil {
			result.Result = &pb.NodeCommandResult_PreflightFailure{PreflightFailure: sanitize(result.GetPreflightFailure())}
			return result, nil
		}
		select {
		case <-ctx.Done():
			return nil, errors.Join(err, ctx.Err())
		case <-time.After(retryDelay + rand.N(retryDelay)):
		}
	}
}

// newPreflight returns the value of pb.Launch.Preflight for node n.
func newPreflight(snap *state.Snapshot, n *partition.Node) *pb.Preflight {
	return &pb.Preflight{Request: wire.Encode(nil, snap.Cluster().Health.PreflightRequest(n.Health))}
}
