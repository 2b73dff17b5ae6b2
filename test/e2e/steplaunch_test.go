package e2e

import (
	"slices"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// startGatedLaunch starts a job on three nodes. Once the file "go" exists, its script runs the given srun command, and
// writes its exit status to the file "status". Each run of the program ./task adds its rank and its input to the file
// "ran". The program ./gate creates the file "granted" and waits for the file "launch".
func startGatedLaunch(t *testing.T, srun string) (s *session, id string) {
	t.Helper()
	s = &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "3", "--cpus", "2", "--mem", "4000"), t: t, dir: t.TempDir()}
	s.script("task", "#!/bin/sh\necho \"$SLURM_PROCID:$(cat)\" >>ran\n")
	s.script("gate", "#!/bin/sh\ntouch granted; until [ -e launch ]; do sleep 0.05; done\n")
	id = s.submit("-N3", "-o", "out", "--wrap",
		"touch up; until [ -e go ]; do sleep 0.05; done; echo in >input; "+srun+" <input & echo $! >pid; wait $!; echo $? >status")
	s.await("the script runs", func() bool { return s.exists("up") })
	s.mustRunCommand("srun", "--jobid", id, "-N3", "true") // the job has reached all its nodes
	return s, id
}

// checkLaunch waits for the srun of startGatedLaunch, and checks its exit status and which tasks have run.
func (s *session) checkLaunch(status string, ran ...string) {
	s.t.Helper()
	s.await("srun has exited", func() bool { return s.exists("status") && s.read("status") != "" })
	var got []string
	if s.exists("ran") {
		got = slices.Sorted(strings.FieldsSeq(s.read("ran")))
	}
	if gotStatus := strings.TrimSpace(s.read("status")); gotStatus != status || !slices.Equal(got, ran) {
		s.t.Errorf("srun exited with %s after running %q, want %s after %q; output:\n%s", gotStatus, got, status, ran, s.read("out"))
	}
}

// A step whose launch finds the daemon of a node down waits for it. Every task runs once and gets its input.
func TestStepLaunch_WaitsForRestartingNoded(t *testing.T) {
	t.Parallel()
	s, _ := startGatedLaunch(t, "srun ./task")
	s.Kill("noded/n2")
	s.script("go", "")
	s.await("the other nodes have run their tasks", func() bool {
		return s.exists("status") || s.exists("ran") && len(strings.Fields(s.read("ran"))) == 2
	})
	s.Start("noded/n2")
	s.checkLaunch("0", "0:in", "1:in", "2:in")
}

func TestStepLaunch_SurvivesRestartOfOwnAgent(t *testing.T) {
	t.Parallel()
	s, _ := startGatedLaunch(t, "srun --prolog=./gate ./task")
	s.script("go", "")
	s.await("srun has its grant", func() bool { return s.exists("granted") })
	s.Kill("noded/n1")
	s.Start("noded/n1")
	s.script("launch", "")
	s.checkLaunch("0", "0:in", "1:in", "2:in")
}

func TestStepLaunch_DoesNotFollowScancel(t *testing.T) {
	t.Parallel()
	s, id := startGatedLaunch(t, "srun --prolog=./gate ./task")
	s.script("go", "")
	s.await("srun has its grant", func() bool { return s.exists("granted") })
	s.mustRunCommand("scancel", id+".1")
	s.script("launch", "")
	s.checkLaunch("137")
}

// A step that ends while it waits for a node does not start there, and no node is blamed.
func TestStepLaunch_StopsWaitingWhenStepEnds(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, srun, end string }{
		{"srun is terminated", "srun ./task", "kill $(cat pid)"},
		{"a task fails", "srun -K sh -c './task; ./gate; exit 3'", "touch launch"},
		{"scancel", "srun ./task", "scancel $0.1 2>&1 | grep 'node n2 of job .* is not connected'"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s, id := startGatedLaunch(t, tt.srun)
			s.Kill("noded/n2")
			s.script("go", "")
			s.await("the other nodes have run their tasks", func() bool { return s.exists("ran") && len(strings.Fields(s.read("ran"))) == 2 })
			s.mustRunCommand("sh", "-c", tt.end, id)
			if tt.name == "scancel" { // no task is left to tell srun, so the agent must ask the controller
				s.Start("noded/n2")
			}
			s.await("srun has exited", func() bool { return s.exists("status") && s.read("status") != "" })
			ran := slices.Sorted(strings.FieldsSeq(s.read("ran")))
			if out := s.read("out"); s.read("status") == "0\n" || !slices.Equal(ran, []string{"0:in", "2:in"}) || strings.Contains(out, "Node failure") {
				t.Errorf("srun exited with %s after running %q; output:\n%s", s.read("status"), ran, out)
			}
		})
	}
}

func TestStepLaunch_SaysWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	s, _ := startGatedLaunch(t, "srun ./task")
	s.Kill("noded/n2")
	s.script("go", "")
	s.await("srun names the node", func() bool { return strings.Contains(s.read("out"), "srun: waiting for node n2: ") })
}

// The PMI server of a node exits after the last task, which can be before srun has learned of that task's end.
func TestStep_ResumesWithoutPMIServerAfterTasksExit(t *testing.T) {
	t.Parallel()
	s, _ := startGatedLaunch(t, "srun -N1 -n1 -wn2 --mpi=pmi2 sh -c 'echo $$ >task.pid; exec ./gate'")
	s.script("go", "")
	s.await("the task runs", func() bool { return s.exists("granted") })
	s.Kill("noded/n2")
	s.script("launch", "")
	s.mustRunCommand("sh", "-c", `while [ -e /proc/$(cat task.pid) ]; do sleep 0.05; done; rm "$0"/noded/n2/data/spool/step*/pmi.wire`, s.Dir)
	s.Start("noded/n2")
	s.checkLaunch("0")
	if out := s.read("out"); strings.Contains(out, "error") {
		t.Errorf("srun printed:\n%s", out)
	}
}
