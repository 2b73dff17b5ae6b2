package steps

import (
	"io"
	"testing"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm/opt"
)

// With --no-kill, a lost node makes the step fail but does not terminate it.
func TestNoKillSparesOtherNodes(t *testing.T) {
	c := &StepCommand{In: &cli.Invocation{Stderr: io.Discard}, opts: &opt.Options{}}
	s := &stepRunner{cmd: c, start: &api.StepStart{NoKill: true}, grant: &api.Grant{}, failedNodes: map[uint32]bool{}}
	s.handleEvent(&api.StepEvent{Lost: "the connection broke"})
	if s.terminating.Load() || !s.failedNodes[0] {
		t.Errorf("terminating %t, failed nodes %v; want the step to continue without node 0", s.terminating.Load(), s.failedNodes)
	}
}
