package history

import (
	"context"
	"maps"
	"sync"
	"time"

	"muster/state"
)

// keptForAbsent is how many records stay in the outbox for a controller that is
// not there. One that is away for longer gets them from another one's ledger
// (refill.go).
const keptForAbsent = 20_000

// trimEvery is the least time between two commands that take records out: the
// controllers' ledgers are written at different times, and an entry costs more than
// some records in memory.
const trimEvery = 2 * time.Second

// ledgers says how far each controller's ledger is.
type ledgers struct {
	news chan struct{} // has one element when something has changed

	mu   sync.Mutex
	last map[string]uint64 // of those that are connected
}

func newLedgers() *ledgers {
	return &ledgers{news: make(chan struct{}, 1), last: map[string]uint64{}}
}

// Joined says that a controller is connected.
func (l *ledgers) Joined(name string) { l.Report(name, 0) }

// Report says what the last record is that a controller has on disk.
func (l *ledgers) Report(name string, last uint64) {
	l.mu.Lock()
	l.last[name] = last
	l.mu.Unlock()
	wake(l.news)
}

// Left says that a controller is connected no more.
func (l *ledgers) Left(name string) {
	l.mu.Lock()
	delete(l.last, name)
	l.mu.Unlock()
	wake(l.news)
}

// safe is the last record that may leave the outbox: it is in the ledgers of all
// voters, or of all that are connected if they are a majority and too many
// records wait for the rest.
func (l *ledgers) safe(voters int, own, waiting uint64) uint64 {
	l.mu.Lock()
	known := maps.Clone(l.last)
	l.mu.Unlock()
	through := own
	for _, n := range known {
		through = min(through, n)
	}
	connected := len(known) + 1
	if connected < voters && (connected*2 <= voters || waiting < keptForAbsent) {
		return 0
	}
	return through
}

// Leader is what a controller that leads does for the records: it lets them leave the outbox,
// tells the site's program of them, and says which are kept.
type Leader struct {
	*ledgers // of the other controllers
	ledger   *Ledger
	propose  func(ctx context.Context, what string, list ...state.Command) bool
	voters   func() int
}

// Lead makes a leader of a controller. voters is how many controllers there are, this one too.
func (l *Ledger) Lead(propose func(ctx context.Context, what string, list ...state.Command) bool, voters func() int) *Leader {
	return &Leader{ledgers: newLedgers(), ledger: l, propose: propose, voters: voters}
}

// Run does all that until ctx ends.
func (l *Leader) Run(ctx context.Context) {
	var loops sync.WaitGroup
	for _, f := range []func(context.Context){l.trimOutbox, l.tell, l.retain} {
		loops.Go(func() { f(ctx) })
	}
	loops.Wait()
}

// trimOutbox takes records out of the outbox that the voters have on disk.
func (l *Leader) trimOutbox(ctx context.Context) {
	news := l.ledger.Watch()
	defer l.ledger.Unwatch(news)
	for {
		select {
		case <-ctx.Done():
			return
		case <-news:
		case <-l.news:
		}
		first, next := l.ledger.cfg.Core.Snapshot().OutboxRange()
		safe := l.safe(l.voters(), l.ledger.Last(), next-first)
		if safe < first || next == first {
			continue
		}
		l.propose(ctx, "records that are safe on disk", &state.OutboxDone{Through: min(safe, next-1)})
		select {
		case <-ctx.Done():
			return
		case <-l.ledger.cfg.Clock.After(trimEvery):
		}
	}
}
