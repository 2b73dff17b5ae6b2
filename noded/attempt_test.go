package noded

import (
	"testing"
	"time"
)

// --signal=B:USR1@60 in a one-minute job must not kill the shell before it sets its trap.
func TestWarnSignalDelay(t *testing.T) {
	for _, x := range []struct{ left, before, want time.Duration }{
		{time.Hour, time.Minute, 59 * time.Minute}, {time.Minute, time.Minute, 5 * time.Second}, {time.Minute, time.Hour, 5 * time.Second}, {2 * time.Second, time.Minute, time.Second},
	} {
		if got := warnSignalDelay(x.left, x.before, 0); got != x.want {
			t.Errorf("warnSignalDelay(%v, %v) = %v, want %v", x.left, x.before, got, x.want)
		}
	}
}
