package ctld

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"muster/test/framework/executable"
)

// The job completion program receives each finished job. A failed delivery is retried and a
// successful one is not repeated, even across a leader change.
func TestJobCompProgram_DeliversEachJobOnce(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	output := filepath.Join(tc.dir, "heard")
	broken := filepath.Join(tc.dir, "broken")
	program := filepath.Join(tc.dir, "program")
	script := fmt.Sprintf("#!/bin/sh\n[ ! -e %[2]s ] || { rm %[2]s; echo no >&2; exit 1; }\ncat >> %[1]s\n", output, broken)
	if err := executable.Write(program, []byte(script)); err != nil {
		t.Fatal(err)
	}
	tc.appendConfig(fmt.Sprintf("[policy]\ncompletion_program = %q\n", program))
	tc.start("c1", "c2", "c3")
	leader, followers := tc.waitLeader()
	n1 := tc.connectNode("n1", followers[0].cfg.Name)
	n1.ackConfig(tc)
	if err := os.WriteFile(broken, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	tc.runJobs(n1, 1, 2)
	tc.waitFor("both jobs are delivered after a failure", func() bool { return len(readJobIDs(t, output)) == 2 })
	tc.waitFor("the delivery position is committed", func() bool {
		snap := leader.store.Snapshot()
		_, out := snap.OutboxRange()
		return snap.JobCompCursor() == out
	})
	tc.stop(leader.cfg.Name)
	tc.waitLeader()
	tc.start(leader.cfg.Name)
	tc.runJobs(n1, 3, 1)
	tc.waitFor("the new leader delivers the next job", func() bool { return len(readJobIDs(t, output)) > 2 })
	if got := readJobIDs(t, output); len(got) != 3 || !slices.IsSorted(got) || got[0] == got[1] || got[1] == got[2] {
		t.Errorf("got job IDs %v, want three distinct ones in order", got)
	}
}
