package e2e

import (
	"fmt"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

const riskConfig = `
[health]
move_score = 0.5
[[node]]
names = "n[1-2]"
cpus = 1
memory = 1000
gres = "gpu:1"
`

// The job does not use the GPU that fails.
func TestMoveBeforeFailure(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	config := s.script("cluster.toml", riskConfig+adminPolicy(t))
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", config)
	awaitOutput := func(want string, command ...string) {
		t.Helper()
		s.await(fmt.Sprintf("%v prints %q", command, want), func() bool {
			return strings.Contains(s.MustRun(s.dir, command[0], command[1:]...), want)
		})
	}

	script := "srun " + s.script("task", savingTask) + " 75"
	id := s.submit("--checkpoint-signal=none", "--on-node-fail=restart-job", "--output=out", "--wrap", script)
	s.await("the task runs", func() bool { return s.exists("signals.0") })
	s.MustRun(s.dir, "muster", "dev", "fault", "--dir", s.Dir, "--node", "n1", "gpu-lost")
	awaitOutput("the fault score has reached 1.00", "muster", "health", "n1")
	s.MustRun(s.dir, "muster", "dev", "fault", "--dir", s.Dir, "--node", "n1", "clear")
	if got, want := s.awaitNotice("0"), (checkpointNotice{Reason: "drain", Node: "n1"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	s.script("gate", "")
	s.wantAttempts(id, "REQUEUED COMPLETED")
	if out := s.read("out"); !strings.Contains(out, "attempt 1 on n2") {
		t.Errorf("the job did not restart on n2:\n%s", out)
	}
	awaitOutput("the fault score has reached", "sinfo", "-hn", "n1", "-o", "%E")
	s.await("all conditions are cleared", func() bool { return s.Run(t.Context(), s.dir, "", "muster", "health", "clear", "n1").Code == 0 })
	awaitOutput("idle", "sinfo", "-hn", "n1", "-o", "%t")
}
