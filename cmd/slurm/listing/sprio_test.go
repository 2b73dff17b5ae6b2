package listing

import (
	"testing"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/clitest"
	"muster/job"
	"muster/partition"
)

func TestPriorityFormat(t *testing.T) {
	record := &api.PriorityRecord{
		Job: api.JobRef{ID: 12}, User: "alice", Nice: 10, Priority: 500, AgeFactor: api.PriorityFactor{Points: 25, Normalized: api.NewRatio(0.25)},
		TRESFactors: []api.TRESFactor{{Name: "cpu", Points: 667, Hundredths: 67}, {Name: "gres/gpu", Hundredths: 13}},
	}
	for _, c := range []struct {
		format   string
		noHeader bool
		want     string
	}{
		{"%i %u %N %Y %A %a", true, "12 alice 10 500 25 0.2500000\n"},
		{"%T %t", true, "cpu=667,gres/gpu=0 cpu=0.67,gres/gpu=0.13\n"},
		{"%.6i %3u|", false, " JOBID USE|\n    12 ali|\n"},
		{"%u %.6z|", true, "test: error: Invalid job format specification: z\nalice |\n"},
	} {
		got := clitest.CaptureOutput(func(in *cli.Invocation) {
			printPriorities(in, c.format, c.noHeader, 1, func(_ int, letter byte) string { return priorityText(record, "c", letter) })
		})
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.format, got, c.want)
		}
	}
	weights := &partition.Priority{QOS: 7}
	heavy := &partition.Priority{TRES: []job.TRESWeight{{TRES: "cpu", Weight: 1_000_000}, {TRES: "gres/gpu", Weight: 2_500}}}
	if got := weightedFactorFormat(heavy, false) + weightedFactorFormat(heavy, true); got != " %.20T %20t" {
		t.Errorf("format for TRES weights: got %q", got)
	}
	if got, want := weightText(heavy, 'T'), "cpu=1000,gres/gpu=2.5"; got != want {
		t.Errorf("TRES weights: got %q, want %q", got, want)
	}
	if got := weightedFactorFormat(weights, false) + weightedFactorFormat(weights, true); got != " %.10Q %10q" {
		t.Errorf("got %q", got)
	}
}
