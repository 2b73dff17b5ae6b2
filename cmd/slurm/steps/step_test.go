package steps

import (
	"io"
	"testing"

	"muster/api"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/job"
)

// With --no-kill, a lost node makes the step fail but does not terminate it.
func TestNoKillSparesOtherNodes(t *testing.T) {
	c := &StepCommand{In: &cli.Invocation{Stderr: io.Discard}, o: &opt.Options{Job: job.Request{NoKill: true}}}
	s := &stepIO{c: c, start: &api.StepStart{}, grant: &api.Grant{}}
	s.event(&api.StepEvent{Lost: "the connection broke"})
	if s.ending.Load() || s.code != 1 {
		t.Errorf("ending %t, exit code %d; want false and 1", s.ending.Load(), s.code)
	}
}
