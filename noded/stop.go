package noded

import (
	"context"
	"errors"
	"sync"
	"time"

	"muster/internal/retry"
	"muster/noded/attempt"
)

// ErrShutdown is the cause of the end of Run's context when the node's jobs are about to end too, as in a
// container. They get Config.Grace to leave, and the leader is told that the others have ended.
var ErrShutdown = errors.New("the node is shutting down")

const (
	// departurePollInterval is the time between checks whether the jobs have left.
	departurePollInterval = 100 * time.Millisecond
	// killTimeout bounds the wait for killed jobs to exit.
	killTimeout = 2 * time.Second
)

func isShutdown(ctx context.Context) bool { return errors.Is(context.Cause(ctx), ErrShutdown) }

// runLink keeps the node connected until stopCtx ends and, if that is a shutdown, until its jobs have had their grace.
func (n *Node) runLink(stopCtx context.Context) {
	ctx, cancel := context.WithCancel(n.loop.Context())
	defer cancel()
	var link sync.WaitGroup
	link.Go(func() { n.link.Run(ctx) })
	select {
	case <-stopCtx.Done():
	case <-ctx.Done():
	}
	if isShutdown(stopCtx) {
		n.awaitDeparture(ctx)
	}
	cancel()
	link.Wait()
}

// awaitDeparture has the leader drain the node, and waits until it has acknowledged the end of every attempt, or the grace
// has passed.
func (n *Node) awaitDeparture(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Grace)
	defer cancel()
	for {
		isEmpty := false
		returned := n.loop.Call(ctx, func() {
			isEmpty = len(n.attempts.Present()) == 0
			if !isEmpty && n.stopAt.IsZero() {
				n.cfg.Log.Info("the node is shutting down; waiting for its jobs to leave", "grace", n.cfg.Grace)
				n.stopAt = n.leaderClock.Now().Add(n.cfg.Grace)
				n.link.Reconnect()
			}
		})
		if returned && isEmpty || !retry.Wait(ctx, departurePollInterval) {
			return
		}
	}
}

// completeShutdown kills the remaining jobs, and tells the leader that they are gone. The event loop must have ended, so
// that their exits are not reported as their own failures.
func (n *Node) completeShutdown() {
	if err := killAttempts(n.attempts.List()); err != nil {
		n.cfg.Log.Error("failed to kill the remaining jobs; the controllers will wait for their fence", "err", err)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), busyAnnounceTimeout)
	defer cancel()
	hello := n.absenceHello()
	hello.HasStopped = true
	if _, err := n.link.AnnounceAbsence(ctx, hello); err != nil {
		n.cfg.Log.Warn("no leader has learned that the node has stopped; its jobs will wait for their fence", "err", err)
		return
	}
	n.cfg.Log.Info("the node has stopped")
}

// killAttempts sends SIGKILL to all processes of the attempts. One that is slow to exit, as with much memory, is no
// error: like a frozen one, it runs no more code.
func killAttempts(attempts []attempt.Info) error {
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	errs := make([]error, len(attempts))
	var killers sync.WaitGroup
	for i, a := range attempts {
		if a.Tracker == nil {
			continue
		}
		killers.Go(func() {
			if err := a.Tracker.Kill(ctx); !errors.Is(err, context.DeadlineExceeded) {
				errs[i] = err
			}
		})
	}
	killers.Wait()
	return errors.Join(errs...)
}
