// Package coalesce lets concurrent callers share one execution of a function. Unlike singleflight,
// a caller never joins an execution that is already running, so its result is at least as fresh as
// its call. Linearizable reads depend on that.
package coalesce

import (
	"context"
	"sync"
)

// Group coalesces calls of one function. The zero value is ready to use.
type Group[T any] struct {
	mu      sync.Mutex
	running bool
	next    *execution[T]
}

type execution[T any] struct {
	done  chan struct{}
	value T
	err   error
}

// Do returns the result of an execution of fn that starts after Do was called. Callers that arrive
// during an execution share the next one. All callers must pass an equivalent fn, which must
// return on its own. The error is that of fn or of ctx.
func (g *Group[T]) Do(ctx context.Context, fn func() (T, error)) (T, error) {
	g.mu.Lock()
	if g.next == nil {
		g.next = &execution[T]{done: make(chan struct{})}
	}
	r := g.next
	if !g.running {
		g.running = true
		go g.run(fn) // exits when no caller is waiting
	}
	g.mu.Unlock()
	select {
	case <-r.done:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}

func (g *Group[T]) run(fn func() (T, error)) {
	for {
		g.mu.Lock()
		r := g.next
		g.next = nil
		if r == nil {
			g.running = false
			g.mu.Unlock()
			return
		}
		g.mu.Unlock()
		r.value, r.err = fn()
		close(r.done)
	}
}
