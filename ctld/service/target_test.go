package service_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
)

func TestJoinFailures_MergesTasksWithTheSameReason(t *testing.T) {
	failure := func(task uint32, code api.Code) service.PartFailure {
		j := &job.Job{ID: 100 + job.ID(task)}
		j.Array.JobID = 7
		j.Array.Task = task
		part := &service.JobTarget{Name: "7", Records: []*job.Job{j}, State: service.TargetOfRecord(j)}
		return service.PartFailure{Part: part, Failure: *part.Failure(api.Reject(api.ErrState, code))}
	}
	usage := failure(5, api.CodeEnded)
	usage.Failure = api.Failure{Text: "bad value", UsageError: true}
	got := service.JoinFailures([]service.PartFailure{failure(3, api.CodeEnded), failure(1, api.CodeNotPending), usage, failure(2, api.CodeEnded)})
	want := []api.Failure{
		usage.Failure,
		{Target: "7_[1]", PerTask: true, Errno: api.CodeNotPending, Text: api.CodeNotPending.Text()},
		{Target: "7_[2-3]", PerTask: true, Errno: api.CodeEnded, Text: api.CodeEnded.Text()},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("failures (-want +got):\n%s", diff)
	}
}
