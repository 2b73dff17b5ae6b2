package store

import (
	"testing"
	"time"
)

// A pause is reported for distrustPeriod after a gap, however often it is checked.
func TestPauseDetector(t *testing.T) {
	now := 10 * time.Second
	a := &pauseDetector{maxGap: 200 * time.Millisecond, now: func() time.Duration { return now }}
	check := func(after time.Duration, want bool) {
		t.Helper()
		now += after
		if got := a.recentlyPaused(); got != want {
			t.Errorf("at %s: recentlyPaused = %v, want %v", now, got, want)
		}
	}
	check(0, true) // the first check counts as a gap
	for range 14 {
		check(200*time.Millisecond, true)
	}
	check(200*time.Millisecond, false)
	check(200*time.Millisecond, false)
	check(201*time.Millisecond, true)
	check(0, true)
	check(2*time.Second, true) // a second gap
	for range 14 {
		check(200*time.Millisecond, true)
	}
	check(200*time.Millisecond, false)
}
