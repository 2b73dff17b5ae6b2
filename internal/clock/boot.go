package clock

import (
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// BootID returns the kernel's random identifier of the current boot.
func BootID() (string, error) {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read boot ID: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}

// SinceBoot returns the time since the machine booted, including suspend. All processes of one
// boot share this clock, and it cannot be set.
func SinceBoot() (time.Duration, error) {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		return 0, fmt.Errorf("read CLOCK_BOOTTIME: %w", err)
	}
	return time.Duration(t.Nano()), nil
}

// MonotonicMS returns CLOCK_MONOTONIC in milliseconds. All processes of one boot share this clock.
// It cannot be set and, like Go's timers, stands still while the machine is suspended.
func MonotonicMS() int64 {
	var t unix.Timespec
	unix.ClockGettime(unix.CLOCK_MONOTONIC, &t) // cannot fail: the Go runtime depends on this clock
	return t.Nano() / int64(time.Millisecond)
}
