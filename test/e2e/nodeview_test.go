package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"muster/test/cluster"
)

// TestLookingAtNodes: what runs on a node is listed there, a text reaches who looks at a
// job, and daemons change what they log.
func TestLookingAtNodes(t *testing.T) {
	s := &site{Cluster: cluster.Up(t, "--controllers", "3", "--nodes", "1", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	s.Good(s.dir, "sbatch", "--wait", "-n2", "-t1", "-o", "out", "--wrap",
		`srun -n2 sh -c 'scontrol listpids $SLURM_JOB_ID.0; scontrol pidinfo $$' >step
		scontrol liststeps; scontrol notify $SLURM_JOB_ID look here; until grep -q 'look here' out; do sleep 0.1; done`)
	step, _ := os.ReadFile(filepath.Join(s.dir, "step"))
	for _, want := range []string{`(?m)^\d+ +1 +0 +0 +0 +$`, `(?m)^\d+ +1 +0 +1 +1 +$`, `(?m)^Slurm JobId=1\.0 ends at `, `(?m)^Job remaining time is \d+ seconds$`} {
		if !regexp.MustCompile(want).Match(step) {
			t.Errorf("the step's tasks see\n%swant %s", step, want)
		}
	}
	out, _ := os.ReadFile(filepath.Join(s.dir, "out"))
	if want := "JOBID    STEPID  \n1        batch   \nslurmstepd: error: look here\n"; string(out) != want {
		t.Errorf("the script's output is\n%swant\n%s", out, want)
	}
	const tell = `scontrol notify $SLURM_JOB_ID look here; exec sleep 1`
	for _, c := range []string{"salloc", "srun"} {
		if _, stderr, code := s.srun(filepath.Join(s.Bin, c), "sh", "-c", tell); code != 0 || !strings.Contains(stderr, c+": look here\n") {
			t.Errorf("%s: exit code %d, it said\n%s", c, code, stderr)
		}
	}
	s.Good(s.dir, "scontrol", "setdebug", "debug2")
	s.Good(s.dir, "scontrol", "setdebug", "debug", "nodes=n1")
	if c := s.Good(s.dir, "scontrol", "show", "config"); !regexp.MustCompile(`(?m)^SlurmctldDebug +=? *debug2$`).MatchString(c) {
		t.Errorf("scontrol show config does not have the level that was set:\n%s", c)
	}
	id := s.Good(s.dir, "sbatch", "--wait", "--parsable", "--wrap", "true")
	logs := s.Good(s.dir, "muster", "logs", strings.TrimSpace(id))
	if !regexp.MustCompile(`(?s) c\d .*submitted.* n1 .*runs`).MatchString(logs) {
		t.Errorf("muster logs does not tell the way of job %s through its daemons:\n%s", id, logs)
	}
	if o := s.Run(t.Context(), s.dir, "", "muster", "logs", "999"); o.Code == 0 || !strings.Contains(o.Stderr, "job 999 not found") {
		t.Errorf("muster logs of a job that never was: %+v", o)
	}
	for _, daemon := range []string{"c1", "c2", "c3", "n1"} {
		log, err := os.ReadFile(filepath.Join(s.Dir, "log", daemon+".log"))
		if err != nil || !strings.Contains(string(log), "level=DEBUG") {
			t.Errorf("%s logs nothing of level debug (%v)", daemon, err)
		}
	}
}
