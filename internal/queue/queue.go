// Package queue gathers what many hand over for one who takes it, all that is there at a time.
package queue

import "sync"

// Funnel is a queue without an end: its users bound what is in it. Its methods may be called
// from any goroutine.
type Funnel[T any] struct {
	ready chan struct{}
	mu    sync.Mutex
	list  []T
}

// New makes an empty funnel.
func New[T any]() *Funnel[T] { return &Funnel[T]{ready: make(chan struct{}, 1)} }

// Put adds one behind the others.
func (f *Funnel[T]) Put(m T) {
	f.mu.Lock()
	f.list = append(f.list, m)
	f.mu.Unlock()
	select {
	case f.ready <- struct{}{}:
	default:
	}
}

// Ready has an element when there is something to take.
func (f *Funnel[T]) Ready() <-chan struct{} { return f.ready }

// Take empties the funnel.
func (f *Funnel[T]) Take() []T {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := f.list
	f.list = nil
	return list
}
