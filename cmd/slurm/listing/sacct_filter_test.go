package listing

import (
	"testing"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/job"
	"muster/slurm/acctfilter"
	"muster/slurm/opt"
)

// sacct --flags selects jobs by their scheduling flags.
func TestSacctFilter_Flags(t *testing.T) {
	started := &api.JobRecord{Period: &job.Period{Start: 1}}
	pending := &api.JobRecord{Period: &job.Period{}}
	for list, want := range map[string][2]bool{
		"SchedMain": {true, false}, "schedbackfill": {}, "SchedBackfill,StartReceived": {true, false}, "None": {false, true},
	} {
		var a acctfilter.Filter
		if handled, code, stop := applyFilterOption(&cli.Invocation{}, &a, &opt.ParsedFlag{Flag: &opt.Flag{Name: "flags"}, Value: list}); !handled || stop {
			t.Errorf("%s: handled %v, exit code %d", list, handled, code)
		}
		if got := [2]bool{a.Matches(started), a.Matches(pending)}; got != want {
			t.Errorf("--flags=%s matches [started, pending] = %v, want %v", list, got, want)
		}
	}
}
