// Package queue implements a multi-producer queue that a consumer drains in batches.
package queue

import "sync"

// Queue is an unbounded FIFO queue; its users must limit its length. It is safe for concurrent
// use.
type Queue[T any] struct {
	ready chan struct{}
	mu    sync.Mutex
	list  []T
}

// New returns an empty Queue.
func New[T any]() *Queue[T] { return &Queue[T]{ready: make(chan struct{}, 1)} }

// Put appends a value. It never blocks.
func (q *Queue[T]) Put(m T) {
	q.mu.Lock()
	q.list = append(q.list, m)
	q.mu.Unlock()
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// Ready returns a channel that receives a signal after Put.
func (q *Queue[T]) Ready() <-chan struct{} { return q.ready }

// Drain removes and returns all queued values.
func (q *Queue[T]) Drain() []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	list := q.list
	q.list = nil
	return list
}
