package link

import (
	"sync/atomic"
	"time"

	"muster/internal/clock"
)

// LeaderClock follows the leader's clock. The zero value is ready for use, and safe for concurrent use.
type LeaderClock struct {
	offsetMS atomic.Int64 // leader clock minus clock.MonotonicMS; 0 until a leader is heard
}

// Set records the current time of the leader.
func (c *LeaderClock) Set(now time.Time) { c.offsetMS.Store(now.UnixMilli() - clock.MonotonicMS()) }

// Now returns the current time on the leader's clock, or the local wall clock if no leader has been heard.
func (c *LeaderClock) Now() time.Time {
	offset := c.offsetMS.Load()
	if offset == 0 {
		return time.Now()
	}
	return time.UnixMilli(clock.MonotonicMS() + offset)
}
