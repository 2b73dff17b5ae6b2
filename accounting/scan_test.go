package accounting

import (
	"slices"
	"testing"

	"muster/internal/taskset"
	"muster/job"
)

func TestMerge_RequeuedTaskHidesItsCancelledMetaRecord(t *testing.T) {
	meta := &job.Job{ID: 7, State: job.Cancelled, Array: job.Array{JobID: 7, Task: job.NoTask, Pending: taskset.Of(1, 2)},
		Times: job.Times{Submit: 1000}, Attempt: job.Attempt{Record: &job.Period{}}}
	task := &job.Job{ID: 7, State: job.Completed, Array: job.Array{JobID: 7, Task: 2},
		Times: job.Times{Submit: 1000, Requeued: 1500}, Attempt: job.Attempt{Number: 1, Record: &job.Period{}}}
	for latestOnly, want := range map[bool][]*job.Job{true: {task}, false: {task, meta}} {
		var got []*job.Job
		scan := Scan{LatestOnly: latestOnly}
		err := scan.Merge([]*job.Job{task, meta}, nil, func(j *job.Job) bool {
			got = append(got, j)
			return true
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("LatestOnly=%t: got %d records and error %v, want %d", latestOnly, len(got), err, len(want))
		}
	}
}
