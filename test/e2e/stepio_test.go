package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// shellCase is a shell command line that must succeed, and its expected stdout.
type shellCase struct{ name, command, want string }

// runShellCases runs each case in its own directory on a shared two-node cluster. A case is killed
// after 40 seconds.
func runShellCases(t *testing.T, cases []shellCase) {
	c := cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "8", "--mem", "4000", "--gres", "gpu:2")
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			s := &session{Cluster: c, t: t, dir: t.TempDir()}
			stdout, stderr, code := s.runCommand("timeout", "-s", "KILL", "40", "sh", "-c", tc.command)
			if stdout != tc.want || code != 0 {
				t.Errorf("%s\nexit code %d, output %q, want %q\n%s", tc.command, code, stdout, tc.want, stderr)
			}
		})
	}
}

// All task output arrives, in whole lines and at the right destination.
//
// Verifies: srun option output error pty unbuffered het-group
func TestStep_Output(t *testing.T) {
	t.Parallel()
	runShellCases(t, []shellCase{
		// The reader pauses for longer than a node waits for open pipes to drain.
		{"slow reader", `srun -N1 -n64 -O sh -c 'head -c 65000 /dev/zero; touch done.$SLURM_PROCID' |
(until [ $(ls | wc -l) = 64 ]; do sleep 0.1; done; sleep 3; wc -c)`, "4160000\n"},
		{"exit overtakes output", `seq 100000 199999 >lines; srun -N1 -n32 -O cat lines | awk 'length != 6 {n++} END {print n+0, NR}'`, "0 3200000\n"},
		{"file per node", `echo old >out0; srun -N1 -n32 -O -o out%n echo new; uniq -c out0 | xargs`, "32 new\n"},
		{"file per node in each component", `salloc -N2 srun -o out%n echo a : -o out%n echo b; cat out0 out1`, "a\nb\n"},
		{"shared error file with per-task output files", `srun -n2 -o out%t -e err sh -c 'echo o; echo e >&2'; cat out0 out1 err`, "o\no\ne\ne\n"},
		{"file of a later component", `echo old >b; srun -o a echo a : -o b echo b; cat a b`, "a\nb\n"},
		{"labeled files of tasks without output", `echo old >out0; srun -n2 -l -o out%t true; cat out0 out1`, ""},
		{"user name in a pattern", `env -u USER srun -o out.%u echo a; cat out.$(id -un)`, "a\n"},
		{"pty shows task 0 only", `script -qec 'srun -n2 --pty printenv SLURM_PROCID' /dev/null | tr -cd 0-9`, "0"},
		{"pty shows the first component only", `script -qec 'srun --pty printenv SLURM_PROCID : printenv SLURM_PROCID' /dev/null | tr -cd 0-9`, "0"},
		{"output of one task across components", `for n in 0 1; do srun -o$n echo a : echo b; done; ls`, "a\nb\n"},
		{"dash is not a file name", `echo a | srun -i - -o - cat; ls`, "a\n"},
		{"sattach to a later component", `mkfifo end; salloc -n1 : -n1 sh -c 'srun --het-group=1 sh -c "echo early; cat end" |
(read up; sattach $SLURM_JOB_ID+1.0 | (head -n1; : >end))'`, "early\n"},
		{"unbuffered stdio", `mkfifo seen; (echo a; cat seen) | srun -u cut -c1 | (head -n1; echo b >seen; cat)`, "a\nb\n"},
		{"unbuffered bytes", `head -c 3000000 /dev/urandom >data; srun -u cat data | cmp - data`, ""},
		{"last line without newline", `mkfifo seen; srun -N1 -n2 sh -c 'if [ $SLURM_PROCID = 0 ]; then printf a; else cat seen; fi' |
(head -c1; echo b >seen; cat)`, "ab\n"},
	})
}

// writeLinesSeparately writes each line once the previous one has left the pipe, so that srun sends a message for each.
const writeLinesSeparately = `
import fcntl, os, termios, time
for _ in range(1500):
    os.write(1, b"a\n")
    while any(fcntl.ioctl(1, termios.FIONREAD, bytes(4))):
        time.sleep(0.0001)
`

// A task that does not read its stdin blocks neither other tasks nor output.
//
// Verifies: srun option input
func TestStep_Input(t *testing.T) {
	t.Parallel()
	runShellCases(t, []shellCase{
		{"one task reads before the others", `head -c 20000000 /dev/urandom >data
srun -N2 -n4 --ntasks-per-node=2 sh -c 'until [ $SLURM_PROCID = 0 -o -e read ]; do sleep 0.1; done; cmp - data && touch read' <data`, ""},
		{"terminal input to two components", `echo a | script -qec 'srun -l -o out head -n1 : head -n1' /dev/null >&2; sort out`, "0: a\n1: a\n"},
		{"input to one task across components", `for n in 0 1; do echo a | srun -l -i$n cat : cat; done`, "0: a\n1: a\n"},
		{"stdin reopened after EOF", `echo a | srun sh -c 'cat; cat /dev/stdin; echo b'`, "a\nb\n"},
		{"many short unread lines", `mkfifo begun sent; (cat begun; python3 -c '` + writeLinesSeparately + `'; : >sent) |
srun sh -c ': >begun; cat sent; head -c 9000000 /dev/zero' | wc -c`, "9000000\n"},
	})
}

func TestSrun_ExitsWithBlockedStdout(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	conf := filepath.Join(dir, "cluster.toml")
	const text = "name = 'one'\n[[controller]]\nname = 'c1'\n[[node]]\nnames = 'n1'\ncpus = 1\nmemory = 500\n[timers]\nkill_wait = '1s'\n"
	if err := os.WriteFile(conf, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	s := &session{Cluster: cluster.Up(t, "--conf", conf), t: t, dir: dir}
	stdout, stderr, _ := s.runCommand("timeout", "-s", "KILL", "40", "sh", "-c", `mkfifo out written
srun sh -c 'seq 25000; : >written; sleep 100' >out &
exec 3<out; head -c1 <&3 >/dev/null; cat written; kill $!; wait $!; echo $?`)
	if stdout != "137\n" || !strings.Contains(stderr, "Timed out waiting") {
		t.Errorf("exit code %q after SIGTERM:\n%s", stdout, stderr)
	}
}
