package health

import (
	"strings"
	"testing"

	"muster/job"
)

func TestParseMeasurement(t *testing.T) {
	for text, want := range map[string]string{
		"24.6 GB/s":             "24.6 GB/s",
		" 100\tMB/s ":           "100 MB/s",
		"0":                     "0",
		".5":                    "0.5",
		"7.":                    "7",
		"1.23456 x":             "1.234 x",
		"9999999999999999.999":  "9999999999999999.999",
		"99999999999999999 B/s": "",
		"":                      "",
		".":                     "",
		"-1":                    "",
		"1e9 B/s":               "",
		"1.000e9":               "",
		"1.2.3":                 "",
		"nan":                   "",
		"5GB/s":                 "",
		"5 GB per second":       "",
	} {
		got := ""
		if m, err := ParseMeasurement(text); err == nil {
			got = m.String()
		}
		if got != want {
			t.Errorf("ParseMeasurement(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestEvaluate(t *testing.T) {
	minimum := &Measurement{Milli: 20_000, Unit: "GB/s"}
	for _, tc := range []struct {
		name    string
		minimum *Measurement
		unknown bool // the job has no suspect
		state   job.State
		result  job.Result
		want    Verdict
		summary string
	}{
		{name: "exit 0", state: job.Completed, result: job.Result{SystemComment: "fine"}, want: VerdictPassed, summary: "t passed in job 7 on a and b"},
		{name: "measurement", state: job.Completed, result: job.Result{SystemComment: "result: 5 x"}, want: VerdictPassed, summary: ": 5 x"},
		{name: "at the minimum", minimum: minimum, state: job.Completed, result: job.Result{SystemComment: "result: 20 GB/s"}, want: VerdictPassed},
		{name: "below the minimum", minimum: minimum, state: job.Completed, result: job.Result{SystemComment: "result: 19.999 GB/s"}, want: VerdictFailed, summary: "below the minimum of 20 GB/s"},
		{name: "other unit", minimum: minimum, state: job.Completed, result: job.Result{SystemComment: "result: 900 MB/s"}, want: VerdictFailed, summary: "unit"},
		{name: "no measurement", minimum: minimum, state: job.Completed, want: VerdictFailed, summary: "does not end with"},
		{name: "invalid measurement", state: job.Completed, result: job.Result{SystemComment: "result: nan"}, want: VerdictFailed, summary: "invalid result"},
		{name: "exit 3", state: job.Failed, result: job.Result{ExitCode: 3, SystemComment: "bad DIMM"}, want: VerdictFailed, summary: "exit status 3: bad DIMM"},
		{name: "signal", state: job.Failed, result: job.Result{Signal: 11}, want: VerdictFailed, summary: "signal 11"},
		{name: "skip", minimum: minimum, state: job.Failed, result: job.Result{ExitCode: SkipStatus}, want: VerdictSkipped},
		{name: "timeout", state: job.Timeout, want: VerdictFailed, summary: "TIMEOUT"},
		{name: "suspect went down", state: job.NodeFail, result: job.Result{FailedNode: "a"}, want: VerdictFailed},
		{name: "partner went down", state: job.NodeFail, result: job.Result{FailedNode: "b"}, want: VerdictAborted},
		{name: "cancelled", state: job.Cancelled, want: VerdictAborted},
		{name: "preempted", state: job.Preempted, want: VerdictAborted},
		{name: "no suspect", unknown: true, state: job.Failed, result: job.Result{ExitCode: 1}, want: VerdictInconclusive},
	} {
		t.Run(tc.name, func(t *testing.T) {
			request := &job.Request{HealthTest: &job.HealthTest{Name: "t", Suspect: "a"}, Placement: job.Placement{Nodes: []string{"a", "b"}}}
			if tc.unknown {
				request.HealthTest.Suspect = ""
			}
			test := Test{Name: "t", Minimum: tc.minimum}
			got := test.Evaluate(&job.Job{ID: 7, Request: request, State: tc.state, Attempt: job.Attempt{Result: tc.result}})
			if got.Verdict != tc.want || !strings.Contains(got.Summary(), tc.summary) {
				t.Errorf("got %q, want verdict %s and %q", got.Summary(), tc.want, tc.summary)
			}
		})
	}
}
