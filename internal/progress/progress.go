// Package progress describes how far a transfer has come: its size, rate and remaining time.
package progress

import (
	"fmt"
	"strings"
	"time"
)

// Status is the state of a transfer at one moment. It can be sent to the process that displays it.
type Status struct {
	Done      int64 `wire:"1"` // bytes
	Total     int64 `wire:"2"` // bytes; 0 if unknown
	ElapsedMS int64 `wire:"3"`
}

// rate returns the mean rate in bytes per second, or 0 before any time has passed.
func (s Status) rate() float64 {
	if s.ElapsedMS <= 0 {
		return 0
	}
	return float64(s.Done) * 1000 / float64(s.ElapsedMS)
}

// String returns a text such as "1.0 GiB of 4.0 GiB (25%), 102.4 MiB/s, 30s left".
func (s Status) String() string {
	rate := s.rate()
	if s.Total <= 0 || s.Done > s.Total {
		return fmt.Sprintf("%s, %s/s", Bytes(s.Done), Bytes(int64(rate)))
	}
	text := fmt.Sprintf("%s of %s (%d%%), %s/s", Bytes(s.Done), Bytes(s.Total), int(100*s.fraction()), Bytes(int64(rate)))
	if rate < 1 {
		return text
	}
	const maxSeconds = 1000 * 3600
	left := time.Duration(min(float64(s.Total-s.Done)/rate, maxSeconds) * float64(time.Second))
	return fmt.Sprintf("%s, %s left", text, left.Round(time.Second))
}

// Summary describes a finished transfer, as in "4.0 GiB in 40s (102.4 MiB/s)".
func (s Status) Summary() string {
	elapsed := (time.Duration(s.ElapsedMS) * time.Millisecond).Round(100 * time.Millisecond)
	return fmt.Sprintf("%s in %s (%s/s)", Bytes(s.Done), elapsed, Bytes(int64(s.rate())))
}

func (s Status) fraction() float64 {
	if s.Total <= 0 {
		return 0
	}
	return min(max(float64(s.Done)/float64(s.Total), 0), 1)
}

// Bar returns a progress bar followed by String, for a terminal.
func (s Status) Bar() string {
	const width = 20
	filled := int(width * s.fraction())
	return "[" + strings.Repeat("=", filled) + strings.Repeat(" ", width-filled) + "] " + s.String()
}

// Bytes formats a size with a binary prefix, as in "1.5 GiB".
func Bytes(n int64) string {
	const prefixes = "KMGTPE"
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	value, prefix := float64(n)/1024, 0
	for ; value >= 1024; prefix++ {
		value /= 1024
	}
	return fmt.Sprintf("%.1f %ciB", value, prefixes[prefix])
}

// The first line in a log follows after firstLogDelay. The intervals then double up to maxLogInterval.
const (
	firstLogDelay  = 5 * time.Second
	maxLogInterval = 2 * time.Minute
)

// Log selects the statuses of one transfer that are worth a line in a log. The zero value is ready to use.
type Log struct {
	last time.Duration // elapsed time at the last line
}

// IsDue reports whether s should be logged, and if so assumes that it is.
func (l *Log) IsDue(s Status) bool {
	elapsed := time.Duration(s.ElapsedMS) * time.Millisecond
	if elapsed < l.last+min(l.last+firstLogDelay, maxLogInterval) {
		return false
	}
	l.last = elapsed
	return true
}

// HasLines reports whether IsDue has returned true.
func (l *Log) HasLines() bool { return l.last > 0 }
