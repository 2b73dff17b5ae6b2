package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// startWriter starts a cluster of the given size with the default fence and a short node timeout, and a job that keeps
// appending its attempt's number to a file. attempts returns those numbers.
func startWriter(t *testing.T, nodes int, options ...string) (s *session, id string, attempts func() []string) {
	s = &session{t: t, dir: t.TempDir()}
	config := fmt.Sprintf("[timers]\nheartbeat = \"200ms\"\nunresponsive_timeout = 2\nnode_timeout = 6\n"+
		"[[node]]\nnames = \"n[1-%d]\"\ncpus = 1\nmemory = 1000\n", nodes)
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", s.script("cluster.toml", config+adminPolicy(t)))
	args := append([]string{"--parsable", "--wrap", `while :; do echo ${SLURM_RESTART_COUNT:-0} >>attempts; sleep 0.1; done`}, options...)
	id = strings.TrimSpace(s.MustRun(s.dir, "sbatch", args...))
	attempts = func() []string {
		text, _ := os.ReadFile(filepath.Join(s.dir, "attempts")) // missing until the job runs
		return strings.Fields(string(text))
	}
	s.await("the job has run for a second", func() bool { return len(attempts()) > 10 })
	return s, id, attempts
}

func TestFence_AttemptsNeverOverlapWhenOnlyNodedIsStopped(t *testing.T) {
	t.Parallel()
	s, id, attempts := startWriter(t, 3)
	s.Fault("n1", "silent")
	s.await("the second attempt has run for a second", func() bool {
		all := attempts()
		return slices.Contains(all[:len(all)-10], "1")
	})
	s.Fault("n1", "clear")
	s.await("n1 is idle", func() bool { return s.MustRun(s.dir, "sinfo", "-hn", "n1", "-o", "%t") == "idle\n" })
	if all := attempts(); !slices.IsSorted(all) {
		t.Errorf("the first attempt of job %s wrote after the second had started: %v", id, all)
	}
}

func TestFence_LabOfTwoWaitsForProofAndSaysSo(t *testing.T) {
	t.Parallel()
	s, id, attempts := startWriter(t, 2)
	s.Kill("node/n1")
	s.await("muster why names the remedy", func() bool {
		return strings.Contains(s.MustRun(s.dir, "muster", "why", id), "scontrol update NodeName=n1 State=FENCED")
	})
	s.MustRun(s.dir, "scontrol", "update", "NodeName=n1", "State=FENCED")
	s.await("the second attempt runs", func() bool { return slices.Contains(attempts(), "1") })
}

// The outage lasts as long as the job takes for 150 lines, which is three times the silence after which a lone node freezes it.
func TestFence_OutageOfTheControllersFreezesNoPlainJob(t *testing.T) {
	t.Parallel()
	s, id, attempts := startWriter(t, 3)
	s.Kill("ctld/leader")
	lines := len(attempts())
	s.await("the job has outlasted the outage", func() bool { return len(attempts()) > lines+150 })
	s.Start("")
	s.await("the job is still running", func() bool {
		return s.Run(t.Context(), s.dir, "", "squeue", "-hj", id, "-O", "State:.7,RestartCnt:.2").Stdout == "RUNNING 0\n"
	})
}
