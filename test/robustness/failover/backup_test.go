package failover

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// TestRestoreFromBackup backs up a cluster with jobs in various states, lets it continue, and then
// kills it. The restored cluster must have everything from before the backup and must account for
// the jobs that were running.
func TestRestoreFromBackup(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("requires root: a backup contains all users' scripts")
	}
	c := cluster.Up(t, "--controllers", "3", "--nodes", "1", "--cpus", "8")
	dir := t.TempDir()
	sbatch := func(args ...string) string {
		return strings.TrimSpace(c.MustRun(c.Dir, "sbatch", append([]string{"--parsable", "-o", "/dev/null", "--mem=10"}, args...)...))
	}
	c.MustRun(c.Dir, "sacctmgr", "-i", "add", "account", "physics")
	done := sbatch("--wrap", "true")
	requeue := sbatch("--requeue", "--wrap", "sleep 600")
	noRequeue := sbatch("--no-requeue", "--wrap", "sleep 600")
	held := sbatch("-H", "--wrap", "echo of the backup")
	poll.Until(t, "two jobs are running and one has completed", func() bool {
		return strings.Count(c.MustRun(c.Dir, "squeue", "-h", "-t", "R", "-o", "%i"), "\n") == 2 && jobStates(c)[done] == "COMPLETED"
	})
	file := filepath.Join(dir, "backup")
	certs := filepath.Join(c.Dir, "ctld", "c1", "certs")
	c.MustRun(c.Dir, "muster", "backup", "--certs", certs, file)
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("backup file has mode %v (error: %v), want 0600", info.Mode(), err)
	}
	later := submit(t, c)
	for _, name := range []string{"node/n1", "ctld/c1", "ctld/c2", "ctld/c3"} {
		c.Kill(name)
	}
	restored := filepath.Join(dir, "restored")
	if out, err := c.Muster("restore", "--dir", restored, "--name", "c1", file); err != nil {
		t.Fatalf("muster restore: %v\n%s", err, out)
	}
	startDaemon(t, c, "c1", "ctld", "--name", "c1", "--data", filepath.Join(restored, "data"), "--certs", filepath.Join(restored, "certs"),
		"--conf", filepath.Join(restored, "cluster.toml"), "--allow-root")
	// The login agent is still the old one; it trusts the restored controller through the original
	// CA.
	got := jobStates(c)
	if why := c.MustRun(c.Dir, "muster", "why", requeue); !strings.Contains(why, "waits for proof that it has stopped on n1") {
		t.Errorf("job %s does not wait for the node on which it may still be running:\n%s", requeue, why)
	}
	for id, want := range map[string]string{done: "COMPLETED", noRequeue: "NODE_FAIL"} {
		if got[id] != want {
			t.Errorf("job %s is %q, want %s", id, got[id], want)
		}
	}
	// sacct omits jobs that were never eligible unless they are requested by ID.
	if state := c.MustRun(c.Dir, "sacct", "-n", "-X", "-P", "-j", held, "-o", "State"); strings.TrimSpace(state) != "PENDING" {
		t.Errorf("the held job %s is %q, want PENDING", held, state)
	}
	if got[later] != "" {
		t.Errorf("job %s, submitted after the backup, is %s; want it absent", later, got[later])
	}
	if out := c.MustRun(c.Dir, "sacctmgr", "-n", "show", "account"); !strings.Contains(out, "physics") {
		t.Errorf("account is missing after the restore: %s", out)
	}
	if out := c.MustRun(c.Dir, "scontrol", "write", "batch_script", held, "-"); !strings.Contains(out, "of the backup") {
		t.Errorf("batch script is missing after the restore: %s", out)
	}
	if out := runControllersCmd(t, c, "list"); strings.Count(out, "\n") != 2 {
		t.Errorf("want c1 as the only controller, got:\n%s", out)
	}
	if id := submit(t, c); len(id) <= len(later) {
		t.Errorf("the first job after the restore has ID %s; want it far above %s", id, later)
	}
	c.Muster("dev", "start", "--dir", c.Dir, "node/n1")
	poll.Until(t, "the requeued job runs", func() bool { return jobStates(c)[requeue] == "RUNNING" })
}

// TestRestoreFromBackup_NodeWithNewerTerm checks that a node accepts the restored controller even
// if it has seen later Raft terms than the backup contains, and runs a job again that it has run
// since the backup.
func TestRestoreFromBackup_NodeWithNewerTerm(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("requires root: a backup contains all users' scripts")
	}
	c := cluster.Up(t, "--controllers", "3", "--nodes", "1")
	held := strings.TrimSpace(c.MustRun(c.Dir, "sbatch", "--parsable", "-H", "-o", "/dev/null", "--wrap", "true"))
	file := filepath.Join(t.TempDir(), "backup")
	restored := filepath.Join(t.TempDir(), "restored")
	c.MustRun(c.Dir, "muster", "backup", "--certs", filepath.Join(c.Dir, "ctld", "c1", "certs"), file)
	runControllersCmd(t, c, "transfer")
	c.MustRun(c.Dir, "scontrol", "release", held)
	poll.Until(t, "the job has completed once", func() bool { return jobStates(c)[held] == "COMPLETED" })
	for _, name := range []string{"ctld/c1", "ctld/c2", "ctld/c3"} {
		c.Kill(name)
	}
	c.MustRun(c.Dir, "muster", "restore", "--dir", restored, "--name", "c1", file)
	if info, err := os.Stat(restored); err != nil || info.Mode()&0o001 == 0 {
		t.Errorf("restored directory is not accessible to a non-root controller (error: %v)", err)
	}
	startDaemon(t, c, "c1", "ctld", "--name", "c1", "--data", filepath.Join(restored, "data"), "--certs", filepath.Join(restored, "certs"),
		"--conf", filepath.Join(restored, "cluster.toml"), "--allow-root")
	c.MustRun(c.Dir, "scontrol", "release", held)
	poll.Until(t, "the job has completed", func() bool { return jobStates(c)[held] == "COMPLETED" })
}

// jobStates returns the state of each job in sacct, by job ID.
func jobStates(c *cluster.Cluster) map[string]string {
	out := map[string]string{}
	for line := range strings.Lines(c.MustRun(c.Dir, "sacct", "-n", "-X", "-P", "-S", "now-1day", "-o", "JobID,State")) {
		id, state, _ := strings.Cut(strings.TrimSpace(line), "|")
		out[id] = state
	}
	return out
}

// startDaemon runs musterd with the given arguments until the test ends. name selects the log
// file.
func startDaemon(t *testing.T, c *cluster.Cluster, name string, args ...string) {
	t.Helper()
	log, err := os.Create(filepath.Join(c.Dir, "log", name+"-restored.log"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(filepath.Join(c.Bin, "musterd"), args...)
	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Signal(os.Interrupt)
		cmd.Wait()
		log.Close()
	})
}
