// Package poll waits in tests for conditions that announce themselves through no channel.
package poll

import (
	"errors"
	"testing"
	"time"
)

// Timeout is the default limit of a wait. It is generous, because only failing tests reach it.
const Timeout = time.Minute

// The interval between checks grows from minInterval to maxInterval, so that short waits end promptly
// and long ones cost little even if a check starts a process.
const (
	minInterval = time.Millisecond
	maxInterval = 100 * time.Millisecond
)

var errNotYet = errors.New("condition is false")

// Until calls happened until it returns true. It fails the test after Timeout, naming the event.
func Until(t testing.TB, event string, happened func() bool) {
	t.Helper()
	UntilWithin(t, Timeout, event, happened)
}

// UntilWithin is like Until with another limit.
func UntilWithin(t testing.TB, limit time.Duration, event string, happened func() bool) {
	t.Helper()
	if !Happens(limit, happened) {
		t.Fatalf("timed out after %v waiting for %s", limit, event)
	}
}

// Happens reports whether happened returns true within limit. It is for callers that describe a
// failure themselves.
func Happens(limit time.Duration, happened func() bool) bool {
	return Succeeds(limit, func() error {
		if happened() {
			return nil
		}
		return errNotYet
	}) == nil
}

// Succeeds calls check until it returns nil. If that takes longer than limit, it returns the last error.
func Succeeds(limit time.Duration, check func() error) error {
	deadline := time.Now().Add(limit)
	for interval := minInterval; ; interval = min(interval*3/2, maxInterval) {
		expired := time.Now().After(deadline) // read first, so that a stalled process gets a last check
		if err := check(); err == nil || expired {
			return err
		}
		time.Sleep(interval)
	}
}
