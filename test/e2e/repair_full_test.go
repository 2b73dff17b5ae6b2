//go:build full

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// TestRepairLadder takes a GPU that no step repairs up the whole ladder, across a failover, while a
// reset repairs another.
func TestRepairLadder(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	program := s.script("repair", "#!/bin/sh\necho \"$1 $MUSTER_CONDITIONS\" >$0.log\n")
	reboot := s.script("reboot", "#!/bin/sh\nexec $(cat $0.path)\n")
	s.Cluster = cluster.Up(t, "--conf", s.script("cluster.toml", fmt.Sprintf(
		"[programs]\nreboot = %q\n[health]\ngrace_period = 1\n[health.repair]\nattempts = 1\nprogram = %q\n"+
			"[[node]]\nnames = \"n[1-2]\"\ncpus = 4\nmemory = 1000\ngres = [\"gpu:2\"]\n", reboot, program)+adminPolicy(t)))
	s.script("reboot.path", filepath.Join(s.Dir, "reboot-node"))
	fault := func(args ...string) {
		t.Helper()
		s.MustRun(s.dir, "muster", append([]string{"dev", "fault", "--dir", s.Dir}, args...)...)
	}
	awaitHistory := func(node, text string) {
		t.Helper()
		s.await(text+" on "+node, func() bool { return strings.Contains(s.MustRun(s.dir, "muster", "health", node), text) })
	}

	neighbor := s.startGatedJob("neighbor", "-w", "n1", "--gres=gpu:1")
	broken := "1"
	if strings.Contains(s.MustRun(s.dir, "scontrol", "-d", "show", "job", neighbor), "IDX:1") {
		broken = "0"
	}
	fault("--node", "n1", "--gpu", broken, "gpu-lost")
	fault("--node", "n2", "--gpu", "0", "--code", "119", "--transient", "xid")
	awaitHistory("n2", "conditions cleared after reset of gpu0")
	s.awaitRecord(s.submit("-w", "n2", "--gres=gpu:2", "--wrap", "true"), "COMPLETED|0:0")

	s.awaitNodeState("n1", "draining")
	s.Kill("ctld/leader")
	s.openGate("neighbor")
	s.awaitRecord(neighbor, "FAILED|7:0") // the job's own exit code
	awaitHistory("n1", "the fault persists after reboot")
	awaitHistory("n1", "an administrator is needed")
	if got := s.read("repair.log"); !strings.HasPrefix(got, "n1 ") || !strings.Contains(got, "gpu"+broken) {
		t.Errorf("the repair program got %q, want n1 and its lost GPU", got)
	}
	s.awaitRecord(s.submit("-w", "n1", "--gres=gpu:1", "--wrap", "true"), "COMPLETED|0:0")
}
