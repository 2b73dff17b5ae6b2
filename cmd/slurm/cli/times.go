package cli

import (
	"time"

	"muster/job"
)

// FormatISOTime formats t as YYYY-MM-DDTHH:MM:SS in the time zone of now.
func FormatISOTime(t job.Time, now time.Time) string {
	return time.Unix(t.Unix(), 0).In(now.Location()).Format("2006-01-02T15:04:05")
}
