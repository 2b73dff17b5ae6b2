package store

import (
	"errors"
	"testing"
	"time"
)

// Answers are doubted for a while after a gap, however often somebody looks, and not
// before one; without a clock always.
func TestAwake(t *testing.T) {
	now := 10 * time.Second
	broken := error(nil)
	a := &awake{limit: 200 * time.Millisecond, now: func() (time.Duration, error) { return now, broken }}
	look := func(after time.Duration, want bool) {
		t.Helper()
		now += after
		if got := a.slept(); got != want {
			t.Errorf("at %s: slept %v, want %v", now, got, want)
		}
	}
	look(0, true) // nobody looked before
	for range 14 {
		look(200*time.Millisecond, true)
	}
	look(200*time.Millisecond, false)
	look(200*time.Millisecond, false)
	look(201*time.Millisecond, true)
	look(0, true)
	look(2*time.Second, true) // a second gap
	for range 14 {
		look(200*time.Millisecond, true)
	}
	look(200*time.Millisecond, false)
	broken = errors.New("no clock")
	look(0, true)
}
