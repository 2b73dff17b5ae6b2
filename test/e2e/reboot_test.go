package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// TestReboot reboots nodes with scontrol reboot and sbatch --reboot. The reboot program only
// records the request; the test then simulates the power cycle.
func TestReboot(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	if err := os.Chmod(s.dir, 0o755); err != nil {
		t.Fatal(err)
	}
	program := s.script("boot", fmt.Sprintf("#!/bin/sh\necho asked >%s/$SLURM_NODE_NAME.boot\n", s.dir))
	s.Cluster = cluster.Up(t, "--conf", s.script("cluster.toml", fmt.Sprintf(
		"[programs]\nreboot = %q\n[[node]]\nnames = \"n[1-2]\"\ncpus = 4\nmemory = 4000\n[[partition]]\nname = \"debug\"\nnodes = \"n[1-2]\"\ndefault = true\n", "/bin/sh "+program)+adminPolicy(t)))

	first := s.startGatedJob("first", "-w", "n1")
	s.MustRun(s.dir, "scontrol", "reboot", "ASAP", "nextstate=RESUME", "reason=new kernel", "n1")
	s.awaitNodeState("n1", "draining@")
	pending := s.submit("-w", "n1", "--wrap", "true")
	if s.exists("n1.boot") {
		t.Error("node rebooted while a job was running")
	}
	s.openGate("first")
	s.completeReboot("n1")
	s.awaitRecord(first, "FAILED|7:0") // the job's own exit code, not a node failure
	s.awaitRecord(pending, "COMPLETED|0:0")
	s.awaitNodeState("n1", "idle")

	second := s.startGatedJob("second", "-w", "n2")
	s.MustRun(s.dir, "scontrol", "reboot", "n2")
	s.awaitNodeState("n2", "mixed@")
	s.MustRun(s.dir, "scontrol", "cancel_reboot", "n2")
	s.openGate("second")
	s.awaitRecord(second, "FAILED|7:0")
	s.awaitNodeState("n2", "idle")
	if s.exists("n2.boot") {
		t.Error("node rebooted after cancel_reboot")
	}

	s.MustRun(s.dir, "scontrol", "reboot", "nextstate=DOWN", "n2")
	s.completeReboot("n2")
	s.awaitNodeState("n2", "down")
	s.MustRun(s.dir, "scontrol", "update", "nodename=n2", "state=resume")

	rebootJob := s.submit("--reboot", "-w", "n2", "--wrap", "true")
	s.completeReboot("n2")
	s.awaitRecord(rebootJob, "COMPLETED|0:0")
	s.awaitNodeState("n2", "idle")
}

// completeReboot waits until the reboot program has run on the node, then power-cycles the node.
func (s *session) completeReboot(node string) {
	s.t.Helper()
	s.await(node+" runs the reboot program", func() bool { return s.exists(node + ".boot") })
	if err := os.Remove(s.dir + "/" + node + ".boot"); err != nil {
		s.t.Fatal(err)
	}
	s.Kill("node/" + node)
	s.Start("node/" + node)
}

// awaitNodeState waits until sinfo shows the node in the state want.
func (s *session) awaitNodeState(node, want string) {
	s.t.Helper()
	got := ""
	s.await(node+" is "+want, func() bool {
		now := strings.TrimSpace(s.MustRun(s.dir, "sinfo", "-h", "-n", node, "-o", "%T"))
		if now != got {
			s.t.Logf("%s is %s", node, now)
			got = now
		}
		return now == want
	})
}
