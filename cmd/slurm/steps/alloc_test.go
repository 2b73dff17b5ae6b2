package steps

import (
	"os"
	"strings"
	"testing"

	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/job"
)

// Who has waited past a deadline is told that this is why there is no allocation.
func TestAMissedDeadlineIsNamed(t *testing.T) {
	var said strings.Builder
	c := &StepCommand{In: &cli.Invocation{Name: "srun", Stderr: &said, Getenv: os.LookupEnv}, o: &opt.Options{}}
	var g granted
	g.reply.Known = true
	g.reply.State = job.Deadline
	if _, ok := c.started(7, g, true); ok || !strings.Contains(said.String(), "--deadline") {
		t.Errorf("started is %v, and srun says %q", ok, said.String())
	}
}
