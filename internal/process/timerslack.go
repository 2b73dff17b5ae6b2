package process

import (
	"fmt"
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Values of the timer slack (prctl(2), PR_SET_TIMERSLACK). While a Go program is busy, the runtime's sysmon thread
// wakes every 20 µs. Twelve daemons on a machine that constantly runs jobs spent a quarter of their CPU time on that.
// A larger slack lets the kernel lengthen these sleeps.
const (
	// DaemonTimerSlack is the slack of Muster's daemons, whose timers need no sub-millisecond precision.
	DaemonTimerSlack = time.Millisecond
	// DefaultTimerSlack is the kernel's default slack, which users' programs get.
	DefaultTimerSlack = 50 * time.Microsecond
)

// timerSlack returns the slack of the calling thread.
func timerSlack() (time.Duration, error) {
	ns, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return 0, fmt.Errorf("read the timer slack: %w", err)
	}
	return time.Duration(ns), nil
}

// SetTimerSlack sets the slack of the calling thread. New threads and processes inherit it.
func SetTimerSlack(d time.Duration) error {
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(d), 0, 0, 0); err != nil {
		return fmt.Errorf("set the timer slack to %v: %w", d, err)
	}
	return nil
}

// ExecWithTimerSlack gives every thread of the process a slack of at least d. The runtime's threads start before
// main, so ExecWithTimerSlack re-executes the program with the same PID, arguments and open files, and returns
// in the new image. Call it first in main. After an error the program can continue and merely uses
// more CPU.
func ExecWithTimerSlack(d time.Duration) error {
	have, err := timerSlack()
	if err != nil || have >= d {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("re-execute with a timer slack of %v: %w", d, err)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := SetTimerSlack(d); err != nil {
		return err
	}
	err = syscall.Exec(self, os.Args, os.Environ())
	return fmt.Errorf("re-execute with a timer slack of %v: %w", d, err)
}
