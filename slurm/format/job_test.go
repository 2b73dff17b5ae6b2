package format

import (
	"strings"
	"testing"

	"muster/api"
	"muster/gres"
	"muster/job"
	"muster/slurm"
)

func TestEndTime(t *testing.T) {
	const start, limit, end = job.Time(1_000_000), job.Minutes(10), job.Time(1_200_000)
	for _, tt := range []struct {
		name  string
		state job.State
		times job.Times
		want  job.Time
	}{
		{"pending without a planned start", job.Pending, job.Times{Limit: limit}, 0},
		{"pending with a planned start", job.Pending, job.Times{Planned: start, Limit: limit}, start.Add(limit.Duration())},
		{"running", job.Running, job.Times{Start: start, LimitEnd: start.Add(limit.Duration())}, start.Add(limit.Duration())},
		{"running without a limit", job.Running, job.Times{Start: start}, 0},
		{"ended", job.Completed, job.Times{Start: start, LimitEnd: start.Add(limit.Duration()), End: end}, end},
	} {
		if got := EndTime(&api.JobRecord{State: tt.state, Times: tt.times}); got != tt.want {
			t.Errorf("%s: EndTime = %d, want %d", tt.name, got, tt.want)
		}
	}
}

// A newline in a comment must not let a user forge a record.
func TestNewlinesCannotForgeRecords(t *testing.T) {
	const comment = "a\n99|alice|COMPLETED"
	r := &api.JobRecord{ID: 7, Request: &job.Request{Comment: comment}}
	columns, err := ParseAcctColumns("jobid,comment")
	if err != nil {
		t.Fatal(err)
	}
	queue := ParseLetterFormat("%i|%k", JobFields())
	for command, got := range map[string][]byte{
		"sacct":             (&AcctTable{Columns: columns, Delimiter: "|", Parsable: DelimiterBetween}).AppendRow(nil, testContext(t), &AcctRow{Job: withPeriod(*r, testContext(t).Now)}),
		"squeue":            queue.AppendRow(nil, testContext(t), r),
		"scontrol show job": AppendJob(nil, testContext(t), r, true, false),
	} {
		if strings.Count(string(got), "\n") != 1 || !strings.Contains(string(got), "a 99|alice|COMPLETED") {
			t.Errorf("%s: %q, want one line with the comment", command, got)
		}
	}
}

func TestSacct_SubmitLineKeepsNewlinesOnlyIfNamed(t *testing.T) {
	r := &api.JobRecord{ID: 7, Request: &job.Request{SubmitLine: "sbatch --wrap echo a\necho b"}}
	for format, want := range map[string]string{"jobid,submitline": "echo a\necho b", "all": "echo a echo b"} {
		columns, err := ParseAcctColumns(format)
		if err != nil {
			t.Fatal(err)
		}
		table := &AcctTable{Columns: columns, Delimiter: "|", Parsable: DelimiterBetween}
		if got := string(table.AppendRow(nil, testContext(t), &AcctRow{Job: withPeriod(*r, testContext(t).Now)})); !strings.Contains(got, want) {
			t.Errorf("%s: %q lacks %q", format, got, want)
		}
	}
}

func TestSqueue_GPUFields(t *testing.T) {
	r := &api.JobRecord{Memory: job.Memory{Per: job.MemoryPerGPU, MB: 70}, Request: &job.Request{GRES: job.GRESRequest{PerTask: gres.Spec{{Name: "gpu", Count: 2}}}}}
	table := ParseNameFormat("MinMemory:|,tres-bind:|,StdOut:|", JobFields())
	if got, want := string(table.AppendRow(nil, &Context{Unit: slurm.AutoExact}, r)), "70M|gres/gpu:per_task:2|slurm-%j.out|\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLastSchedEval_IsNeverInTheFuture(t *testing.T) {
	r := &api.JobRecord{State: job.Pending, Times: job.Times{Submit: 10, Eligible: 30}}
	if before, after := LastSchedEval(r, 20), LastSchedEval(r, 40); before != 10 || after != 30 {
		t.Errorf("got %d before the begin time and %d after it, want 10 and 30", before, after)
	}
}
