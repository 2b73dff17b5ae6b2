package sim

import (
	"muster/internal/minheap"
	"muster/job"
)

// endEvent is the scheduled end of a running attempt.
type endEvent struct {
	at      job.Time
	job     job.ID
	attempt uint32
	timeout bool
}

// Before orders events by time, then by job ID.
func (e endEvent) Before(o endEvent) bool { return e.at < o.at || e.at == o.at && e.job < o.job }

// endQueue is a min-heap of end events.
type endQueue = minheap.Heap[endEvent]
