package accounting

import (
	"testing"

	"muster/job"
)

func TestCorrection_ChangesWhatUseIsComparedWith(t *testing.T) {
	j := &job.Job{State: job.Completed, Request: &job.Request{}, Times: job.Times{Start: 1000, End: 18_000}, Alloc: &job.Allocation{CPUs: 4, MemoryMB: 500}}
	j.Attempt.Result.Usage.UserUS = 1
	j.Seal()
	fields := CorrectedFields{TRES: TRESList{{"cpu", 2}, {"mem", 5000}}}
	if got, want := fields.Apply(j).Period(0).Used.Of, (job.Capacity{Seconds: 17, CPUSeconds: 34, MemoryMB: 5000}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
