package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/executable"
	"muster/test/framework/poll"
)

// session is a test cluster together with the working directory in which commands run and jobs
// write their files. Its methods fail t on error, and take file names relative to dir.
type session struct {
	*cluster.Cluster
	t   *testing.T
	dir string
}

// script writes an executable file and returns its path.
func (s *session) script(name, text string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	if err := executable.Write(path, []byte(text)); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// submit runs sbatch and returns the job ID.
func (s *session) submit(args ...string) string {
	s.t.Helper()
	return strings.TrimSpace(s.MustRun(s.dir, "sbatch", append([]string{"--parsable"}, args...)...))
}

// await polls ok until it returns true, for up to a minute. The commands offer no event to block
// on. desc describes the condition for the failure message.
func (s *session) await(desc string, ok func() bool) {
	s.t.Helper()
	if !poll.Happens(poll.Timeout, ok) {
		s.t.Fatalf("timed out waiting for condition: %s\n%s", desc, s.MustRun(s.dir, "squeue"))
	}
}

// awaitRecord waits until sacct shows the job as want, in the form "STATE|EXITCODE".
func (s *session) awaitRecord(id, want string) {
	s.t.Helper()
	var got string
	s.await(fmt.Sprintf("sacct shows job %s as %s", id, want), func() bool {
		got = strings.TrimSpace(s.MustRun(s.dir, "sacct", "-X", "-n", "-P", "-j", id, "-o", "State,ExitCode"))
		return got == want
	})
}

func (s *session) read(name string) string {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(s.dir, name))
	if err != nil {
		s.t.Fatal(err)
	}
	return string(text)
}

func (s *session) exists(name string) bool {
	_, err := os.Stat(filepath.Join(s.dir, name))
	return err == nil
}

// gatedScript is a job script that writes its node name to $1.up, waits for $1.gate to appear, and
// exits with 7.
const gatedScript = `#!/bin/sh
echo "$SLURMD_NODENAME" > "$1.up.new" && mv "$1.up.new" "$1.up"
while [ ! -e "$1.gate" ]; do sleep 0.05; done
echo done
exit 7
`

// startGatedJob submits gatedScript and returns the job ID once it is running. openGate(name) lets
// the job finish.
func (s *session) startGatedJob(name string, args ...string) string {
	s.t.Helper()
	path := s.script(name+".sh", gatedScript)
	id := s.submit(append(args, path, filepath.Join(s.dir, name))...)
	s.await("job "+id+" runs", func() bool { return s.exists(name + ".up") })
	return id
}

// openGate lets the gated job with the given name finish.
func (s *session) openGate(name string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name+".gate"), nil, 0o644); err != nil {
		s.t.Fatal(err)
	}
}

// newSession starts a cluster of three controllers and four nodes.
func newSession(t *testing.T) *session {
	dir := t.TempDir()
	return &session{Cluster: cluster.Up(t, "--controllers", "3", "--nodes", "4", "--cpus", "4", "--mem", "4000"), t: t, dir: dir}
}

func TestBatchJob_SurvivesFailures(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	steps := []struct {
		name string
		run  func(*session)
	}{
		{"output, exit code and accounting record", testBatchJob},
		{"leader is killed", testLeaderKilled},
		{"noded is killed while a job runs", testNodedKilled},
		{"node loses power", testPowerLoss},
		{"all controllers are killed at once", testAllControllersKilled},
		{"shutdown leaves nothing behind", testShutdown},
	}
	for _, step := range steps {
		ok := t.Run(step.name, func(t *testing.T) {
			step.run(&session{Cluster: s.Cluster, t: t, dir: s.dir})
		})
		if !ok {
			return // later steps would fail for the same reason
		}
	}
}

func testBatchJob(s *session) {
	path := s.script("main.sh", `#!/bin/bash
#SBATCH --job-name=main
#SBATCH --ntasks=2
#SBATCH --output=%x-%j.out
#SBATCH --error=%x-%j.err
echo "$SLURM_JOB_NAME $SLURM_NTASKS $1"
echo "to stderr" >&2
exit 3
`)
	out := s.MustRun(s.dir, "sbatch", path, "argument")
	var id int
	if _, err := fmt.Sscanf(out, "Submitted batch job %d\n", &id); err != nil {
		s.t.Fatalf("unexpected sbatch output %q", out)
	}
	s.awaitRecord(fmt.Sprint(id), "FAILED|3:0")
	if got := s.read(fmt.Sprintf("main-%d.out", id)); got != "main 2 argument\n" {
		s.t.Errorf("output: %q", got)
	}
	if got := s.read(fmt.Sprintf("main-%d.err", id)); got != "to stderr\n" {
		s.t.Errorf("error output: %q", got)
	}
}

func testLeaderKilled(s *session) {
	before := s.startGatedJob("leader")
	s.Kill("ctld/leader")
	after := s.submit("-o", "after.out", "--wrap", "echo after")
	s.awaitRecord(after, "COMPLETED|0:0")
	s.openGate("leader")
	s.awaitRecord(before, "FAILED|7:0")
	s.Start("")
	if down := s.MustRun(s.dir, "sinfo", "-h", "-N", "-t", "down,drain,no_respond"); down != "" {
		s.t.Errorf("nodes are unavailable after the failover:\n%s", down)
	}
}

func testNodedKilled(s *session) {
	id := s.startGatedJob("noded", "-w", "n2")
	s.Kill("noded/n2")
	s.openGate("noded") // the job exits while noded is down
	s.Start("noded/n2")
	s.awaitRecord(id, "FAILED|7:0")
}

func testPowerLoss(s *session) {
	id := s.startGatedJob("power", "-w", "n3", "--no-requeue")
	requeued := s.startGatedJob("again", "-w", "n3", "--requeue")
	s.Kill("node/n3")
	s.Start("node/n3")
	s.awaitRecord(id, "NODE_FAIL|1:0")
	s.openGate("again")
	s.awaitRecord(requeued, "FAILED|7:0")
	if restarts := s.MustRun(s.dir, "sacct", "-X", "-n", "-P", "-D", "-j", requeued, "-o", "State"); strings.Count(restarts, "\n") != 2 {
		s.t.Errorf("want two attempts of job %s, the first lost with its node:\n%s", requeued, restarts)
	}
}

func testAllControllersKilled(s *session) {
	id := s.startGatedJob("all")
	for _, c := range []string{"ctld/1", "ctld/2", "ctld/3"} {
		s.Kill(c)
	}
	s.openGate("all")
	s.Start("")
	s.awaitRecord(id, "FAILED|7:0")
	s.awaitRecord(s.submit("--wrap", "true", "-o", "/dev/null"), "COMPLETED|0:0")
}

func testShutdown(s *session) {
	s.startGatedJob("last")
	if out, err := s.Muster("dev", "down", "--dir", s.Dir); err != nil {
		s.t.Fatalf("muster dev down: %v\n%s", err, out)
	}
	if left := findProcesses(s.t, s.Dir, s.dir); len(left) > 0 {
		s.t.Errorf("processes are still running:\n%s", strings.Join(left, "\n"))
	}
	if _, err := os.Stat(filepath.Join(s.Dir, "dev.json")); !os.IsNotExist(err) {
		s.t.Errorf("dev.json was not removed: %v", err)
	}
}

// findProcesses returns the command lines of the processes whose arguments mention one of dirs.
func findProcesses(t *testing.T, dirs ...string) []string {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			continue // the process has exited
		}
		line := strings.TrimRight(strings.ReplaceAll(string(text), "\x00", " "), " ")
		for _, dir := range dirs {
			if strings.Contains(line, dir) {
				out = append(out, line)
			}
		}
	}
	return out
}
