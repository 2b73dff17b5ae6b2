package listing

import (
	"testing"

	"muster/api"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/job"
)

// sacct --flags selects jobs by their scheduling flags.
func TestAcctFlags(t *testing.T) {
	started := &api.JobRecord{State: job.Completed, Times: job.Times{Start: 1}}
	waiting := &api.JobRecord{State: job.Pending}
	for list, want := range map[string][2]bool{
		"SchedMain": {true, false}, "schedbackfill": {}, "SchedBackfill,StartReceived": {true, false}, "None": {false, true},
	} {
		var a acctChoice
		if taken, code, stop := a.take(&cli.Invocation{}, &opt.Given{Flag: &opt.Flag{Name: "flags"}, Value: list}); !taken || stop {
			t.Errorf("%s: handled %v, exit code %d", list, taken, code)
		}
		if got := [2]bool{a.keeps(started), a.keeps(waiting)}; got != want {
			t.Errorf("--flags=%s matches [started, pending] = %v, want %v", list, got, want)
		}
	}
}
