package history

import (
	"math"
	"testing"
	"time"

	"muster/accounting"
	"muster/conf/settings"
	"muster/job"
)

// Retention counts whole months, in addition to the current one.
func TestRetentionAt(t *testing.T) {
	now := job.NewTime(time.Date(2026, 3, 31, 23, 0, 0, 0, time.UTC))
	month := func(year int, m time.Month) job.Time { return job.NewTime(time.Date(year, m, 1, 0, 0, 0, 0, time.UTC)) }
	want := accounting.Retention{Jobs: month(2026, 2), Steps: month(2025, 12), Usage: month(2024, 3)}
	if got := retentionAt(settings.Retention{Jobs: 1, Steps: 3, Usage: 24}, now); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := retentionAt(settings.Retention{Jobs: math.MaxUint32, Usage: 12 * 60}, now); got != (accounting.Retention{}) {
		t.Errorf("retention reaching before the epoch: got %+v, want no cutoffs", got)
	}
}
