package noded

import "time"

// countdown tracks an attempt's time limit on this machine's monotonic clock. The deadline is
// derived from the leader's clock once; afterwards it moves only by the amount that the limit
// changes. A leader clock that lags, as it does after all controllers were paused, therefore never
// gives a job extra time.
type countdown struct {
	end      int64     // end time in Unix ms on the leader's clock; 0 means no limit
	deadline time.Time // deadline on the local clock
}

// set updates the end time (Unix ms on the leader's clock, 0 for no limit) and returns the time
// left. leader and now are the current times on the leader's and the local clock.
func (c *countdown) set(end int64, leader, now time.Time) time.Duration {
	switch {
	case end == 0:
		*c = countdown{}
		return 0
	case c.end == 0:
		c.deadline = now.Add(time.UnixMilli(end).Sub(leader))
	default:
		c.deadline = c.deadline.Add(time.Duration(end-c.end) * time.Millisecond)
	}
	c.end = end
	return c.deadline.Sub(now)
}
