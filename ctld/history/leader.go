package history

import (
	"context"
	"maps"
	"sync"
	"time"

	"muster/internal/panics"
	"muster/state"
)

// maxOutboxBacklog is how many records the outbox retains for a disconnected controller. A
// controller that is away for longer fetches them from a peer's ledger (catchup.go).
const maxOutboxBacklog = 20_000

// maxPeerLag is by how many records a controller's ledger may trail the leader's before it counts as disconnected. One
// with a full disk would otherwise keep all finished jobs in memory.
const maxPeerLag = 5 * maxOutboxBacklog

// trimInterval is the minimum time between commands that trim the outbox. Controllers write their
// ledgers at different times, and a log entry costs more than keeping a few records in memory.
const trimInterval = 2 * time.Second

// peerProgress tracks the last record in the ledger of each other controller.
type peerProgress struct {
	changed chan struct{} // signaled on every change

	mu   sync.Mutex
	last map[string]uint64 // connected controllers only
}

func newPeerProgress() *peerProgress {
	return &peerProgress{changed: make(chan struct{}, 1), last: map[string]uint64{}}
}

// Joined records that a controller has connected.
func (p *peerProgress) Joined(name string) { p.Report(name, 0) }

// Report records the number of the last record that a controller has on disk.
func (p *peerProgress) Report(name string, last uint64) {
	p.mu.Lock()
	p.last[name] = last
	p.mu.Unlock()
	wake(p.changed)
}

// Left records that a controller has disconnected.
func (p *peerProgress) Left(name string) {
	p.mu.Lock()
	delete(p.last, name)
	p.mu.Unlock()
	wake(p.changed)
}

// trimmableThrough returns the last record that may leave the outbox, or 0. A record must be in
// the ledgers of all voters or, once the backlog reaches maxOutboxBacklog, of all connected
// controllers if they form a quorum.
func (p *peerProgress) trimmableThrough(voters int, localLast, backlog uint64) uint64 {
	p.mu.Lock()
	known := maps.Clone(p.last)
	p.mu.Unlock()
	maps.DeleteFunc(known, func(_ string, last uint64) bool { return last+maxPeerLag < localLast && backlog > maxPeerLag })
	through := localLast
	for _, n := range known {
		through = min(through, n)
	}
	connected := len(known) + 1
	if connected < voters && (connected*2 <= voters || backlog < maxOutboxBacklog) {
		return 0
	}
	return through
}

// Leader runs the history tasks of the leader: trimming the outbox, running the job completion
// program and advancing retention. The embedded peerProgress receives the followers' reports.
type Leader struct {
	*peerProgress
	ledger  *Ledger
	guard   *panics.Guard
	propose func(ctx context.Context, action string, list ...state.Command) bool
	voters  func() int
}

// NewLeader returns the Leader for this controller. propose commits commands and reports success.
// voters returns the number of voting controllers, including this one.
func (l *Ledger) NewLeader(guard *panics.Guard, propose func(ctx context.Context, action string, list ...state.Command) bool, voters func() int) *Leader {
	return &Leader{peerProgress: newPeerProgress(), ledger: l, guard: guard, propose: propose, voters: voters}
}

// Run runs the leader's tasks until ctx is done.
func (l *Leader) Run(ctx context.Context) {
	var loops sync.WaitGroup
	for _, f := range []func(context.Context){l.trimOutbox, l.completionProgramLoop, l.retentionLoop} {
		loops.Go(func() { l.guard.Restart(ctx, "history task", f) })
	}
	loops.Wait()
}

// trimOutbox removes records from the outbox once the voters have them on disk.
func (l *Leader) trimOutbox(ctx context.Context) {
	grown := l.ledger.Watch()
	defer l.ledger.Unwatch(grown)
	for {
		select {
		case <-ctx.Done():
			return
		case <-grown:
		case <-l.changed:
		}
		first, next := l.ledger.cfg.Core.Snapshot().OutboxRange()
		safe := l.trimmableThrough(l.voters(), l.ledger.Last(), next-first)
		if safe < first || next == first {
			continue
		}
		l.propose(ctx, "trim outbox", &state.AckOutbox{Through: min(safe, next-1)})
		select {
		case <-ctx.Done():
			return
		case <-l.ledger.cfg.Clock.After(trimInterval):
		}
	}
}
