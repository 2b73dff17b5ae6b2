//go:build full

package e2e

import (
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// The controller is gone from the job's start until after its time limit, so the lease freezes the job before its warning.
func TestFence_FrozenJobKeepsItsTimeToSave(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	s.Cluster = cluster.Up(t, "--controllers", "1")
	script := s.script("job.sh", `#!/bin/sh
test -e saved && exit
trap 'touch saved; exit' USR1
touch started
while :; do sleep 0.1; done
`)
	id := strings.TrimSpace(s.MustRun(s.dir, "sbatch", "--parsable", "-t1", "--checkpoint-signal=B:USR1@20", "--on-node-fail=restart-job", script))
	s.await("the job has started", func() bool { return s.exists("started") })
	s.Kill("ctld/leader")
	time.Sleep(70 * time.Second) // the outage
	s.Start("")
	if !poll.Happens(time.Minute, func() bool { return s.exists("saved") }) {
		t.Fatalf("the job has not saved:\n%s", s.MustRun(s.dir, "muster", "why", id))
	}
	s.awaitRecord(id, "COMPLETED|0:0")
}
