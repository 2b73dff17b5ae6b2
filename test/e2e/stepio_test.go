package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/cluster"
)

// shellCase is a command line and its standard output.
type shellCase struct{ name, command, want string }

// runShellCases runs each case in a directory of its own, on one cluster of two nodes. A case that
// hangs is killed.
func runShellCases(t *testing.T, cases []shellCase) {
	c := cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "8", "--mem", "4000", "--gres", "gpu:2")
	for _, one := range cases {
		t.Run(one.name, func(t *testing.T) {
			s := &site{Cluster: c, t: t, dir: t.TempDir()}
			stdout, stderr, code := s.srun("timeout", "-s", "KILL", "40", "sh", "-c", one.command)
			if stdout != one.want || code != 0 {
				t.Errorf("%s\nexit code %d, output %q, want %q\n%s", one.command, code, stdout, one.want, stderr)
			}
		})
	}
}

// TestStepOutput: all that tasks write arrives, in whole lines and in the right place.
func TestStepOutput(t *testing.T) {
	runShellCases(t, []shellCase{
		// The reader pauses for longer than a node waits for pipes that stay open.
		{"slow reader", `srun -N1 -n64 -O sh -c 'head -c 65000 /dev/zero; touch done.$SLURM_PROCID' |
(until [ $(ls | wc -l) = 64 ]; do sleep 0.1; done; sleep 3; wc -c)`, "4160000\n"},
		{"exit overtakes output", `seq 100000 199999 >lines; srun -N1 -n32 -O cat lines | awk 'length != 6 {n++} END {print n+0, NR}'`, "0 3200000\n"},
		{"file for a node", `echo old >out0; srun -N1 -n32 -O -o out%n echo new; uniq -c out0 | xargs`, "32 new\n"},
		{"file for a node of each component", `salloc -N2 srun -o out%n echo a : -o out%n echo b; cat out0 out1`, "a\nb\n"},
		{"one error file beside files for tasks", `srun -n2 -o out%t -e err sh -c 'echo o; echo e >&2'; cat out0 out1 err`, "o\no\ne\ne\n"},
		{"file of a later component", `echo old >b; srun -o a echo a : -o b echo b; cat a b`, "a\nb\n"},
		{"labelled files of silent tasks", `echo old >out0; srun -n2 -l -o out%t true; cat out0 out1`, ""},
		{"user name in a pattern", `env -u USER srun -o out.%u echo a; cat out.$(id -un)`, "a\n"},
		{"pty shows task 0 only", `script -qec 'srun -n2 --pty printenv SLURM_PROCID' /dev/null | tr -cd 0-9`, "0"},
		{"pty shows the first component only", `script -qec 'srun --pty printenv SLURM_PROCID : printenv SLURM_PROCID' /dev/null | tr -cd 0-9`, "0"},
		{"one task of all components", `for n in 0 1; do srun -o$n echo a : echo b; done; ls`, "a\nb\n"},
		{"a dash is no file", `echo a | srun -i - -o - cat; ls`, "a\n"},
		{"sattach to a later component", `mkfifo end; salloc -n1 : -n1 sh -c 'srun --het-group=1 sh -c "echo early; cat end" |
(read up; sattach $SLURM_JOB_ID+1.0 | (head -n1; : >end))'`, "early\n"},
		{"unbuffered stdio", `mkfifo seen; (echo a; cat seen) | srun -u cut -c1 | (head -n1; echo b >seen; cat)`, "a\nb\n"},
		{"unbuffered bytes", `head -c 3000000 /dev/urandom >data; srun -u cat data | cmp - data`, ""},
		{"last line without newline", `mkfifo seen; srun -N1 -n2 sh -c 'if [ $SLURM_PROCID = 0 ]; then printf a; else cat seen; fi' |
(head -c1; echo b >seen; cat)`, "ab\n"},
	})
}

// TestStepInput: a task that does not read its input holds up neither other tasks nor output.
func TestStepInput(t *testing.T) {
	runShellCases(t, []shellCase{
		{"one task reads before the others", `head -c 20000000 /dev/urandom >data
srun -N2 -n4 --ntasks-per-node=2 sh -c 'until [ $SLURM_PROCID = 0 -o -e read ]; do sleep 0.1; done; cmp - data && touch read' <data`, ""},
		{"typed for two components", `echo a | script -qec 'srun -l -o out head -n1 : head -n1' /dev/null >&2; sort out`, "0: a\n1: a\n"},
		{"for one task of all components", `for n in 0 1; do echo a | srun -l -i$n cat : cat; done`, "0: a\n1: a\n"},
		{"opened by name after its end", `echo a | srun sh -c 'cat; cat /dev/stdin; echo b'`, "a\nb\n"},
		// One process for each line, so that srun sends them one by one.
		{"many short lines that nobody reads", `mkfifo begun sent; (cat begun; seq 1500 | xargs -n1 echo; : >sent) |
srun sh -c ': >begun; cat sent; head -c 9000000 /dev/zero' | wc -c`, "9000000\n"},
	})
}

func TestSrunEndsThoughNobodyReadsIt(t *testing.T) {
	dir := t.TempDir()
	conf := filepath.Join(dir, "cluster.toml")
	const text = "name = 'one'\n[[controller]]\nname = 'c1'\n[[node]]\nnames = 'n1'\ncpus = 1\nmemory = 500\n[timers]\nkill_wait = '1s'\n"
	if err := os.WriteFile(conf, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	s := &site{Cluster: cluster.Up(t, "--conf", conf), t: t, dir: dir}
	stdout, stderr, _ := s.srun("timeout", "-s", "KILL", "40", "sh", "-c", `mkfifo out written
srun sh -c 'seq 25000; : >written; sleep 100' >out &
exec 3<out; head -c1 <&3 >/dev/null; cat written; kill $!; wait $!; echo $?`)
	if stdout != "137\n" || !strings.Contains(stderr, "Timed out waiting") {
		t.Errorf("exit code %q after SIGTERM:\n%s", stdout, stderr)
	}
}
