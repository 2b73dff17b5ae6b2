package web

import (
	"testing"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/job"
)

func TestPlannedStart(t *testing.T) {
	const at = job.Time(1_700_000_000_000)
	times, err := slurm.NewTimeFormat("", at.Std().UTC())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name   string
		record api.JobRecord
		want   string
	}{
		{"planned", api.JobRecord{State: job.Pending, Times: job.Times{Planned: at}, SchedNodes: "n1"}, "2023-11-14T22:13:20 at the latest"},
		{"begin time", api.JobRecord{State: job.Pending, Times: job.Times{Planned: at}}, "not before 2023-11-14T22:13:20"},
		{"not planned", api.JobRecord{State: job.Pending}, ""},
		{"running", api.JobRecord{State: job.Running, Times: job.Times{Planned: at}}, ""},
	} {
		if got := plannedStart(&format.Context{Times: times}, &c.record); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
