// Package serverheap paces a server's garbage collector, and returns its memory to the operating system while it is
// idle. It is separate from gctune, which the commands link, because package runtime/metrics would slow their start.
package serverheap

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// idleBytesPerSecond is the allocation rate below which a process counts as idle.
	idleBytesPerSecond = 2 << 20
	// minReleaseBytes is how much must have been allocated since the last release for another to be worth its scan.
	minReleaseBytes = 8 << 20
	// scanBytesPerSecond bounds the cost of releases, each of which scans the live heap: after one,
	// the next waits a second for every scanBytesPerSecond of live heap.
	scanBytesPerSecond = 10 << 20
	// pageOutEvery is the number of idle intervals per eviction of mapped files, after which queries have
	// to read from disk again.
	pageOutEvery = 6
)

// ReleaseWhenIdle collects garbage and returns the free heap to the operating system after each
// interval in which the process was idle, until ctx is canceled, unless there is hardly any. On its own,
// the runtime collects an idle heap every two minutes and keeps room for it to double. Less often,
// ReleaseWhenIdle also evicts the pages of mapped databases. With GOGC=off, it returns at once.
func ReleaseWhenIdle(ctx context.Context, interval time.Duration) {
	if os.Getenv("GOGC") == "off" {
		return
	}
	pause := interval
	idleIntervals := 0
	var allocatedAtRelease uint64
	for {
		before := allocatedBytes()
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		rate := float64(allocatedBytes()-before) / pause.Seconds()
		pause = interval
		if rate >= idleBytesPerSecond {
			continue
		}
		idleIntervals++
		if idleIntervals%pageOutEvery == 0 {
			pageOutMappedFiles()
		}
		if allocatedBytes()-allocatedAtRelease < minReleaseBytes {
			continue
		}
		debug.FreeOSMemory()
		allocatedAtRelease = allocatedBytes()
		pause = max(interval, time.Duration(readMetric("/gc/heap/live:bytes")/scanBytesPerSecond)*time.Second)
	}
}

// allocatedBytes returns the cumulative size of all heap allocations.
func allocatedBytes() uint64 { return readMetric("/gc/heap/allocs:bytes") }

// readMetric returns the value of an integer metric of package runtime/metrics.
func readMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
