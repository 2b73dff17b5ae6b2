//go:build !faults

package faults

import "time"

// Enabled reports whether the named fault is injected. In this build it never is.
func Enabled(string) bool { return false }

// ClockOffset returns the injected error of the wall clock. In this build it is 0.
func ClockOffset() time.Duration { return 0 }
