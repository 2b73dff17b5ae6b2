package examples

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// newDemo returns the command for the demo in the directory examples, and its temporary directory.
// The test fails if a daemon outlives it.
func newDemo(t *testing.T, examples string) (cmd *exec.Cmd, tmp string) {
	t.Helper()
	tmp = cluster.SharedDir(t)
	cmd = exec.Command("sh", filepath.Join(examples, "demo.sh"))
	cmd.Env = append(os.Environ(), "BIN="+cluster.BinDir(t), "TMPDIR="+tmp,
		"MUSTER_SOCKET=/another/cluster", "SBATCH_PARTITION=elsewhere", "SLURM_JOB_ID=99", "SQUEUE_USERS=daemon")
	t.Cleanup(func() {
		poll.Until(t, "the demo's processes to exit", func() bool { return !isNamedByProcess(tmp) })
	})
	return cmd, tmp
}

// isNamedByProcess reports whether path occurs in the arguments of any process.
func isNamedByProcess(path string) bool {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // fails only for a bad pattern
	for _, file := range files {
		if args, err := os.ReadFile(file); err == nil && strings.Contains(string(args), path) {
			return true
		}
	}
	return false
}

func wantEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the demo left %v behind (error: %v)", left, err)
	}
}

// TestDemo also covers the recovery example, whose outcome the demo checks.
func TestDemo(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed; the demo uses it")
	}
	demo, tmp := newDemo(t, "../../../examples")
	out, err := demo.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	wantEmpty(t, tmp)
	lines := strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' })
	if len(lines) > 48 {
		t.Errorf("got %d lines of text, want about 40:\n%s", len(lines), out)
	}

	last := lines[len(lines)-1]
	explore := exec.Command("sh", "-ec", last+`
		trap '"$BIN/muster" dev down --dir "$TMPDIR"/tmp.*' EXIT
		eval "$("$BIN/muster" dev env --dir "$TMPDIR"/tmp.*)"
		timeout 60 srun --gpus=1 true`)
	explore.Dir = tmp
	explore.Env = append(os.Environ(), "BIN="+cluster.BinDir(t), "TMPDIR="+tmp)
	if out, err := explore.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", last, err, out)
	}
}

func TestDemo_FailsOnWrongOutcome(t *testing.T) {
	t.Parallel()
	examples := t.TempDir()
	if err := os.CopyFS(examples, os.DirFS("../../../examples")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(examples, "demo/hello.sh"), []byte("#!/bin/sh\necho Goodbye\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	demo, _ := newDemo(t, examples)
	out, err := demo.CombinedOutput()
	if err == nil || !strings.Contains(string(out), "does not match") || !strings.Contains(string(out), "Goodbye") {
		t.Errorf("got error %v, want a failure that shows the wrong output:\n%s", err, out)
	}
}

func TestDemo_CleansUpAfterInterrupt(t *testing.T) {
	t.Parallel()
	demo, tmp := newDemo(t, "../../../examples")
	demo.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	demo.Stderr = os.Stderr
	stdout, err := demo.StdoutPipe()
	if err == nil {
		err = demo.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		if strings.Contains(lines.Text(), "Submitted batch job 2") {
			if err := syscall.Kill(-demo.Process.Pid, syscall.SIGINT); err != nil {
				t.Error(err)
			}
		}
	}
	if err := demo.Wait(); demo.ProcessState.ExitCode() != 130 {
		t.Errorf("got error %v, want exit code 130", err)
	}
	wantEmpty(t, tmp)
}
