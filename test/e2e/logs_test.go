package e2e

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

const logsConfig = `
[[node]]
names = "n[1-2]"
cpus = 4
memory = 1000
[policy]
administrators = [%q]
[timers]
min_job_age = "2s"
`

// logsSite is a cluster whose jobs soon leave the controllers' memory, with an ordinary user.
type logsSite struct {
	*cluster.Cluster
	dir, user string
}

func (s *logsSite) run(t *testing.T, name string, args ...string) string {
	t.Helper()
	return s.RunAs(t, s.user, s.dir, name, args...)
}

// finish waits until a job has left the controllers' memory.
func (s *logsSite) finish(t *testing.T, id string) string {
	t.Helper()
	poll.UntilWithin(t, 2*time.Minute, "job "+id+" to be purged", func() bool {
		return s.Run(t.Context(), s.dir, "", "scontrol", "show", "job", id).Code != 0
	})
	return id
}

func (s *logsSite) sbatch(t *testing.T, args ...string) string {
	t.Helper()
	return s.run(t, "sbatch", append([]string{"--parsable", "--mem=50"}, args...)...)
}

// expect runs a shell command in which $JOB is a job ID, and compares its output without the directory.
func (s *logsSite) expect(t *testing.T, id, command, want string) {
	t.Helper()
	got := strings.ReplaceAll(s.run(t, "/bin/sh", "-c", "JOB="+id+"; exec 2>&1; "+command), s.dir+"/", "")
	if want = strings.ReplaceAll(want, "$JOB", id); got != want {
		t.Errorf("%s:\n got %q\nwant %q", command, got, want)
	}
}

func TestLogsAndRerun(t *testing.T) {
	t.Parallel()
	s := &logsSite{dir: cluster.SharedDir(t), user: cluster.OrdinaryUser(t)}
	config := filepath.Join(s.dir, "cluster.toml")
	if err := os.WriteFile(config, fmt.Appendf(nil, logsConfig, s.user), 0o644); err != nil {
		t.Fatal(err)
	}
	s.Cluster = cluster.Up(t, "--controllers", "3", "--conf", config)

	steps := s.sbatch(t, "-Jboom", "-N2", "--ntasks-per-node=2", "-o", "out", "-e", "err", "--wrap", `echo 1; echo 2; echo oops >&2
		srun -n1 -N1 --ntasks-per-node=1 -o %x.log echo boom; scontrol update job=$SLURM_JOB_ID name=renamed
		srun -m cyclic -o task-%t-%N printenv SLURM_PROCID
		srun -n2 --ntasks-per-node=1 -o node-%n printenv SLURMD_NODENAME`)
	het := s.sbatch(t, "-n1", ":", "-n2", "--mem=50", "--wrap", "echo script; srun -o het-%t printenv SLURM_PROCID : -o het-%t printenv SLURM_PROCID")
	named := s.sbatch(t, "-n1", "--wrap", `mkdir p%tq 'p\q'; srun -o a-%a-%b echo 0; SLURM_JOB_NAME=other srun -o x-%x-%t echo 1
		(cd p%tq; srun -o s echo 2); cd 'p\q'; srun -o s%j echo 3`)
	hostile := s.sbatch(t, "--wrap", `printf '\033]52;c;eA==\007\033[6n\033[31mred\033[0m\377\n'`)
	array := s.run(t, "/usr/bin/env", "KEPT=kept", "SBATCH_JOB_NAME=from-variable", "sbatch", "--parsable", "--mem=50", "--array=0-3%2", "--wrap",
		"echo $SLURM_ARRAY_TASK_ID/$SLURM_ARRAY_TASK_COUNT $KEPT $SLURM_JOB_NAME $SLURM_MEM_PER_NODE; [ -e fixed ] || exit $((SLURM_ARRAY_TASK_ID % 2))")

	t.Run("all files of a job that has left the memory", func(t *testing.T) {
		s.finish(t, steps)
		s.expect(t, steps, "muster logs $JOB", "==> stdout: out <==\n1\n2\n==> stderr: err <==\noops\n==> 0.stdout: boom.log <==\nboom\n"+
			"==> 1.stdout.0: task-0-n1 <==\n0\n==> 1.stdout.1: task-1-n2 <==\n1\n==> 1.stdout.2: task-2-n1 <==\n2\n==> 1.stdout.3: task-3-n2 <==\n3\n"+
			"==> 2.stdout.0: node-0 <==\nn1\n==> 2.stdout.1: node-1 <==\nn2")
		s.expect(t, steps, "muster logs $JOB --file stdout --tail 1; muster logs $JOB --file 1.stdout.3", "2\n3")
		s.expect(t, steps, "muster logs $JOB --list --file 2 | cut -c1-24", "NAME        BYTES  NODE \n2.stdout.0  3      n1   \n2.stdout.1  3      n2")
		s.expect(t, steps, "touch -d '1 hour' out; muster logs $JOB --file stdout", "muster: out was modified after job $JOB ended, so it may hold another job's output\n1\n2")
		s.expect(t, steps, "rm err; muster logs $JOB --file stderr; echo $?", "muster: err does not exist on node n1\nmuster: some output of job $JOB could not be shown\n1")
	})
	t.Run("file names with srun's own values and directory", func(t *testing.T) {
		s.expect(t, s.finish(t, named), "muster logs $JOB", "==> 0.stdout: a-0-0 <==\n0\n==> 1.stdout.0: x-other-0 <==\n1\n"+
			"==> 2.stdout: p%tq/s <==\n2\n==> 3.stdout: p\\q/s$JOB <==\n3")
	})
	t.Run("heterogeneous job", func(t *testing.T) {
		s.expect(t, s.finish(t, het), "muster logs $JOB+1", "==> stdout: slurm-$JOB.out <==\nscript\n==> 0.stdout.0: het-0 <==\n0\n"+
			"==> 0+1.stdout.0: het-1 <==\n1\n==> 0+1.stdout.1: het-2 <==\n2")
	})
	t.Run("control sequences", func(t *testing.T) {
		s.expect(t, s.finish(t, hostile), "muster logs $JOB; muster logs --raw $JOB | cmp - slurm-$JOB.out", "\x1b[31mred\x1b[0m\ufffd")
	})
	t.Run("rerun the failures of an array that has left the memory", func(t *testing.T) {
		s.finish(t, array)
		s.expect(t, array, "muster why $JOB | grep -o -e '^Array.*' -e '--array=.*' -e 'muster rerun.*--failed'", "Array $JOB has ended: 2 of 4 tasks failed.\n--array=1,3\nmuster rerun $JOB --failed")
		again := s.run(t, "/bin/sh", "-c", "touch fixed; cd /; muster rerun --failed --parsable "+array+" -- --mem=60")
		s.expect(t, s.finish(t, again), "cat slurm-${JOB}_*.out", "1/4 kept from-variable 60\n3/4 kept from-variable 60")
		s.expect(t, again, "muster logs ${JOB}_3; muster rerun --failed $JOB; echo $?", "3/4 kept from-variable 60\nmuster: array $JOB has no failed tasks\n1")
		s.expect(t, again, "muster rerun --tasks=2 $JOB; muster rerun --tasks=3 --json $JOB -- --hold --mem-per-cpu=50 | tr -d '0-9 \n'",
			"muster: array $JOB has no task 2; its tasks are 1,3\n"+`{"id":"","warnings":[]}`)
	})
	t.Run("tail of ten gigabytes", func(t *testing.T) {
		id := s.sbatch(t, "-o", "huge", "--open-mode=append", "--wrap", "truncate -s 10G huge; seq 100000")
		s.expect(t, s.finish(t, id), "muster logs --tail=99999 $JOB | sed -n '1p;$p'; muster logs --tail=999999 --raw $JOB | wc -c | cut -c1-3", "2\n100000\n168")
	})
	t.Run("follow", func(t *testing.T) { testFollow(t, s) })
}

// Following survives truncation, a requeue and the loss of the leader, and ends with the job.
func testFollow(t *testing.T, s *logsSite) {
	id := s.sbatch(t, "--hold", "--requeue", "--open-mode=truncate", "-o", "follow.out", "--wrap",
		`echo "attempt ${SLURM_RESTART_COUNT:-0} $(printf %${SLURM_RESTART_COUNT:-0}0s | tr ' ' .)"; until [ -e end ]; do sleep 0.1; done; echo last`)
	cmd := exec.CommandContext(t.Context(), filepath.Join(cluster.BinDir(t), "muster"), "logs", "-f", id)
	cmd.Env = s.Env()
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer time.AfterFunc(3*time.Minute, func() { cmd.Process.Kill() }).Stop()
	lines := bufio.NewScanner(stdout)
	expect := func(want string) {
		t.Helper()
		for lines.Scan() && strings.Contains(lines.Text(), "*** JOB") { // the notice of the requeue
		}
		if lines.Text() != want {
			t.Fatalf("got the line %q, want %q", lines.Text(), want)
		}
	}
	s.run(t, "scontrol", "release", id)
	expect("attempt 0 ")
	s.run(t, "/bin/sh", "-c", "echo short > follow.out")
	expect("short")
	s.run(t, "/bin/sh", "-c", "echo equal 1<> follow.out") // the size never changes
	expect("equal")
	s.run(t, "scontrol", "requeue", id)
	poll.UntilWithin(t, time.Minute, "the requeue", func() bool {
		return s.Run(t.Context(), s.dir, "", "scontrol", "update", "job="+id, "StartTime=now").Code == 0 && s.run(t, "squeue", "-hj", id, "-o%T") != "COMPLETING"
	})
	expect("attempt 1 ..........") // longer than what it replaces
	s.Kill("ctld/leader")
	s.run(t, "/bin/sh", "-c", "touch end")
	expect("last")
	expect("")
	if err := cmd.Wait(); err != nil {
		t.Errorf("muster logs -f: %v", err)
	}
}
