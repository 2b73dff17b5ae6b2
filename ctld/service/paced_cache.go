package service

import (
	"reflect"
	"sync"
	"time"

	"muster/state"
)

const (
	// pacedLifetimeFactor is the lifetime of a result as a multiple of the time that it took to build.
	pacedLifetimeFactor = 50
	maxPacedLifetime    = 5 * time.Second
	// minPacedCost is the build time below which a result is not reused once the state has changed, so that
	// clients of a small cluster read their own writes.
	minPacedCost    = 10 * time.Millisecond
	maxPacedResults = 64
)

// PacedCache shares results between callers for a time that is proportional to their cost. Cheap results
// are therefore current, and expensive results take a bounded share of the CPU. The zero value is ready
// for use, and is safe for concurrent use.
type PacedCache[K comparable, V any] struct {
	mu      sync.Mutex
	results map[K]pacedResult[V]
}

// Aggregates holds one result of each type.
type Aggregates = PacedCache[reflect.Type, any]

type pacedResult[V any] struct {
	value       V
	index       uint64 // of the snapshot
	isExpensive bool
	expires     time.Time
}

// Get returns the result for key, and calls build unless it is cached. Callers must not modify the result.
func (c *PacedCache[K, V]) Get(snap *state.Snapshot, key K, build func() (V, error)) (V, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	start := time.Now()
	cached, ok := c.results[key]
	if ok && start.Before(cached.expires) && (cached.isExpensive || cached.index == snap.Index()) {
		return cached.value, nil
	}
	value, err := build()
	if err != nil {
		return value, err
	}
	if c.results == nil || len(c.results) >= maxPacedResults {
		c.results = map[K]pacedResult[V]{}
	}
	cost := time.Since(start)
	c.results[key] = pacedResult[V]{
		value:       value,
		index:       snap.Index(),
		isExpensive: cost >= minPacedCost,
		expires:     time.Now().Add(min(pacedLifetimeFactor*cost, maxPacedLifetime)),
	}
	return value, nil
}
