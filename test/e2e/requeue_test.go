package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

const oneNodeLayout = "[[node]]\nnames = \"n1\"\ncpus = 4\nmemory = 4000\n[[partition]]\nname = \"debug\"\nnodes = \"n1\"\ndefault = true\n"

// A script that requeues itself can update and release its job before it exits. Accounting keeps
// the settings that the first attempt ran with.
//
// Verifies: scontrol jobfield TimeLimit StartTime SiteFactor
// Verifies: sbatch output SLURM_RESTART_COUNT
func TestRequeue_ScriptUpdatesAndReleasesItself(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", s.script("cluster.toml", "[priority]\nmultifactor = true\n"+oneNodeLayout+adminPolicy(t)))
	id := s.submit("--requeue", "-t5", s.script("job.sh", `#!/bin/bash
[ -n "$SLURM_RESTART_COUNT" ] && exit
trap '' TERM
scontrol requeuehold $SLURM_JOB_ID && scontrol update JobId=$SLURM_JOB_ID TimeLimit=4 && scontrol release $SLURM_JOB_ID
`))
	s.await("the job waits for its begin time", func() bool {
		return s.MustRun(s.dir, "squeue", "-h", "-j", id, "-o", "%T %r %l") == "PENDING BeginTime 4:00\n"
	})
	s.MustRun(s.dir, "scontrol", "update", "JobId="+id, "SiteFactor=-100", "StartTime=now")
	s.await("both attempts are recorded", func() bool {
		return s.MustRun(s.dir, "sacct", "-nPXD", "-j", id, "-o", "state,timelimit") == "REQUEUED|00:05:00\nCOMPLETED|00:04:00\n"
	})

	id = s.submit("--exclusive", "--wrap", "sleep 300")
	waiting := s.submit("--exclusive", "--wrap", "true")
	s.MustRun(s.dir, "scontrol", "update", "JobId="+waiting, "SiteFactor=-100")
	s.await("sprio shows the site factor", func() bool {
		return strings.TrimSpace(s.MustRun(s.dir, "sprio", "-h", "-j", waiting, "-o", "%S")) == "-100"
	})
	s.MustRun(s.dir, "scancel", waiting, id)
}

// A new leader runs the PrologSlurmctld that its predecessor did not finish, and the job starts only
// after it.
func TestPrologSlurmctld_SurvivesFailover(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	program := s.script("program.sh", fmt.Sprintf(`#!/bin/sh
cd %s
echo $SLURM_SCRIPT_CONTEXT >>log
mkdir first 2>/dev/null || exit 0
while kill -0 $PPID; do sleep 0.1; done
`, s.dir))
	config := fmt.Sprintf("[programs]\nprolog_slurmctld = %q\nepilog_slurmctld = [%[1]q]\n[policy]\nrequeue_exit = \"3,1-2,9\"\n", program)
	s.Cluster = cluster.Up(t, "--controllers", "3", "--conf", s.script("cluster.toml", config+oneNodeLayout))
	shown := strings.Join(strings.Fields(s.MustRun(s.dir, "scontrol", "show", "config")), " ")
	for _, want := range []string{"PrologSlurmctld[0] = " + program, "EpilogSlurmctld[0] = " + program, "RequeueExit = 1-3,9"} {
		if !strings.Contains(shown, want) {
			t.Errorf("scontrol show config lacks %q", want)
		}
	}
	id := s.submit("--wrap", "echo job >>log")
	s.await("the prolog runs", func() bool {
		_, err := os.Stat(filepath.Join(s.dir, "first"))
		return err == nil
	})
	s.Kill("ctld/leader")
	s.await("the job completes", func() bool {
		return s.MustRun(s.dir, "squeue", "-h", "-t", "all", "-j", id, "-o", "%T") == "COMPLETED\n"
	})
	log, err := os.ReadFile(filepath.Join(s.dir, "log"))
	if want := "prolog_slurmctld\nprolog_slurmctld\njob\nepilog_slurmctld\n"; err != nil || string(log) != want {
		t.Errorf("got the log %q, %v, want %q", log, err, want)
	}
}
