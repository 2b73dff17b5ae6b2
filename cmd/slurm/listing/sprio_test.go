package listing

import (
	"testing"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/clitest"
)

func TestPriorityFormat(t *testing.T) {
	table := &api.Table{Fields: []string{"jobid", "user", "nice", "priority"}, Rows: []api.TableRow{{Values: []string{"12", "alice", "10", "500"}}}}
	if got := clitest.CaptureOutput(func(in *cli.Invocation) { printPriorities(in, "%i %u %N %Y", table, true) }); got != "12 alice 10 500\n" {
		t.Errorf("got %q", got)
	}
	if got := clitest.CaptureOutput(func(in *cli.Invocation) { printPriorities(in, "%.6i %3u|", table, false) }); got != " JOBID USE|\n    12 ali|\n" {
		t.Errorf("got %q", got)
	}
	if got := clitest.CaptureOutput(func(in *cli.Invocation) { printPriorities(in, "%u %.6z|", table, true) }); got != "test: error: Invalid job format specification: z\nalice |\n" {
		t.Errorf("got %q", got)
	}
	weights := &api.Table{Fields: []string{"age", "qos"}, Rows: []api.TableRow{{Values: []string{"0", "7"}}}}
	heavy := &api.Table{Fields: []string{"qos", "tres"}, Rows: []api.TableRow{{Values: []string{"0", "cpu=1000"}}}}
	if got := weightedFactorFormat(heavy, false) + weightedFactorFormat(heavy, true); got != " %.20T %20t" {
		t.Errorf("format for TRES weights: got %q", got)
	}
	if got := weightedFactorFormat(weights, false) + weightedFactorFormat(weights, true); got != " %.10Q %10q" {
		t.Errorf("got %q", got)
	}
}
