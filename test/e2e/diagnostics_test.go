package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// TestScontrol_Diagnostics covers the scontrol subcommands listpids, pidinfo, liststeps, notify
// and setdebug, and muster logs.
func TestScontrol_Diagnostics(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "3", "--nodes", "1", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	// A task can begin before noded has heard of its PID from the shepherd.
	s.MustRun(s.dir, "sbatch", "--wait", "-n2", "-t1", "-o", "out", "--wrap",
		`srun -n2 sh -c 'until scontrol listpids $SLURM_JOB_ID.0 2>&1 | grep "^$$ "; do sleep 0.1; done; scontrol pidinfo $$' >step
		scontrol liststeps; scontrol notify $SLURM_JOB_ID look here; until grep -q 'look here' out; do sleep 0.1; done`)
	step, _ := os.ReadFile(filepath.Join(s.dir, "step"))
	for _, want := range []string{`(?m)^\d+ +1 +0 +0 +0 +$`, `(?m)^\d+ +1 +0 +1 +1 +$`, `(?m)^Slurm JobId=1\.0 ends at `, `(?m)^Job remaining time is \d+ seconds$`} {
		if !regexp.MustCompile(want).Match(step) {
			t.Errorf("tasks printed\n%swant a match for %s", step, want)
		}
	}
	out, _ := os.ReadFile(filepath.Join(s.dir, "out"))
	if want := "JOBID    STEPID  \n1        batch   \nslurmstepd: error: look here\n"; string(out) != want {
		t.Errorf("script printed\n%swant\n%s", out, want)
	}
	s.script("notify", `scontrol notify $SLURM_JOB_ID look here; until grep -q 'look here' $1; do sleep 0.1; done`)
	for _, c := range []string{"salloc", "srun"} {
		_, _, code := s.runCommand("sh", "-c", "timeout 60 $0 sh notify $0.err 2>$0.err", c)
		if stderr := s.read(c + ".err"); code != 0 || strings.Count(stderr, c+": look here\n") != 1 {
			t.Errorf("%s: exit code %d, want 0 and the notification on stderr:\n%s", c, code, stderr)
		}
	}
	s.MustRun(s.dir, "scontrol", "setdebug", "debug2")
	s.MustRun(s.dir, "scontrol", "setdebug", "debug", "nodes=n1")
	if c := s.MustRun(s.dir, "scontrol", "show", "config"); !regexp.MustCompile(`(?m)^SlurmctldDebug +=? *debug2$`).MatchString(c) {
		t.Errorf("scontrol show config does not show the new log level:\n%s", c)
	}
	id := s.MustRun(s.dir, "sbatch", "--wait", "--parsable", "--wrap", "true")
	logs := s.MustRun(s.dir, "muster", "logs", "--daemons", strings.TrimSpace(id))
	if !regexp.MustCompile(`(?s) c\d .*submitted.* n1 .*job started`).MatchString(logs) {
		t.Errorf("muster logs --daemons lacks the controller and node entries for job %s:\n%s", id, logs)
	}
	if o := s.Run(t.Context(), s.dir, "", "muster", "logs", "--daemons", "999"); o.Code == 0 || !strings.Contains(o.Stderr, "job 999 not found") {
		t.Errorf("muster logs --daemons of an unknown job: got %+v, want an error", o)
	}
	for _, daemon := range []string{"c1", "c2", "c3", "n1"} {
		log, err := os.ReadFile(filepath.Join(s.Dir, "log", daemon+".log"))
		if err != nil || !strings.Contains(string(log), "level=DEBUG") {
			t.Errorf("%s logged nothing at debug level (%v)", daemon, err)
		}
	}
}
