package main

import "muster/internal/minheap"

// endEvent is the end of a running job, identified by its index. Simultaneous events are ordered
// by seq.
type endEvent struct {
	end      int64
	seq, job int32
}

// Before orders events by end time, then by seq.
func (e endEvent) Before(o endEvent) bool { return e.end < o.end || e.end == o.end && e.seq < o.seq }

// endHeap is a min-heap of end events.
type endHeap = minheap.Heap[endEvent]
