package history

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/slurmarchive"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// up starts the cluster of testdata/cluster.toml, and returns it with a directory.
func up(t *testing.T) (*cluster.Cluster, string) {
	me, err := user.Current()
	must(t, err)
	dir := t.TempDir()
	config := strings.NewReplacer("$USER", me.Username, "$DIR", dir).Replace(read(t, "testdata/cluster.toml"))
	must(t, os.WriteFile(filepath.Join(dir, "cluster.toml"), []byte(config), 0o644))
	c := cluster.Up(t, "--controllers", "1", "--conf", filepath.Join(dir, "cluster.toml"))
	return c, dir
}

func TestHistory_AgreesWithSlurm(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed")
	}
	c, dir := up(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	out := c.Run(ctx, dir, "", "/bin/bash", "-c", read(t, "testdata/lives.sh"), "lives.sh", "completions")
	if want := read(t, "testdata/slurm.txt"); out.Stdout != want {
		t.Errorf("got\n%s%s\nwant\n%s", out.Stdout, out.Stderr, want)
	}
}

func TestHistory_StreamsToSlowReaders(t *testing.T) {
	t.Parallel()
	const jobs = 20_000 // with their comments, more than all buffers hold
	c, dir := up(t)
	table := []byte("JobID|JobIDRaw|User|UID|Account|Partition|State|Submit|Eligible|Start|End|AllocTRES|NodeList|Comment\n")
	for i := range jobs {
		table = fmt.Appendf(table, "%d|%[1]d|ann|7||main|COMPLETED|%[2]d|%[2]d|%[2]d|%[2]d|cpu=1|n01|%[3]s\n", i+1, 1_700_000_000+i, strings.Repeat("x", 1000))
	}
	c.MustRun(dir, "muster", "migrate", "import", slurmarchive.Write(t, dir, time.Now(), strings.ReplaceAll(string(table), "|", "\x1f"), nil))
	// start returns when sacct has printed a line. finish reads the rest.
	start := func() (process *os.Process, finish func() (lines int, stderr string, err error)) {
		cmd := exec.CommandContext(t.Context(), filepath.Join(c.Bin, "sacct"), "-aXnP", "-S1970-01-01", "-o", "JobID,Comment")
		cmd.Env = c.Env()
		var stderr strings.Builder
		cmd.Stderr = &stderr
		pipe, err := cmd.StdoutPipe()
		must(t, err)
		must(t, cmd.Start())
		output := bufio.NewReader(pipe)
		_, err = output.Peek(1)
		must(t, err)
		return cmd.Process, func() (int, string, error) {
			text, err := io.ReadAll(output)
			must(t, err)
			err = cmd.Wait()
			return strings.Count(string(text), "\n"), stderr.String(), err
		}
	}

	_, finish := start()
	c.MustRun(dir, "sbatch", "--wait", "--wrap", "true")
	if lines, stderr, err := finish(); lines != jobs || err != nil {
		t.Errorf("a slow reader got %d of %d lines: %v: %s", lines, jobs, err, stderr)
	}

	process, finish := start()
	must(t, process.Signal(syscall.SIGTERM))
	if _, stderr, err := finish(); err == nil || !strings.Contains(stderr, "incomplete") {
		t.Errorf("after SIGTERM: got error %v and %q", err, stderr)
	}

	_, finish = start()
	c.Kill("ctld/leader")
	if _, stderr, err := finish(); err == nil || !strings.Contains(stderr, "incomplete") {
		t.Errorf("after the loss of the controller: got error %v and %q", err, stderr)
	}
}

// Only the last attempt decides whether a job that has left the queue has succeeded.
func TestHistory_DependsOnTheLastAttempt(t *testing.T) {
	t.Parallel()
	c, dir := up(t)
	c.MustRun(dir, "sbatch", "--wait", "--wrap", `[ "$SLURM_RESTART_COUNT" = 1 ] || exit 42`)
	c.MustRun(dir, "/bin/sh", "-c", "while scontrol show job 1; do sleep 0.2; done")
	c.MustRun(dir, "sbatch", "--wait", "--dependency=afterok:1", "--kill-on-invalid-dep=yes", "--wrap", "true")
}
