package e2e

import (
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// A script that exits before the controller has noticed the failure of its job's other node is
// recorded as NODE_FAIL, and runs again.
func TestNodeFailure_OutranksExitCode(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	const config = "[timers]\nnode_timeout = \"6s\"\n[[node]]\nnames = \"n[1-5]\"\ncpus = 1\nmemory = 1000\ngres = [\"gpu:1\"]\n"
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", s.script("cluster.toml", config))
	powerLoss := s.startGatedJob("power", "-N2", "--gres=gpu:1", "--requeue")
	gpuLoss := s.startGatedJob("gpu", "-N2", "--gres=gpu:1", "--requeue")

	s.Kill("node/n2")
	s.openGate("power")
	s.Fault("n4", "gpu-lost")
	s.openGate("gpu")

	// The second attempt finds its gate open, and exits with 7 on healthy nodes.
	for id, node := range map[string]string{powerLoss: "n2", gpuLoss: "n4"} {
		s.await("job "+id+" has left the queue", func() bool { return s.MustRun(s.dir, "squeue", "-h", "-j", id) == "" })
		got := s.MustRun(s.dir, "sacct", "-DXnP", "-j", id, "-o", "State,FailedNode")
		if want := "NODE_FAIL|" + node + "\nFAILED|\n"; got != want {
			t.Errorf("attempts of job %s:\n%swant:\n%s", id, got, want)
		}
	}
}

// Cloud scripts set a preempted machine down before the controller has noticed its silence.
func TestNodeFailure_SetDownReleasesJobs(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	const config = "[timers]\nunresponsive_timeout = \"4s\"\n[[node]]\nnames = \"n[1-2]\"\ncpus = 1\nmemory = 1000\n"
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", s.script("cluster.toml", config+adminPolicy(t)))
	id := s.startGatedJob("job", "--nodelist=n1", "--no-requeue")

	s.Kill("node/n1")
	s.MustRun(s.dir, "scontrol", "update", "nodename=n1", "state=down", "reason=preempted")
	s.await("job "+id+" has left the queue", func() bool { return s.MustRun(s.dir, "squeue", "-h", "-j", id) == "" })
}

func TestRerun_RefusesJobThatMayStillRunOnSilentNode(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	const config = "[timers]\nunresponsive_timeout = \"4s\"\n[[node]]\nnames = \"n[1-2]\"\ncpus = 1\nmemory = 1000\n"
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", s.script("cluster.toml", config+adminPolicy(t)))
	id := s.startGatedJob("job", "--nodelist=n1", "--no-requeue")

	s.Kill("node/n1")
	s.MustRun(s.dir, "scontrol", "update", "nodename=n1", "state=down", "reason=unreachable")
	s.await("n1 counts as silent", func() bool { return s.MustRun(s.dir, "sinfo", "-h", "-n", "n1", "-o", "%t") == "down*\n" })
	got := s.Run(t.Context(), s.dir, "", "muster", "rerun", id).Stderr
	if want := "job " + id + " may still be running, because the controllers have lost contact with n1"; !strings.Contains(got, want) {
		t.Errorf("muster rerun printed %q, want %q", got, want)
	}
	if queued := s.MustRun(s.dir, "squeue", "-h", "-t", "pending,running"); queued != "" {
		t.Errorf("the refused job was submitted:\n%s", queued)
	}

	s.MustRun(s.dir, "muster", "rerun", "--force", id, "--", "--hold")
	s.MustRun(s.dir, "scontrol", "update", "nodename=n1", "state=fenced")
	s.MustRun(s.dir, "muster", "rerun", id, "--", "--hold")
}
