package ledger

import (
	"slices"
	"testing"

	"muster/job"
)

// Records are found by SLUID in all segments, also the later records of a resized job.
func TestJobIDs(t *testing.T) {
	l := openLedger(t, t.TempDir())
	records := testRecords(1, 100) // the first 59 end in November
	for _, r := range records {
		r.Record.Job.SLUID = 5000 + r.Number
	}
	records[89].Record.Job.ResizedSLUID = 7000
	if err := l.Append(100, records); err != nil {
		t.Fatal(err)
	}
	for sluid, want := range map[uint64][]job.ID{5001: {1001}, 5059: {1059}, 5100: {1100}, 7000: {1090}, 5090: nil, 1: nil} {
		if got, err := l.JobIDs(t.Context(), []uint64{sluid}); err != nil || !slices.Equal(got, want) {
			t.Errorf("SLUID %d: got %v and error %v, want %v", sluid, got, err, want)
		}
	}
}
