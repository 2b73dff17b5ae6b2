package noded

import (
	"context"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/shepherd"
)

// guard runs f and recovers from a panic in it. unit names the work in the log.
func (n *Node) guard(unit string, f func(), attrs ...any) error {
	return n.cfg.Panics.Run(unit, func() error {
		f()
		return nil
	}, attrs...)
}

// guardAttempt runs f, which works on the attempt k, and ends that attempt if f panics. It may be
// called on or off the event loop.
func (n *Node) guardAttempt(ctx context.Context, k shepherd.Key, f func()) {
	err := n.guard("job on node "+n.cfg.Name, f, "job", k.Job)
	if err == nil {
		return
	}
	go n.post(ctx, func() { // the event loop must not wait for its own queue
		if a := n.attempts[k]; a != nil {
			n.failAfterPanic(ctx, a, err)
		}
	})
}

// postFor is like post for a function that works on the attempt a.
func (n *Node) postFor(ctx context.Context, a *attempt, f func()) {
	n.post(ctx, func() { n.guardAttempt(ctx, a.key, f) })
}

// runBackground runs f for the attempt a on a goroutine of its own. It is for work that may take
// long enough to starve other jobs of workers.
func (n *Node) runBackground(ctx context.Context, a *attempt, f func()) {
	n.background.Go(func() { n.guardAttempt(ctx, a.key, f) })
}

// runWorkerFor is like runWorker for a function that works on the attempt a.
func (n *Node) runWorkerFor(ctx context.Context, a *attempt, f func()) {
	n.runWorker(ctx, func() { n.guardAttempt(ctx, a.key, f) })
}

// failAfterPanic ends an attempt whose code has panicked, as a node fault. If the panic came from
// the regular cleanup, it only kills the job's processes and releases the attempt.
func (n *Node) failAfterPanic(ctx context.Context, a *attempt, cause error) {
	if a.reported || a.abandoned {
		return
	}
	n.shepherd.Signal(&shepherd.Signal{Key: a.key, Number: uint32(unix.SIGKILL)}) // it may be starting
	if a.state != finishing {
		n.guardAttempt(ctx, a.key, func() {
			n.finish(ctx, a, &outcome{nodeFault: true, signal: uint32(unix.SIGKILL), detail: cause.Error()})
		})
		return
	}
	a.abandoned = true
	n.runBackground(ctx, a, func() {
		r := &pb.Report{Attempt: toPBAttempt(a.key), NodeFault: true, Released: true, Detail: cause.Error()}
		if a.tracker != nil {
			err := n.cfg.Panics.Run("job cleanup", func() error { return n.killLeftovers(ctx, a) }, "job", a.key.Job)
			if err != nil {
				r.DrainReason = "failed to kill job " + a.key.String() + ": " + err.Error()
			}
		}
		r.AtMs = a.clock.now()
		if ctx.Err() == nil {
			n.report(ctx, a, r)
		}
	})
}
