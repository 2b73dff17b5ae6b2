package store

import (
	"errors"
	"testing"
	"time"
)

// A pause is reported for distrustPeriod after a gap, however often it is checked, and always if
// the clock fails.
func TestPauseDetector(t *testing.T) {
	now := 10 * time.Second
	broken := error(nil)
	a := &pauseDetector{maxGap: 200 * time.Millisecond, now: func() (time.Duration, error) { return now, broken }}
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
	broken = errors.New("no clock")
	check(0, true)
}
