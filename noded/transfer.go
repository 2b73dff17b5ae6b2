package noded

import (
	"context"

	"golang.org/x/sys/unix"

	"muster/api/pb"
)

// transferIn runs the hooks' input transfers in the background. It does not use a worker, because they
// may take hours.
func (n *Node) transferIn(ctx context.Context, a *attempt, r *preparedLaunch) {
	a.state = transferring
	transferCtx, cancel := context.WithCancel(ctx)
	a.cancel = cancel
	n.runBackground(ctx, a, func() {
		defer cancel()
		err := a.hooks.TransferIn(transferCtx)
		if err == nil {
			n.report(ctx, a, &pb.Report{Attempt: a.launch.Attempt, Staged: true, AtMs: a.clock.now()})
		}
		n.postFor(ctx, a, func() { n.handleTransferred(ctx, a, r, err) })
	})
}

// handleTransferred continues an attempt after its input transfers have completed or failed.
func (n *Node) handleTransferred(ctx context.Context, a *attempt, r *preparedLaunch, err error) {
	if n.attempts[a.key] != a || a.state != transferring {
		return
	}
	switch {
	case a.ending != nil:
		n.finish(ctx, a, &outcome{signal: uint32(unix.SIGTERM), releaseOnly: !a.launch.Batch})
	case err != nil:
		n.log.Error("failed to transfer job input", "job", a.key.Job, "err", err)
		n.finish(ctx, a, &outcome{failed: true, detail: err.Error()})
	default:
		a.transferred = r
		if a.allTransferred || a.launch.GetScratch().GetStaging().GetOthersDone() {
			n.handleAllTransferred(ctx, a)
		}
	}
}

// handleAllTransferred starts an attempt whose input has arrived on all of its nodes.
func (n *Node) handleAllTransferred(ctx context.Context, a *attempt) {
	a.allTransferred = true
	r := a.transferred
	if a.state != transferring || r == nil {
		return // not transferred locally yet, or already running
	}
	a.transferred = nil
	n.launchPrepared(ctx, a, r)
}
