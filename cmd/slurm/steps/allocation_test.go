package steps

import (
	"os"
	"strings"
	"testing"

	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/job"
)

// If a job misses its deadline while pending, the error names the deadline as the cause.
func TestAMissedDeadlineIsNamed(t *testing.T) {
	var said strings.Builder
	c := &StepCommand{In: &cli.Invocation{Name: "srun", Stderr: &said, Getenv: os.LookupEnv}, o: &opt.Options{}}
	var g granted
	g.reply.Known = true
	g.reply.State = job.Deadline
	if _, ok := c.started(7, g, true); ok || !strings.Contains(said.String(), "--deadline") {
		t.Errorf("reportStart() = %v with stderr %q, want false and a mention of --deadline", ok, said.String())
	}
}
