package ledger

import (
	"slices"
	"testing"

	"muster/job"
)

func TestRecentJobs(t *testing.T) {
	l := openLedger(t, t.TempDir())
	fill(t, l, 1, 75, 10) // December begins with record 60; record n belongs to UID n%7
	for _, tt := range []struct {
		name  string
		uid   uint32
		limit int
		want  []int
	}{
		{"stops when asked", 5, 2, []int{75, 68}},
		{"continues in the previous month", 6, 4, []int{69, 62, 55, 48}},
		{"first user in the index", 0, 100, []int{70, 63, 56, 49, 42, 35, 28, 21, 14, 7}},
		{"unknown user", 7, 100, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var got []int
			err := l.RecentJobs(t.Context(), tt.uid, func(j *job.Job) bool {
				got = append(got, int(j.ID)-1000)
				return len(got) < tt.limit
			})
			if err != nil || !slices.Equal(got, tt.want) {
				t.Errorf("got records %v and error %v, want %v", got, err, tt.want)
			}
		})
	}
}
