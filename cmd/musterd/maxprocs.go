package main

import (
	"context"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/clock"
)

// With GOMAXPROCS=1 a controller stalls while it syncs the log, because the runtime takes a
// millisecond to reclaim the processor from a blocked thread. GOMAXPROCS=2 raises submit
// throughput by 20% but costs 10% more CPU under light load, as threads wake each other
// needlessly. The controller therefore uses two only while it is busy.
const (
	cpuSampleInterval = 500 * time.Millisecond
	busyThreshold     = 200 * time.Millisecond // busy above this CPU time per interval
	idleThreshold     = 100 * time.Millisecond // idle below this CPU time per interval
)

// adjustMaxProcs raises GOMAXPROCS from 1 to 2 while the process is busy, until ctx is canceled.
// It does nothing if GOMAXPROCS is already above 1.
func adjustMaxProcs(ctx context.Context) {
	if runtime.GOMAXPROCS(0) > 1 {
		return
	}
	for last := cpuTime(); ; {
		select {
		case <-ctx.Done():
			return
		case <-clock.Tick(cpuSampleInterval):
		}
		now := cpuTime()
		runtime.GOMAXPROCS(nextMaxProcs(runtime.GOMAXPROCS(0), now-last))
		last = now
	}
}

// nextMaxProcs returns the GOMAXPROCS value to use, given the CPU time consumed in the last
// interval.
func nextMaxProcs(current int, used time.Duration) int {
	switch {
	case used > busyThreshold:
		return 2
	case used < idleThreshold:
		return 1
	}
	return current
}

// cpuTime returns the user and system CPU time consumed by this process.
func cpuTime() time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		return 0 // cannot fail on Linux
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
