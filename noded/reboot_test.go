package noded

import (
	"slices"
	"strings"
	"testing"

	"muster/api/pb"
)

// The reboot program runs once per request, however often the leader repeats it, and does not
// inherit the daemon's environment.
func TestRebootProgram(t *testing.T) {
	t.Setenv("SECRET", "x")
	s := newTestNode(t)
	r := &pb.Reboot{Program: siteProgram(t, s, "reboot", `{ env; echo end; } >> $LOG`), RequestedMs: 7}
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Reboot: r}})
	s.waitForOutput("log", "end")
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Reboot: r}})
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Reboot: &pb.Reboot{Program: r.Program, RequestedMs: 8}}})
	s.launch(71, `until [ "$(grep -c end log)" -ge 2 ]; do sleep 0.02; done`)
	s.waitReleased(71)
	log := s.log()
	if n := len(slices.DeleteFunc(slices.Clone(log), func(l string) bool { return l != "end" })); n != 2 {
		t.Errorf("the program ran %d times for two requests", n)
	}
	for _, line := range log {
		name, _, _ := strings.Cut(line, "=")
		if !slices.Contains([]string{"PATH", "PWD", "SHLVL", "_", "SLURM_NODE_NAME", "end"}, name) {
			t.Errorf("the program sees %q", line)
		}
	}
}
