package agent

import (
	"context"
	"time"

	"muster/api/identity"
	"muster/api/pb"
	"muster/internal/retry"
)

// AddRevocations makes everything that uses this host's identity reject the given certificates.
func (a *Agent) AddRevocations(list []*pb.Revocation) {
	revocations := make([]identity.Revocation, len(list))
	for i, r := range list {
		revocations[i] = identity.Revocation{Role: identity.Role(r.Role), Name: r.Name, Through: r.ThroughMs}
	}
	if err := a.config.Identity.AddRevocations(revocations); err != nil {
		a.config.Log.Warn("failed to persist certificate revocations; they may be forgotten on restart", "err", err)
	}
}

// revocationsRetryInterval is the average pause before the agent resubscribes to revocations.
const revocationsRetryInterval = 1500 * time.Millisecond

// followRevocations subscribes to revocations and controller addresses from any available controller
// until ctx is canceled. Only login hosts need it; nodes receive both on their controller stream.
func (a *Agent) followRevocations(ctx context.Context) {
	for ctx.Err() == nil {
		if c := a.upstream.pick(false, nil); c != nil {
			a.receiveRevocations(ctx, c)
			a.upstream.markFailed(c, 0)
		}
		retry.Wait(ctx, revocationsRetryInterval)
	}
}

func (a *Agent) receiveRevocations(ctx context.Context, c *controller) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(longPollSilence, cancel)
	defer timeout.Stop()
	stream, err := c.client.Revocations(ctx, &pb.RevocationsRequest{Build: pb.ThisBuild()})
	for err == nil {
		var m *pb.RevocationsReply
		m, err = stream.Recv()
		if err == nil {
			timeout.Reset(longPollSilence)
			a.AddRevocations(m.Revoked)
			a.discoverControllers(m.Controllers)
		}
	}
	a.config.Log.Debug("agent: revocation stream closed", "controller", c.addr, "err", err)
}
