package task

import (
	"context"
	"iter"
	"maps"
	"sync"
	"time"

	"muster/internal/retry"
	"muster/state"
)

// RetryDelay is the mean wait before a result is committed again, or before work that had no effect
// may start again.
const RetryDelay = time.Second

// Work does the slow work for one key and returns the command that records its result, or nil if it
// has none. It must return soon after ctx is canceled.
type Work func(ctx context.Context) state.Command

// Workers runs at most one Work for each key, and commits its result.
//
// A key stays busy until a pass's snapshot includes the result, so a pass can start every key that its
// snapshot shows as due. If the result is missing or rejected, the key stays busy for RetryDelay longer.
//
// Call either Every or OnChange once, and the other methods only from its passes.
type Workers[K comparable] struct {
	env  *Env
	unit string

	ctx      context.Context // of Every or OnChange
	busy     map[K]context.CancelFunc
	routines sync.WaitGroup

	mu       sync.Mutex
	finished []K
	wake     chan struct{} // signals that finished is not empty
}

// NewWorkers returns an empty set. unit describes the work in the log.
func NewWorkers[K comparable](env *Env, unit string) *Workers[K] {
	return &Workers[K]{env: env, unit: unit, busy: map[K]context.CancelFunc{}, wake: make(chan struct{}, 1)}
}

// Every is like Env.Every. Before it returns, it cancels the workers and waits for them.
func (w *Workers[K]) Every(ctx context.Context, interval time.Duration, pass Pass) {
	if !w.env.awaitTick(ctx, interval, 0) {
		return
	}
	start := time.Now()
	w.run(ctx, pass, func(*state.Snapshot) {
		w.env.awaitTick(w.ctx, interval, time.Since(start))
		start = time.Now()
	})
}

// OnChange calls pass at once, and again whenever the state has changed or a key has become free,
// until ctx is canceled. It then cancels the workers and waits for them.
func (w *Workers[K]) OnChange(ctx context.Context, pass Pass) {
	w.run(ctx, pass, func(snap *state.Snapshot) {
		select {
		case <-w.ctx.Done():
		case <-w.env.Core.Changed(snap):
		case <-w.wake:
		}
	})
}

func (w *Workers[K]) run(ctx context.Context, pass Pass, wait func(*state.Snapshot)) {
	defer w.routines.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // also after a panic
	w.ctx = ctx
	var previous *state.Snapshot
	for ctx.Err() == nil {
		w.freeFinished() // first, so that the snapshot includes their results
		snap := w.env.Core.Snapshot()
		previous = w.env.runPass(ctx, snap, previous, pass)
		wait(snap)
	}
}

func (w *Workers[K]) freeFinished() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, key := range w.finished {
		w.busy[key]()
		delete(w.busy, key)
	}
	w.finished = nil
}

// Start runs work in the background, unless key is busy.
func (w *Workers[K]) Start(key K, work Work) {
	if w.IsBusy(key) {
		return
	}
	ctx, cancel := context.WithCancel(w.ctx)
	w.busy[key] = cancel
	w.routines.Go(func() {
		applied := false
		if !w.env.Guard.Do(w.unit, func() { applied = w.commit(ctx, work(ctx)) }, "key", key) {
			w.env.CountError(ctx)
		}
		if !applied {
			w.env.Sleep(ctx, retry.Jitter(RetryDelay))
		}
		w.finish(key)
	})
}

// commit proposes a result until it is committed or ctx is canceled, and reports whether it took effect.
func (w *Workers[K]) commit(ctx context.Context, result state.Command) bool {
	for result != nil && ctx.Err() == nil {
		if outcome := w.env.Propose(ctx, w.unit, result); outcome != Uncommitted {
			return outcome == Applied
		}
		w.env.Sleep(ctx, retry.Jitter(RetryDelay))
	}
	return false
}

func (w *Workers[K]) finish(key K) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.finished = append(w.finished, key)
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// Cancel stops the work for key, if there is any, and discards its result. The key stays busy until the
// work has returned.
func (w *Workers[K]) Cancel(key K) {
	if cancel := w.busy[key]; cancel != nil {
		cancel()
	}
}

// IsBusy reports whether Start would ignore key.
func (w *Workers[K]) IsBusy(key K) bool { return w.busy[key] != nil }

// Busy yields the busy keys in no particular order.
func (w *Workers[K]) Busy() iter.Seq[K] { return maps.Keys(w.busy) }
