package e2e

import (
	"regexp"
	"strings"
	"testing"

	"muster/test/cluster"
)

// TestStepsThatOutliveTheirScript: they get SIGTERM and time to end, their srun says so in the job's output, in
// Slurm's words, and sacct knows how they ended and what they used.
func TestStepsThatOutliveTheirScript(t *testing.T) {
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	task := s.script("task.sh", "#!/bin/sh\ntrap 'echo leaving; exit 3' TERM\necho up >>up.$SLURM_JOB_ID.$SLURM_PROCID\nwhile :; do sleep 0.05; done\n")
	// The script ends once both tasks have their trap. What else it left goes with the steps.
	script := s.script("script.sh", "#!/bin/sh\nsrun -N2 -n2 "+task+" 2>&1 | cat &\nsleep 1000 &\n"+
		"until [ -e up.$SLURM_JOB_ID.0 -a -e up.$SLURM_JOB_ID.1 ]; do sleep 0.05; done\nexit $1\n")
	for code, c := range map[string]struct{ word, state string }{
		"0": {"CANCELLED AT TIME", "COMPLETED|0:0|0:0\n"},
		"1": {"FAILED (non-zero exit code or other failure mode)", "FAILED|1:0|0:0\n"},
	} {
		id := s.submit("-N2", "-n2", "-o", "out."+code, script, code)
		s.await("the end of the job", func() bool { return s.Good(s.dir, "squeue", "-h", "-j", id) == "" })
		out := stamp.ReplaceAllStringFunc(s.read("out."+code), func(m string) string {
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
		if got := s.Good(s.dir, "sacct", "-nPXj", id, "-o", "state,exitcode,derivedexitcode"); got != c.state {
			t.Errorf("exit code %s: the job is %q, want %q", code, got, c.state)
		}
		if got := s.Good(s.dir, "sacct", "-nPj", id+".0", "-o", "state,exitcode,maxrss"); !regexp.MustCompile(`^FAILED\|3:0\|[1-9]\d*K\n$`).MatchString(got) {
			t.Errorf("exit code %s: the step is %q, want FAILED|3:0 and its memory", code, got)
		}
	}
}

// TestStepsOfACancelledJobMayEnd: they have KillWait, also where their srun is in the job's script
// and gets the same SIGTERM.
func TestStepsOfACancelledJobMayEnd(t *testing.T) {
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	task := s.script("task.sh", "#!/bin/sh\ntrap 'sleep 1; echo saved; exit 0' TERM\necho up >>up.$SLURM_PROCID\nwhile :; do sleep 0.05; done\n")
	id := s.submit("-N2", "-n2", "-o", "out", s.script("script.sh", "#!/bin/sh\ntrap : TERM\nsrun "+task+"\necho srun $?\n"))
	s.await("both tasks", func() bool { return s.exists("up.0") && s.exists("up.1") })
	s.Good(s.dir, "scancel", id)
	s.await("the end of the job", func() bool { return s.Good(s.dir, "squeue", "-h", "-j", id) == "" })
	if out := s.read("out"); strings.Count(out, "saved\n") != 2 || !strings.Contains(out, "srun 0\n") {
		t.Errorf("want what both tasks say when they have saved, and srun 0; the output is\n%s", out)
	}
}

// TestStepsInAGraceTime: a preempted job's srun waits for its tasks, and the job begins further steps, also
// on a node that had no task. When it ends, all its nodes are free at once.
func TestStepsInAGraceTime(t *testing.T) {
	s := &site{t: t, dir: t.TempDir()}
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
	s.await("the first step", func() bool { return s.exists("up") })
	s.awaitRecord(s.submit("-N2", "-p", "high", "--wrap", "true"), "COMPLETED|0:0")
	if out := s.read("out"); strings.Count(out, "saved\n") != 4 || strings.Contains(out, "forcing job termination") {
		t.Errorf("want two steps of two tasks, and no srun that ends its own; the output is\n%s", out)
	}

	// scancel cuts the grace time, on the node of the script and on the other.
	deaf := s.script("deaf.sh", "#!/bin/sh\ntrap 'touch warned$SLURM_PROCID' TERM\ntouch up$SLURM_PROCID\nwhile :; do sleep 1000 & wait; done\n")
	low := s.submit("-N2", "--wrap", "trap : TERM; srun "+deaf+"; sleep 1000")
	s.await("both tasks", func() bool { return s.exists("up0") && s.exists("up1") })
	high := s.submit("-N2", "-p", "high", "--wrap", "true")
	s.await("the notice", func() bool { return s.exists("warned0") && s.exists("warned1") })
	s.Good(s.dir, "scancel", low)
	s.awaitRecord(high, "COMPLETED|0:0")
	if state := s.Good(s.dir, "sacct", "-nXP", "-j", low, "-o", "state"); !strings.HasPrefix(state, "CANCELLED") {
		t.Errorf("cancelled in its grace time, it is %s", state)
	}
}

// TestAPrologThatFailsSaysSo: to the srun that waits for it, and to who asks after the job, which is held.
func TestAPrologThatFailsSaysSo(t *testing.T) {
	s := &site{t: t, dir: t.TempDir()}
	prolog := s.script("prolog.sh", "#!/bin/sh\nsleep 0.3\nexit 3\n") // srun is there before it has failed
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", s.script("cluster.toml", "[programs]\nprolog = \""+prolog+
		"\"\n[[node]]\nnames = \"n[1-2]\"\ncpus = 4\nmemory = 4000\n[[partition]]\nname = \"debug\"\nnodes = \"n[1-2]\"\ndefault = true\n"))
	why := "prolog " + prolog + " on node n1: exit status 3"
	if _, stderr, code := s.srun("srun", "-wn1", "-n1", "true"); code == 0 || !strings.Contains(stderr, why) {
		t.Errorf("srun ends with %d and says %q, want %q", code, stderr, why)
	}
	why = strings.ReplaceAll(why, "n1", "n2")
	id := s.submit("-wn2", "--wrap", "true")
	s.await("the job is held", func() bool {
		return strings.Contains(s.Good(s.dir, "squeue", "-h", "-j", id, "-o", "%r"), "launch failed requeued held")
	})
	if text := s.Good(s.dir, "scontrol", "show", "job", id); !strings.Contains(text, "SystemComment="+why+"\n") {
		t.Errorf("the job lacks SystemComment=%s:\n%s", why, text)
	}
	if text := s.Good(s.dir, "muster", "why", id); !strings.Contains(text, why) {
		t.Errorf("muster why lacks %q:\n%s", why, text)
	}
}
