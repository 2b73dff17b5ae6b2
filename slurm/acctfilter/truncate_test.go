package acctfilter

import (
	"slices"
	"testing"

	"muster/api"
	"muster/job"
	"muster/slurm/format"
)

func TestTruncate_NoRowExceedsTheWindow(t *testing.T) {
	list := &api.JobList{Now: 110_000, Jobs: []api.JobRecord{{
		State:  job.Running,
		Period: &job.Period{Start: 10_000, Elapsed: 80, Suspended: 20},
		Steps:  []job.Step{{Start: 10_000, End: 20_000}, {Start: 20_000, End: 54_000}, {Start: 57_000}, {Start: 70_000}},
	}}}
	(&Filter{Truncate: true, windowStart: 50_000, WindowEnd: 60_000}).Apply(list)
	r := &list.Jobs[0]
	got := []int64{r.Period.Elapsed}
	for i := range r.Steps {
		got = append(got, format.StepSeconds(r, &r.Steps[i], list.Now))
	}
	if want := []int64{8, 4, 3}; !slices.Equal(got, want) {
		t.Errorf("the job and its steps ran for %v seconds, want %v", got, want)
	}
}
