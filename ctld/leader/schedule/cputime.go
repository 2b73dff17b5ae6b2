package schedule

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// cpuTime calls f and returns the CPU time that it used. Goroutines started by f are not counted.
func cpuTime(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	start := threadTime()
	f()
	return threadTime() - start
}

func threadTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t); err != nil {
		return 0 // cannot happen on Linux
	}
	return time.Duration(t.Nano())
}
