package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// attachTo returns a shell command that runs script in a step, and then attach with the step's ID
// in $step. srun's own input stays open and empty.
func attachTo(srunOptions, script, attach string) string {
	return `mkfifo in up; exec 3<>in
srun ` + srunOptions + ` sh -c '[ $SLURM_PROCID = 0 ] && echo $SLURM_JOB_ID.0 >up; ` + script + `' <in >out 3>&- &
read step <up; ` + attach + `; wait`
}

// Verifies: sattach option input-filter pty quiet
// Verifies: swait option quiet
// Verifies: srun option unbuffered
func TestSattach_Input(t *testing.T) {
	t.Parallel()
	runShellCases(t, []shellCase{
		{"all tasks", attachTo("-n2 -N1", "cat", `echo hello | sattach -l $step | sort`), "0: hello\n1: hello\n"},
		{"one task", attachTo("-n2 -N1", "read a; echo $SLURM_PROCID $a >>got", `(echo one; until [ -s got ]; do sleep 0.1; done; echo all >in) |
sattach --input-filter=1 $step; cat got`), "1 one\n0 all\n"},
		{"more than a window", `head -c 3000000 /dev/urandom >data; ` + attachTo("", "cmp - data && echo same", `sattach $step <data`), "same\n"},
		{"empty input leaves srun's open", attachTo("", "echo ready; head -n1", `: | sattach $step | (read ready; echo later >in; cat)`), "later\n"},
		{"closed input", attachTo("-i /dev/null", "until [ -s err ]; do sleep 0.1; done", `echo a | sattach $step 2>err; cat err`),
			"sattach: warning: input for task 0 was discarded: its standard input is closed or is a file\n"},
		// The input exceeds the window, so it is read to its end only after the node has discarded some.
		{"quiet", attachTo("-i /dev/null", "until [ -e sent ]; do sleep 0.1; done", `(head -c 2000000 /dev/zero; : >sent) | sattach -Q $step 2>&1`), ""},
		{"no such task", attachTo("", "read a", `sattach --input-filter=1 $step 2>&1; echo >in`),
			"sattach: error: Invalid --input-filter value: the step has no task 1\n"},
		// The keystroke has no newline, so it arrives only if sattach's terminal is in raw mode.
		{"terminal", `mkfifo in up; exec 3<>in
script -qec "srun --pty sh -c 'stty raw; echo \$SLURM_JOB_ID.0 >up; echo ready; head -c1 >got'" /dev/null <in >/dev/null &
read step <up; (until grep -q ready seen; do sleep 0.1; done; printf x; until [ -s got ]; do sleep 0.1; done) |
script -qec "sattach --pty $step" /dev/null >seen; wait; cat got`, "x"},
		{"quiet and verbose", `sattach -Q -v 1.0 2>&1 | grep -c both; swait -Q -v 1 2>&1 | grep -c exclusive`, "1\n1\n"},
		{"unbuffered labels", `mkfifo seen; srun -u -l sh -c 'printf 10%%; cat seen' | (head -n1; : >seen)`, "0: 10%\n"},
	})
}

// Verifies: srun option interactive
func TestSalloc_InteractiveStep(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	conf := filepath.Join(dir, "cluster.toml")
	const text = `name = "site"
[[controller]]
name = "c1"
[[node]]
names = "n[1-2]"
cpus = 2
memory = 500
gres = ["gpu:2"]
[programs]
use_interactive_step = true
`
	if err := os.WriteFile(conf, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	s := &session{Cluster: cluster.Up(t, "--conf", conf), t: t, dir: dir}
	s.script("shell", `#!/bin/sh
exec >result
test -t 0 && echo terminal on $SLURMD_NODENAME step $SLURM_STEP_ID GPUs $SLURM_JOB_GPUS $CUDA_VISIBLE_DEVICES
srun --immediate printenv SLURMD_NODENAME | sort | xargs
srun -N1 -n1 printenv SLURM_STEP_ID SLURMD_NODENAME | xargs
squeue -h -s -j $SLURM_JOB_ID -o '%i %N'
srun --interactive true 2>&1 | grep -c 'already had'
exit 3
`)
	_, stderr, code := s.runCommand("timeout", "-s", "KILL", "40", "script", "-qec", "SHELL=$PWD/shell salloc -N2 -n4 --gres=gpu:2", "/dev/null")
	const want = "terminal on n1 step -6 GPUs 0,1 0,1\nn1 n1 n2 n2\n1 n1\n1.interactive n1\n1\n"
	if got := s.read("result"); got != want || code != 3 {
		t.Errorf("got exit code %d and %q, want 3 and %q\n%s", code, got, want, stderr)
	}
	if got := s.MustRun(dir, "sacct", "-nP", "-j", "1", "-o", "jobid"); strings.Join(strings.Fields(got), " ") != "1 1.interactive 1.0 1.1" {
		t.Errorf("sacct lists %q", got)
	}
	if got := s.MustRun(dir, "salloc", "-Q", "sh", "-c", "echo ${SLURM_STEP_ID:-local}"); strings.TrimSpace(got) != "local" {
		t.Errorf("salloc ran a command in step %q", got)
	}
	if got := s.MustRun(dir, "scontrol", "show", "config"); !strings.Contains(got, "= use_interactive_step\n") {
		t.Errorf("scontrol show config lacks the setting:\n%s", got)
	}
}
