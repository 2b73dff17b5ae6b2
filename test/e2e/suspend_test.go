package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// A suspended job is frozen on all its nodes, including those without a batch script. It continues
// when resumed and can be canceled while suspended.
func TestSuspend_FreezesSteps(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000")
	cmd := exec.Command("timeout", "120", "sh", "-c", `
id=$(salloc -N2 --no-shell 2>&1 | sed -n 's/.*Granted job allocation //p')
srun --jobid=$id sh -c 'touch up.$SLURM_PROCID; while [ ! -e go ]; do sleep 0.02; done; touch went.$SLURM_PROCID' &
until [ -e up.0 ] && [ -e up.1 ]; do sleep 0.05; done
scontrol suspend $id
srun -N2 true # the nodes hear of it after the suspension
touch go
srun -N2 sleep 0.3 # time in which the tasks would go on
echo still: $(ls went.* 2>/dev/null)
scontrol resume $id
wait $! && echo then: $(ls went.*)
srun --jobid=$id sh -c 'touch again; exec sleep 1000' &
until [ -e again ]; do sleep 0.05; done
scontrol suspend $id
srun -N2 true
scancel $id
wait $! || echo ended`)
	cmd.Dir = t.TempDir()
	cmd.Env = c.Env()
	out, err := cmd.CombinedOutput()
	text := string(out)
	if !strings.Contains(text, "still:\n") || !strings.Contains(text, "then: went.0 went.1\n") || !strings.HasSuffix(text, "ended\n") {
		t.Errorf("%v\n%s", err, text)
	}
}

// As in Slurm 26.05.3, a suspended job that is canceled is killed at once, one that is requeued
// becomes held, and a batch script's output records that it received SIGTERM.
func TestSuspend_CancelAndRequeue(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	state := func(id, fields string) string {
		return strings.TrimSpace(s.MustRun(s.dir, "squeue", "-h", "-t", "all", "-j", id, "-O", fields))
	}
	id := s.startGatedJob("cancelled")
	s.MustRun(s.dir, "scontrol", "suspend", id)
	s.MustRun(s.dir, "scancel", id)
	s.await("the job was killed", func() bool {
		text := s.MustRun(s.dir, "scontrol", "show", "job", id)
		return strings.Contains(text, "JobState=CANCELLED ") && strings.Contains(text, " ExitCode=0:9\n")
	})

	id = s.startGatedJob("requeued")
	s.MustRun(s.dir, "scontrol", "suspend", id)
	s.MustRun(s.dir, "scontrol", "requeue", id)
	s.await("the job is held", func() bool { return state(id, "State:.10,Reason:.20") == "PENDING        JobHeldAdmin" })

	s.script("term.sh", "#!/bin/sh\ntrap 'echo got; exit 4' TERM\ntouch ready\nwhile :; do sleep 0.05; done\n")
	id = s.submit("-o", "term.out", "term.sh")
	s.await("the script runs", func() bool { return s.exists("ready") })
	s.MustRun(s.dir, "scancel", "--batch", "--signal=TERM", id)
	s.awaitRecord(id, "FAILED|4:0")
	if out := s.read("term.out"); !strings.Contains(out, "*** JOB "+id+" ON n1 CANCELLED AT ") || !strings.HasSuffix(out, " DUE to SIGNAL Terminated ***\ngot\n") {
		t.Errorf("output of a script that got SIGTERM: %q", out)
	}
}
