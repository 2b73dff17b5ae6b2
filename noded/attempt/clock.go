package attempt

import (
	"time"

	"muster/internal/clock"
)

// attemptClock measures the run time of an attempt. It is set from the leader's clock once, at
// launch, and then advances with this machine's monotonic clock, so neither the node's wall clock
// nor a step of state time affects it. The value is its offset from clock.MonotonicMS; the zero
// value is the clock of an attempt that was never launched.
type attemptClock int64

// newClock returns a clock that is lagMS behind leaderNow.
func newClock(leaderNow time.Time, lagMS int64) attemptClock {
	return attemptClock(leaderNow.UnixMilli() - lagMS - clock.MonotonicMS())
}

// at converts a reading of clock.MonotonicMS to Unix milliseconds on the attempt clock. The zero
// clock returns 0.
func (c attemptClock) at(monotonicMS int64) int64 {
	if c == 0 {
		return 0
	}
	return monotonicMS + int64(c)
}

// now returns the current time in Unix milliseconds.
func (c attemptClock) now() int64 { return c.at(clock.MonotonicMS()) }

// until returns the time left until ms, which is in Unix milliseconds on the attempt clock.
func (c attemptClock) until(ms int64) time.Duration {
	return time.UnixMilli(ms).Sub(time.UnixMilli(c.now()))
}
