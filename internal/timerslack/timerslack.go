// Package timerslack sets the timer slack of a process (prctl(2), PR_SET_TIMERSLACK).
//
// While a Go program is busy, the runtime's sysmon thread wakes every 20 µs. Twelve daemons on a
// machine that constantly runs jobs spent a quarter of their CPU time on that. A slack larger than
// the default 50 µs lets the kernel lengthen these sleeps.
package timerslack

import (
	"fmt"
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// Daemon is the slack of Muster's daemons, whose timers need no sub-millisecond precision.
	Daemon = time.Millisecond
	// Default is the kernel's default slack, which users' programs get.
	Default = 50 * time.Microsecond
)

// Get returns the slack of the calling thread.
func Get() (time.Duration, error) {
	ns, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return 0, fmt.Errorf("read the timer slack: %w", err)
	}
	return time.Duration(ns), nil
}

// Set sets the slack of the calling thread. New threads and processes inherit it.
func Set(d time.Duration) error {
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(d), 0, 0, 0); err != nil {
		return fmt.Errorf("set the timer slack to %v: %w", d, err)
	}
	return nil
}

// Exec gives every thread of the process a slack of at least d. The runtime's threads start before
// main, so Exec re-executes the program with the same PID, arguments and open files, and returns
// in the new image. Call it first in main. After an error the program can continue and merely uses
// more CPU.
func Exec(d time.Duration) error {
	have, err := Get()
	if err != nil || have >= d {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("re-execute with a timer slack of %v: %w", d, err)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := Set(d); err != nil {
		return err
	}
	err = syscall.Exec(self, os.Args, os.Environ())
	return fmt.Errorf("re-execute with a timer slack of %v: %w", d, err)
}
