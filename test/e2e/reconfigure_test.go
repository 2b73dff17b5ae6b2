package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// musterConf runs muster conf and returns its combined output and exit code.
func (s *session) musterConf(args ...string) (string, int) {
	s.t.Helper()
	o := s.Run(s.t.Context(), s.dir, "", "muster", append([]string{"conf"}, args...)...)
	return o.Stdout + o.Stderr, o.Code
}

// editedConfig writes a copy of the cluster's cluster.toml with the given old, new string pairs
// replaced, and returns its path.
func (s *session) editedConfig(replace ...string) string {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(s.Dir, "cluster.toml"))
	if err != nil {
		s.t.Fatal(err)
	}
	path := filepath.Join(s.dir, "new.toml")
	if err := os.WriteFile(path, []byte(strings.NewReplacer(replace...).Replace(string(text))), 0o644); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// checkContains reports an error for each of wants that got does not contain. desc names the
// output in the error.
func (s *session) checkContains(desc, got string, wants ...string) {
	s.t.Helper()
	for _, w := range wants {
		if !strings.Contains(got, w) {
			s.t.Errorf("%s printed\n%s\nwant it to contain %q", desc, got, w)
		}
	}
}

// TestConfApply_LiveCluster reconfigures a running cluster. It adds a node, fails to remove a node
// with a running job, removes it with --force and restores it with undo and a new certificate.
// Finally it changes the configuration while a node hangs.
func TestConfApply_LiveCluster(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	s.startGatedJob("a", "--no-requeue", "-w", "n4")
	out, code := s.musterConf("apply", s.editedConfig("n[1-4]", "n[1-3,5]"))
	if code == 0 {
		t.Errorf("a node with a running job was removed:\n%s", out)
	}
	s.checkContains("rejected conf apply", out, "+ node n5", "- node n4", "on n4: the node would be removed", "--force")
	if o := s.Run(t.Context(), s.dir, "", "squeue", "-h", "-t", "R"); !strings.Contains(o.Stdout, "n4") {
		t.Fatalf("running jobs after the rejected change: got %q, want one on n4", o.Stdout)
	}
	next := s.editedConfig("n[1-4]", "n[1-5]")
	if out, code := s.musterConf("apply", next); code != 0 {
		t.Fatalf("apply: %s", out)
	}
	text, err := os.ReadFile(next)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(s.Dir, "cluster.toml"), text, 0o644); err != nil {
		t.Fatal(err)
	}
	s.Start("")
	if got := strings.TrimSpace(s.MustRun(s.dir, "srun", "-w", "n5", "sh", "-c", "echo $SLURMD_NODENAME")); got != "n5" {
		t.Errorf("job for the new node ran on %q, want n5", got)
	}
	forced, code := s.musterConf("apply", "--force", s.editedConfig("n[1-5]", "n[1-3,5]"))
	if code != 0 {
		t.Fatalf("apply --force: %s", forced)
	}
	s.awaitRecord("1", "NODE_FAIL|1:0")
	if out, code := s.musterConf("undo"); code != 0 || !strings.Contains(out, "+ node n4") {
		t.Fatalf("undo: %s", out)
	}
	revoked := s.MustRun(s.dir, "muster", "certs", "revoked")
	s.checkContains("certs revoked after undo", revoked, "n4")
	s.Kill("noded/n4")
	s.MustRun(s.dir, "muster", "certs", "issue", "--renew", "--role", "compute", "--name", "n4",
		"--ca", filepath.Join(s.Dir, "ctld", "c1", "certs"), "--output", filepath.Join(s.Dir, "noded", "n4", "certs"))
	s.Start("noded/n4")
	s.await("n4 is back", func() bool {
		return strings.Contains(s.MustRun(s.dir, "sinfo", "-h", "-N", "-n", "n4", "-o", "%T"), "idle")
	})
	s.MustRun(s.dir, "srun", "-w", "n4", "true")
	history, _ := s.musterConf("history")
	s.checkContains("conf history", history, "forced", "rollback to 2, current")
	s.checkStaleNode()
}

// checkStaleNode changes the configuration while a noded is stopped. The node must be listed as
// stale and get no job until it has caught up.
func (s *session) checkStaleNode() {
	pid := s.PID("n2")
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		s.t.Fatal(err)
	}
	defer syscall.Kill(pid, syscall.SIGCONT)
	path := s.editedConfig()
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString("\n[timers]\nkill_wait = \"7s\"\n"); err != nil {
		s.t.Fatal(err)
	}
	if out, code := s.musterConf("apply", path); code != 0 || !strings.Contains(out, "~ timers: kill_wait: 30 -> 7") {
		s.t.Fatalf("apply: %s", out)
	}
	s.await("n2 is listed as stale", func() bool {
		out, _ := s.musterConf("history")
		return strings.Contains(out, "until updated): n2")
	})
	id := s.submit("-w", "n2", "-o", "/dev/null", "--wrap", "true")
	s.await("the job waits for n2", func() bool {
		return strings.Contains(s.MustRun(s.dir, "squeue", "-h", "-j", id, "-o", "%r"), "ReqNodeNotAvail")
	})
	if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
		s.t.Fatal(err)
	}
	s.awaitRecord(id, "COMPLETED|0:0")
	out, _ := s.musterConf("history")
	if strings.Contains(out, "stale configuration") {
		s.t.Errorf("n2 ran a job but is still listed as stale:\n%s", out)
	}
	if got := s.MustRun(s.dir, "scontrol", "show", "config"); !strings.Contains(strings.Join(strings.Fields(got), " "), "KillWait = 7 sec") {
		s.t.Errorf("scontrol show config does not show KillWait = 7 sec")
	}
}
