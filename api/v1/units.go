package v1

import (
	"errors"
	"math"
	"time"
)

// Time is a point in time. It is written in RFC 3339 format, in UTC and with milliseconds, such as
// 2027-01-31T12:00:00.000Z, so that times sort as text. Any RFC 3339 time can be read. The zero value is unset.
type Time struct{ time.Time }

// MarshalText implements encoding.TextMarshaler. A time outside the years 0 to 9999, which RFC 3339 cannot
// express, becomes the nearest one within them.
func (t Time) MarshalText() ([]byte, error) { return t.AppendText(nil) }

// AppendText implements encoding.TextAppender; see MarshalText.
func (t Time) AppendText(b []byte) ([]byte, error) {
	switch utc := t.UTC(); {
	case utc.Year() < 0:
		return append(b, "0000-01-01T00:00:00.000Z"...), nil
	case utc.Year() > 9999:
		return append(b, "9999-12-31T23:59:59.999Z"...), nil
	default:
		return utc.AppendFormat(b, "2006-01-02T15:04:05.000Z"), nil
	}
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Time) UnmarshalText(text []byte) error {
	if t.Time.UnmarshalText(text) != nil {
		return errors.New("want an RFC 3339 time, such as 2027-01-31T12:00:00Z")
	}
	return nil
}

// MarshalJSON implements json.Marshaler; see MarshalText.
func (t Time) MarshalJSON() ([]byte, error) {
	text, err := t.AppendText([]byte{'"'})
	return append(text, '"'), err
}

// Seconds is a duration, which may have a fraction. It is not a time.Duration, because the CPU time of a large job
// exceeds that type's 292 years.
type Seconds float64

// Duration converts s. A value out of range becomes the nearest duration.
func (s Seconds) Duration() time.Duration {
	nanoseconds := math.Round(float64(s) * float64(time.Second))
	if nanoseconds >= math.MaxInt64 {
		return math.MaxInt64
	}
	return time.Duration(max(nanoseconds, math.MinInt64))
}

// Bytes is the size of memory or data.
type Bytes int64

// Multiples of a byte. Slurm's suffixes K, M and G stand for these.
const (
	KiB Bytes = 1 << 10
	MiB Bytes = 1 << 20
	GiB Bytes = 1 << 30
)
