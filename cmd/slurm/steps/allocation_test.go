package steps

import (
	"os"
	"strings"
	"testing"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/job"
	"muster/slurm/opt"
)

// If a job misses its deadline while pending, the error names the deadline as the cause.
func TestReportStart_NamesMissedDeadline(t *testing.T) {
	var stderr strings.Builder
	c := &StepCommand{In: &cli.Invocation{Name: "srun", Stderr: &stderr, Getenv: os.LookupEnv}, opts: &opt.Options{}}
	var g readyResult
	g.reply.Known = true
	g.reply.State = job.Deadline
	if _, ok := c.reportStart(7, g, true); ok || !strings.Contains(stderr.String(), "--deadline") {
		t.Errorf("reportStart() = %v with stderr %q, want false and a mention of --deadline", ok, stderr.String())
	}
}

func TestPendingNotice_ExplainsRejectedLaunch(t *testing.T) {
	var r api.JobRecord
	r.Reason = job.ReasonSystemFailure
	r.End = &job.Result{SystemComment: "node n1 rejected the job"}
	if got := pendingNotice(&r); got != r.End.SystemComment {
		t.Errorf("got %q, want %q", got, r.End.SystemComment)
	}
}
