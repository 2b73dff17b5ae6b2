// Package heapfloor sets a minimum heap size below which the garbage collector does not run.
//
// By default the runtime collects whenever the heap doubles, which for a heap of a few MB is many
// times a second. A high GOGC would fix that but would also let a large heap grow by the same
// factor. This package instead adjusts GOGC after each collection, returning to the default once
// the live heap is half the floor.
package heapfloor

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// defaultGOGC is the runtime's default heap growth, in percent.
const defaultGOGC = 100

// A process becomes busy when two collections are less than busyInterval apart, and stays busy
// until they are more than idleInterval apart.
const (
	busyInterval = 2 * time.Second
	idleInterval = 8 * time.Second
)

// Floor is the size to which the process's heap may grow before it is collected.
type Floor struct {
	mu        sync.Mutex
	bytes     uint64
	busyBytes uint64 // floor while the process is busy
	raised    uint64 // floor set by Raise; 0 if none
	percent   int
	last      time.Time // time of the last collection
	busy      bool
}

// Set installs a floor of the given bytes for the lifetime of the process. While the heap fills
// quickly the floor is busyBytes instead, since every collection scans the whole live heap.
func Set(bytes, busyBytes uint64) *Floor {
	f := &Floor{bytes: bytes, busyBytes: busyBytes, percent: defaultGOGC}
	f.onCollection()
	return f
}

// Raise lifts the floor to bytes until lower is called. It is for work such as a restore, whose
// allocations mostly stay live, so that collections would free nothing. If calls overlap, the
// first lower ends all of them.
func (f *Floor) Raise(bytes uint64) (lower func()) {
	f.raise(bytes)
	return func() { f.raise(0) }
}

func (f *Floor) raise(bytes uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.raised = bytes
	f.adjust()
}

// noteCollection updates the busy state for a collection at the given time.
func (f *Floor) noteCollection(at time.Time) {
	switch passed := at.Sub(f.last); {
	case passed < busyInterval:
		f.busy = true
	case passed > idleInterval:
		f.busy = false
	}
	f.last = at
}

func (f *Floor) current() uint64 {
	if f.busy {
		return max(f.busyBytes, f.raised)
	}
	return max(f.bytes, f.raised)
}

// sentinel is allocated as garbage so that its cleanup signals the next collection. It is large
// enough to avoid the tiny allocator, which would batch it with other objects.
type sentinel [64]byte

// onCollection runs after each garbage collection.
func (f *Floor) onCollection() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.noteCollection(time.Now())
	f.adjust()
	runtime.AddCleanup(new(sentinel), (*Floor).onCollection, f)
}

func (f *Floor) adjust() {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	percent := gcPercent(f.current(), live[0].Value.Uint64())
	if d := percent - f.percent; d < -f.percent/10 || d > f.percent/10 {
		debug.SetGCPercent(percent)
		f.percent = percent
	}
}

// runtimeMinHeap is the runtime's minimum heap goal at the default GOGC. It scales with GOGC,
// however small the live heap is.
const runtimeMinHeap = 4 << 20

// gcPercent returns the GOGC value that lets a heap with the given live size grow to floor.
func gcPercent(floor, live uint64) int {
	if live >= floor/2 {
		return defaultGOGC
	}
	return int(min((floor-live)*100/max(live, 1<<20), floor*defaultGOGC/runtimeMinHeap))
}
