// Package gctune sets a program's default for GOGC. The GOGC and GOMEMLIMIT environment variables always take precedence.
package gctune

import (
	"os"
	"runtime/debug"
)

// SetPercent sets the garbage collector's target percentage, unless GOGC is set in the
// environment. The returned function restores the previous value.
func SetPercent(percent int) (restore func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	previous := debug.SetGCPercent(percent)
	return func() { debug.SetGCPercent(previous) }
}
