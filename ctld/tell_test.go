package ctld

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// The program for ended jobs hears of each that ended since it was set: again after it
// failed, and not again after it did not, whichever controller leads.
func TestProgramForEndedJobs(t *testing.T) {
	cs := newControllers(t, 3)
	heard := filepath.Join(cs.dir, "heard")
	broken := filepath.Join(cs.dir, "broken")
	program := filepath.Join(cs.dir, "program")
	script := fmt.Sprintf("#!/bin/sh\n[ ! -e %[2]s ] || { rm %[2]s; echo no >&2; exit 1; }\ncat >> %[1]s\n", heard, broken)
	if err := os.WriteFile(program, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	cs.configure(fmt.Sprintf("[policy]\ncompletion_program = %q\n", program))
	cs.start("c1", "c2", "c3")
	leader, followers := cs.leader()
	n1 := cs.join("n1", followers[0].cfg.Name)
	n1.takesConfig(cs)
	if err := os.WriteFile(broken, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	cs.ranJobs(n1, 1, 2)
	cs.wait("two lines after a failure", func() bool { return len(written(t, heard)) == 2 })
	cs.wait("the state knows", func() bool {
		snap := leader.store.Snapshot()
		_, out := snap.OutboxRange()
		return snap.TellNext() == out
	})
	cs.stop(leader.cfg.Name)
	cs.leader()
	cs.start(leader.cfg.Name)
	cs.ranJobs(n1, 3, 1)
	cs.wait("a line from the next leader", func() bool { return len(written(t, heard)) > 2 })
	if got := written(t, heard); len(got) != 3 || !slices.IsSorted(got) || got[0] == got[1] || got[1] == got[2] {
		t.Errorf("lines of jobs %v", got)
	}
}
