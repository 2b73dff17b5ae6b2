package serverheap

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync"

	"muster/internal/gctune"
)

// Pacer keeps the garbage collector from doubling the memory that clients make a server hold. With GOGC=100,
// a flood that fills a budget would take twice that budget from the host. It is safe for concurrent use.
type Pacer struct {
	budget uint64

	mu        sync.Mutex
	overrides int
}

// StartPacer adjusts GOGC after each collection for the rest of the process's life, unless GOGC is set in the
// environment. budget is the memory that clients may hold, in bytes.
func StartPacer(budget uint64) *Pacer {
	p := &Pacer{budget: budget}
	if os.Getenv("GOGC") == "" {
		p.adjust()
	}
	return p
}

// adjust sets GOGC, and runs again after the next collection.
func (p *Pacer) adjust() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.overrides == 0 {
		debug.SetGCPercent(percentFor(readMetric("/gc/heap/live:bytes"), p.budget))
	}
	runtime.AddCleanup(new(*byte), (*Pacer).adjust, p)
}

// percentFor returns GOGC for a live heap. The heap may grow by its size less the budget, and in any case by
// half the budget, so that a small or a very large heap is collected about as often as with GOGC=100.
func percentFor(live, budget uint64) int {
	if live <= budget/2 {
		return 100
	}
	return int(100 * max(budget/2, live-min(live, budget)) / live)
}

// Override is like gctune.SetPercent, and suspends the Pacer until restore is called.
func (p *Pacer) Override(percent int) (restore func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.overrides++
	previous := gctune.SetPercent(percent)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.overrides--
		previous()
	}
}
