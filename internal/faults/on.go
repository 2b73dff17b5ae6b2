//go:build faults

package faults

import (
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// Enabled reports whether the named fault is listed in $FAULTS.
func Enabled(name string) bool { return slices.Contains(strings.Split(os.Getenv("FAULTS"), ","), name) }

// ClockOffset returns the injected error of the wall clock, which is constant for a process.
var ClockOffset = sync.OnceValue(func() time.Duration {
	switch {
	case Enabled(ClockAhead):
		return time.Hour
	case Enabled(ClockBehind):
		return -time.Hour
	}
	return 0
})
