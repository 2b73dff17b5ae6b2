package job

import "time"

// Time is a timestamp in milliseconds since the Unix epoch; 0 means unset. The state machine never
// reads a clock: every Time it stores arrived in a log entry.
type Time int64

// NewTime converts t to a Time. The zero time.Time becomes 0.
func NewTime(t time.Time) Time {
	if t.IsZero() {
		return 0
	}
	return Time(t.UnixMilli())
}

// Std converts t to a time.Time. 0 becomes the zero time.Time.
func (t Time) Std() time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(t))
}

// Unix returns t in whole seconds since the epoch, or 0 if t is unset.
func (t Time) Unix() int64 { return int64(t) / 1000 }

// Add returns t+d, with d truncated to milliseconds.
func (t Time) Add(d time.Duration) Time { return t + Time(d/time.Millisecond) }

// Sub returns the duration t-u.
func (t Time) Sub(u Time) time.Duration { return time.Duration(t-u) * time.Millisecond }

// Minutes is a time limit in whole minutes, the unit that Slurm uses. 0 means unspecified.
type Minutes uint32

// Unlimited is the time limit that never expires (Slurm's INFINITE).
const Unlimited Minutes = 1<<32 - 1

// MaxMinutes is the most that a time.Duration holds, about 292 years.
const MaxMinutes = Minutes((1<<63 - 1) / time.Minute)

// EndAfter returns when the limit m expires if it counts from start, or 0 if m is unspecified or Unlimited.
func (m Minutes) EndAfter(start Time) Time {
	if m == 0 || m == Unlimited {
		return 0
	}
	return start + Time(m)*60_000
}

// Duration converts m to a time.Duration. Unlimited, and anything else above MaxMinutes, becomes the maximum
// duration.
func (m Minutes) Duration() time.Duration {
	if m > MaxMinutes {
		return 1<<63 - 1
	}
	return time.Duration(m) * time.Minute
}
