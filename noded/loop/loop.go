// Package loop is the event loop of noded. One goroutine owns the node's attempts and must not block.
// Other goroutines post functions to it, and it hands slow work to the background.
package loop

import (
	"context"
	"sync"
	"time"

	"muster/internal/panics"
)

const (
	queueSize  = 256
	maxWorkers = 16 // bounds the launches and cleanups that run concurrently
)

// Loop runs functions one at a time, and confines the panics of all work that it starts. It is safe for
// concurrent use.
type Loop struct {
	ctx        context.Context
	stop       context.CancelFunc
	panics     *panics.Guard
	events     chan func()
	workers    chan struct{} // semaphore
	background sync.WaitGroup

	mu        sync.Mutex
	lastSaved chan struct{} // closed when the latest function of Save has returned; nil before the first
}

// New returns a loop, which queues functions until Run is called.
func New(guard *panics.Guard) *Loop {
	l := &Loop{panics: guard, events: make(chan func(), queueSize), workers: make(chan struct{}, maxWorkers)}
	l.ctx, l.stop = context.WithCancel(context.Background())
	return l
}

// Context returns the daemon's context, which Stop cancels.
func (l *Loop) Context() context.Context { return l.ctx }

// Run runs the posted functions until Stop is called.
func (l *Loop) Run() {
	for {
		select {
		case f := <-l.events:
			l.Guard("node event", f)
		case <-l.ctx.Done():
			return
		}
	}
}

// Stop ends Run and cancels the background work.
func (l *Loop) Stop() { l.stop() }

// Wait waits for the background work after Run has returned. Results are discarded; the next noded process
// rediscovers them.
func (l *Loop) Wait() {
	done := make(chan struct{})
	go func() {
		l.background.Wait()
		close(done)
	}()
	for {
		select {
		case <-l.events:
		case <-done:
			return
		}
	}
}

// Post queues f to run on the loop. f is dropped if ctx is canceled first. The loop itself must not call
// Post, which blocks while the queue is full.
func (l *Loop) Post(ctx context.Context, f func()) {
	select {
	case l.events <- f:
	case <-ctx.Done():
	}
}

// Call is like Post, but waits for f. It returns false if f panics or ctx is canceled; f may then still run,
// so the caller must not use its results.
func (l *Loop) Call(ctx context.Context, f func()) bool {
	returned := make(chan bool, 1)
	l.Post(ctx, func() {
		defer close(returned)
		f()
		returned <- true
	})
	select {
	case ok := <-returned:
		return ok
	case <-ctx.Done():
		return false
	}
}

// After runs f on the loop after d. A timer that has fired runs f even if it is stopped before f's turn.
func (l *Loop) After(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() { l.Post(l.ctx, f) })
}

// Go runs f on a goroutine of its own. It is for work that may take long enough to starve other jobs of
// workers.
func (l *Loop) Go(f func()) { l.background.Go(func() { l.Guard("node background work", f) }) }

// Save runs f in the background, after the functions of earlier calls. It is for writing files, because the loop must outlast
// a disk that hangs.
func (l *Loop) Save(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	previous, saved := l.lastSaved, make(chan struct{})
	l.lastSaved = saved
	l.Go(func() {
		defer close(saved)
		if previous != nil {
			<-previous
		}
		f()
	})
}

// RunWorker runs f in the background as soon as a worker is free, unless ctx is canceled first.
func (l *Loop) RunWorker(ctx context.Context, f func()) {
	l.background.Go(func() {
		select {
		case l.workers <- struct{}{}:
			defer func() { <-l.workers }()
			l.Guard("node worker", f)
		case <-ctx.Done():
		}
	})
}

// Guard calls f and returns an error if it panics. unit and attrs describe the work in the log.
func (l *Loop) Guard(unit string, f func(), attrs ...any) error {
	return l.panics.Run(unit, func() error {
		f()
		return nil
	}, attrs...)
}
