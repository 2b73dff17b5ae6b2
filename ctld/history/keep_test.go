package history

import (
	"math"
	"testing"
	"time"

	"muster/accounting"
	"muster/job"
	"muster/partition"
)

// Records are kept for whole months, beside the one that is not over.
func TestWhatTheConfigurationKeeps(t *testing.T) {
	now := job.TimeOf(time.Date(2026, 3, 31, 23, 0, 0, 0, time.UTC))
	month := func(year int, m time.Month) job.Time { return job.TimeOf(time.Date(year, m, 1, 0, 0, 0, 0, time.UTC)) }
	want := accounting.Kept{Jobs: month(2026, 2), Steps: month(2025, 12), Usage: month(2024, 3)}
	if got := keeps(partition.Retention{Jobs: 1, Steps: 3, Usage: 24}, now); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := keeps(partition.Retention{Jobs: math.MaxUint32, Usage: 12 * 60}, now); got != (accounting.Kept{}) {
		t.Errorf("for longer than there are records: %+v", got)
	}
}
