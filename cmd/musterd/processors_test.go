package main

import (
	"testing"
	"time"
)

// A controller gets its second processor when it is busy and keeps it until it is calm.
func TestProcessors(t *testing.T) {
	has := 1
	for _, c := range []struct {
		used time.Duration
		want int
	}{{0, 1}, {calmTime, 1}, {busyTime, 1}, {busyTime + 1, 2}, {calmTime, 2}, {calmTime - 1, 1}} {
		has = processors(has, c.used)
		if has != c.want {
			t.Fatalf("%d processors after %v of CPU time, want %d", has, c.used, c.want)
		}
	}
}
