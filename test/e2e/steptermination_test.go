package e2e

import (
	"regexp"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// Steps that outlive their batch script get SIGTERM and time to exit. srun reports this in the
// job's output as Slurm does, and sacct records their exit code and usage.
func TestStep_OutlivesBatchScript(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	task := s.script("task.sh", "#!/bin/sh\ntrap 'echo leaving; exit 3' TERM\necho up >>up.$SLURM_JOB_ID.$SLURM_PROCID\nwhile :; do sleep 0.05; done\n")
	// The script exits once both tasks have set their trap. Its other background processes are
	// terminated with the steps.
	script := s.script("script.sh", "#!/bin/sh\nsrun -N2 -n2 "+task+" 2>&1 | cat &\nsleep 1000 &\n"+
		"until [ -e up.$SLURM_JOB_ID.0 -a -e up.$SLURM_JOB_ID.1 ]; do sleep 0.05; done\nexit $1\n")
	for code, c := range map[string]struct{ word, state string }{
		"0": {"CANCELLED AT TIME", "COMPLETED|0:0|0:0\n"},
		"1": {"FAILED (non-zero exit code or other failure mode)", "FAILED|1:0|0:0\n"},
	} {
		id := s.submit("-N2", "-n2", "-o", "out."+code, script, code)
		s.await("the job ends", func() bool { return s.MustRun(s.dir, "squeue", "-h", "-j", id) == "" })
		out := volatilePattern.ReplaceAllStringFunc(s.read("out."+code), func(m string) string {
			if strings.HasPrefix(m, "STEP") {
				return "STEP J.S"
			}
			return "TIME"
		})
		for _, want := range []string{"srun: Job step aborted: Waiting up to 32 seconds for job step to finish.\n",
			"slurmstepd: error: *** STEP J.S ON n1 " + c.word + " ***\n", "leaving\n",
			"srun: error: n1: task 0: Exited with exit code 3\n", "srun: error: n2: task 1: Exited with exit code 3\n"} {
			if !strings.Contains(out, want) {
				t.Errorf("exit code %s: the output lacks %q:\n%s", code, want, out)
			}
		}
		if got := s.MustRun(s.dir, "sacct", "-nPXj", id, "-o", "state,exitcode,derivedexitcode"); got != c.state {
			t.Errorf("exit code %s: the job is %q, want %q", code, got, c.state)
		}
		if got := s.MustRun(s.dir, "sacct", "--noconvert", "-nPj", id+".0", "-o", "state,exitcode,maxrss"); !regexp.MustCompile(`^FAILED\|3:0\|[1-9]\d{4,}\n$`).MatchString(got) {
			t.Errorf("exit code %s: the step is %q, want FAILED|3:0 and its memory", code, got)
		}
	}
}

// The steps of a canceled job get KillWait to exit, even if their srun runs in the batch script
// and receives the same SIGTERM.
func TestStep_GetsKillWaitOnCancel(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	task := s.script("task.sh", "#!/bin/sh\ntrap 'sleep 1; echo saved; exit 0' TERM\necho up >>up.$SLURM_PROCID\nwhile :; do sleep 0.05; done\n")
	id := s.submit("-N2", "-n2", "-o", "out", s.script("script.sh", "#!/bin/sh\ntrap : TERM\nsrun "+task+"\necho srun $?\n"))
	s.await("both tasks run", func() bool { return s.exists("up.0") && s.exists("up.1") })
	s.MustRun(s.dir, "scancel", id)
	s.await("the job ends", func() bool { return s.MustRun(s.dir, "squeue", "-h", "-j", id) == "" })
	if out := s.read("out"); strings.Count(out, "saved\n") != 2 || !strings.Contains(out, "srun 0\n") {
		t.Errorf("want both tasks to save and srun to exit with 0, got\n%s", out)
	}
}

// During the grace time of a preempted job, srun waits for its tasks and the job can start more
// steps, even on a node that had no task. All its nodes are released as soon as it ends.
func TestStep_DuringGraceTime(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", s.script("cluster.toml", `
[timers]
kill_wait = "1s"
[policy]
preempt = "partition_prio"
preempt_mode = "CANCEL"
[[node]]
names = "n[1-2]"
cpus = 1
memory = 1000
[[partition]]
name = "low"
grace_time = "1h"
[[partition]]
name = "high"
priority_tier = 2
`))
	s.submit("-N2", "-o", "out", s.script("script.sh", `#!/bin/sh
trap : TERM
srun -N1 -n1 sh -c 'touch up; exec sleep 1000'
srun echo saved
srun echo saved
`))
	s.await("the first step runs", func() bool { return s.exists("up") })
	s.awaitRecord(s.submit("-N2", "-p", "high", "--wrap", "true"), "COMPLETED|0:0")
	if out := s.read("out"); strings.Count(out, "saved\n") != 4 || strings.Contains(out, "forcing job termination") {
		t.Errorf("want two steps of two tasks and no forced termination by srun, got\n%s", out)
	}

	// scancel cuts the grace time short, on the batch node and on the other node.
	ignoreTerm := s.script("deaf.sh", "#!/bin/sh\ntrap 'touch warned$SLURM_PROCID' TERM\ntouch up$SLURM_PROCID\nwhile :; do sleep 1000 & wait; done\n")
	low := s.submit("-N2", "--wrap", "trap : TERM; srun "+ignoreTerm+"; sleep 1000")
	s.await("both tasks run", func() bool { return s.exists("up0") && s.exists("up1") })
	high := s.submit("-N2", "-p", "high", "--wrap", "true")
	s.await("both tasks receive SIGTERM", func() bool { return s.exists("warned0") && s.exists("warned1") })
	s.MustRun(s.dir, "scancel", low)
	s.awaitRecord(high, "COMPLETED|0:0")
	if state := s.MustRun(s.dir, "sacct", "-nXP", "-j", low, "-o", "state"); !strings.HasPrefix(state, "CANCELLED") {
		t.Errorf("job canceled during its grace time is %s, want CANCELLED", state)
	}
}

// A prolog failure is reported to a waiting srun. A batch job is held, and scontrol and muster why
// show the cause.
func TestProlog_FailureIsReported(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	prolog := s.script("prolog.sh", "#!/bin/sh\nsleep 0.3\nexit 3\n") // the sleep lets srun connect before the failure
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", s.script("cluster.toml", "[programs]\nprolog = \""+prolog+
		"\"\n[[node]]\nnames = \"n[1-2]\"\ncpus = 4\nmemory = 4000\n[[partition]]\nname = \"debug\"\nnodes = \"n[1-2]\"\ndefault = true\n"))
	cause := "prolog " + prolog + " on node n1: exit status 3"
	if _, stderr, code := s.runCommand("srun", "-wn1", "-n1", "true"); code == 0 || !strings.Contains(stderr, cause) {
		t.Errorf("srun exited with %d and stderr %q, want a failure with %q", code, stderr, cause)
	}
	cause = strings.ReplaceAll(cause, "n1", "n2")
	id := s.submit("-wn2", "--wrap", "true")
	s.await("the job is held", func() bool {
		return strings.Contains(s.MustRun(s.dir, "squeue", "-h", "-j", id, "-o", "%r"), "launch failed requeued held")
	})
	if text := s.MustRun(s.dir, "scontrol", "show", "job", id); !strings.Contains(text, "SystemComment="+cause+"\n") {
		t.Errorf("the job lacks SystemComment=%s:\n%s", cause, text)
	}
	if text := s.MustRun(s.dir, "muster", "why", id); !strings.Contains(text, cause) {
		t.Errorf("muster why lacks %q:\n%s", cause, text)
	}
}
