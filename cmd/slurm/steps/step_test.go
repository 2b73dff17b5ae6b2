package steps

import (
	"io"
	"strings"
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

// The step goes on when sattach loses a node, which may be healthy and merely refuse an outdated grant.
func TestSattach_ReportsNoFailureWhenItLosesANode(t *testing.T) {
	var stderr strings.Builder
	c := &StepCommand{In: &cli.Invocation{Stderr: &stderr}, opts: &opt.Options{}}
	grant := &api.Grant{Attach: true}
	s := &stepRunner{cmd: c, start: &api.StepStart{NoKill: true}, grant: grant, failedNodes: map[uint32]bool{}}
	s.handleEvent(&api.StepEvent{Lost: "the grant was refused"})
	s.reportAbort()
	got := stderr.String()
	if !strings.Contains(got, "the grant was refused") || strings.Contains(got, "Node failure") || strings.Contains(got, "aborted") {
		t.Errorf("got %q, want only the reason for the lost connection", got)
	}
}
