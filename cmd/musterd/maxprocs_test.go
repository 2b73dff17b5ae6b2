package main

import (
	"testing"
	"time"
)

// GOMAXPROCS rises to 2 above the busy threshold and stays there until usage falls below the idle
// threshold.
func TestNextMaxProcs(t *testing.T) {
	current := 1
	for _, c := range []struct {
		used time.Duration
		want int
	}{{0, 1}, {idleThreshold, 1}, {busyThreshold, 1}, {busyThreshold + 1, 2}, {idleThreshold, 2}, {idleThreshold - 1, 1}} {
		current = nextMaxProcs(current, c.used)
		if current != c.want {
			t.Fatalf("GOMAXPROCS %d after %v of CPU time, want %d", current, c.used, c.want)
		}
	}
}
