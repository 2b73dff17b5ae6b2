package smoke

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

func TestCluster(t *testing.T) {
	c := cluster.Up(t, "--controllers=3", "--nodes=3", "--cpus=4", "--mem=4000", "--gres=gpu:2")
	for _, test := range []struct {
		name string
		run  func(*user)
	}{
		{"batch job", testBatchJob},
		{"steps", testSteps},
		{"array and dependency", testArray},
		{"GPUs", testGPUs},
		{"accounting", testAccounting},
		{"leader failover", testFailover},
		{"recovery on a spare", testRecovery}, // last, because its GPU stays broken
	} {
		passed := t.Run(test.name, func(t *testing.T) {
			u := &user{t: t, cluster: c.For(t), dir: t.TempDir()}
			test.run(u)
			u.await("", "squeue", "--noheader")
		})
		if !passed {
			return // its jobs would block the next test
		}
	}
}

func testBatchJob(u *user) {
	u.write("job.sh", `#!/bin/sh
#SBATCH --job-name=hello --ntasks=2 --output=%x-%j.out
echo "$SLURM_JOB_NAME $SLURM_NTASKS $1"
exit 3
`)
	id := u.submit("job.sh", "argument")
	u.awaitRecords(id, "State,ExitCode", "FAILED|3:0")
	u.awaitLines("hello-"+id+".out", "hello 2 argument")
}

func testSteps(u *user) {
	id := u.submit("-w", "n[1-2]", "-n4", "--ntasks-per-node=2", "-o", "out", "--wrap", "srun --label printenv SLURMD_NODENAME")
	u.awaitLines("out", "0: n1", "1: n1", "2: n2", "3: n2")
	u.await("COMPLETED|4", "sacct", "-nP", "-j", id+".0", "-o", "State,NTasks")

	ctx, cancel := context.WithTimeout(u.t.Context(), poll.Timeout)
	defer cancel()
	got := u.cluster.Run(ctx, u.dir, "input\n", "srun", "-N2", "sh", "-c", "cat; exit 5")
	if got.Stdout != "input\ninput\n" || got.Code != 5 {
		u.t.Errorf("srun: got %+v, want the input from both tasks and exit code 5", got)
	}
}

func testArray(u *user) {
	array := u.submit("--hold", "--array=1-5:2", "-o", "part-%a", "--wrap", "echo task $SLURM_ARRAY_TASK_ID")
	merge := u.submit("--dependency=afterok:"+array, "-o", "merged", "--wrap", "cat part-*")
	u.await("PENDING Dependency", "squeue", "-h", "-j", merge, "-o", "%T %r")
	u.run("scontrol", "release", array)
	u.awaitLines("merged", "task 1", "task 3", "task 5")
	u.awaitRecords(array, "State", "COMPLETED", "COMPLETED", "COMPLETED")
}

func testGPUs(u *user) {
	submit := func(output string) string {
		return u.submit("-w", "n1", "--gpus=1", "--mem=100", "-o", output, "--wrap", "echo $SLURM_JOB_GPUS; sleep 600")
	}
	first := submit("first")
	u.awaitLines("first", "0")
	second := submit("second")
	u.awaitLines("second", "1")
	third := submit("third")
	u.await("PENDING Resources", "squeue", "-h", "-j", third, "-o", "%T %r")

	u.run("scancel", second)
	u.awaitLines("third", "1")
	u.run("scancel", first, third)
}

func testAccounting(u *user) {
	u.run("sacctmgr", "-i", "add", "account", "lab")
	u.run("sacctmgr", "-i", "add", "user", u.run("srun", "printenv", "SLURM_JOB_USER"), "account=lab")
	id := u.submit("--account=lab", "-c3", "--gpus=2", "--wrap", "sleep 1")
	u.awaitRecords(id, "Account,State,AllocCPUS", "lab|COMPLETED|3")
	seconds, err := strconv.Atoi(u.run("sacct", "-nXP", "-j", id, "-o", "ElapsedRaw"))
	if err != nil || seconds < 1 {
		u.t.Fatalf("the job ran for %d seconds (error: %v), want at least 1", seconds, err)
	}
	u.await(fmt.Sprintf("cpu|%d\ngres/gpu|%d", 3*seconds, 2*seconds), "sreport", "-nP", "-t", "seconds", "--tres=cpu,gres/gpu",
		"cluster", "UserUtilizationByAccount", "accounts=lab", "start=now-2hours", "end=now+2hours", "format=TRESName,Used")
}

func testFailover(u *user) {
	running := u.submit("-o", "out", "--wrap", "srun sh -c 'echo before; until [ -e gate ]; do sleep 0.1; done; echo after'")
	held := u.submit("--hold", "--wrap", "true")
	u.awaitLines("out", "before")

	leader := u.cluster.Leader()
	u.cluster.Kill("ctld/leader")
	later := u.submit("--wrap", "true")
	if u.cluster.Leader() == leader {
		u.t.Errorf("%s is still the leader after it was killed", leader)
	}
	u.run("scontrol", "release", held)
	u.write("gate", "")
	u.awaitLines("out", "after", "before")
	for _, id := range []string{running, held, later} {
		u.awaitRecords(id, "State,Restarts", "COMPLETED|0")
	}
	u.cluster.Start("")
}

func testRecovery(u *user) {
	u.write("train.sh", `#!/bin/sh
#SBATCH --nodes=2 --gpus-per-node=2 --spare-nodes=1 --on-node-fail=restart-job
srun sh -c 'echo $SLURM_PROCID $SLURMD_NODENAME >> attempt-${SLURM_RESTART_COUNT:-0}; [ "$SLURM_RESTART_COUNT" ] || sleep 600'
`)
	id := u.submit("train.sh")
	u.awaitLines("attempt-0", "0 n1", "1 n2")
	u.cluster.Fault("n2", "--gpu", "0", "gpu-lost")
	u.awaitLines("attempt-1", "0 n1", "1 n3")
	u.awaitRecords(id, "State,NodeList", "NODE_FAIL|n[1-2]", "COMPLETED|n[1,3]")
}

// user runs commands in a working directory, to which file names are relative. Its methods fail t on error.
type user struct {
	t       *testing.T
	cluster *cluster.Cluster
	dir     string
}

func (u *user) run(name string, args ...string) string {
	u.t.Helper()
	return strings.TrimSpace(u.cluster.MustRun(u.dir, name, args...))
}

// submit runs sbatch and returns the job ID.
func (u *user) submit(args ...string) string {
	u.t.Helper()
	return u.run("sbatch", append([]string{"--parsable"}, args...)...)
}

func (u *user) write(name, text string) {
	u.t.Helper()
	if err := os.WriteFile(filepath.Join(u.dir, name), []byte(text), 0o644); err != nil {
		u.t.Fatal(err)
	}
}

// await repeats a command until it prints want.
func (u *user) await(want, name string, args ...string) {
	u.t.Helper()
	var got string
	matches := func() bool {
		got = u.run(name, args...)
		return got == want
	}
	if !poll.Happens(poll.Timeout, matches) {
		u.t.Fatalf("%s %s: got %q, want %q", name, strings.Join(args, " "), got, want)
	}
}

// awaitRecords waits until sacct shows the given fields of all attempts of a job as want.
func (u *user) awaitRecords(id, fields string, want ...string) {
	u.t.Helper()
	u.await(strings.Join(want, "\n"), "sacct", "-nXP", "--duplicates", "-j", id, "-o", fields)
}

// awaitLines waits until the sorted lines of a file are want.
func (u *user) awaitLines(name string, want ...string) {
	u.t.Helper()
	var text []byte
	var err error
	matches := func() bool {
		text, err = os.ReadFile(filepath.Join(u.dir, name))
		return slices.Equal(slices.Sorted(strings.SplitSeq(strings.TrimSpace(string(text)), "\n")), want)
	}
	if !poll.Happens(poll.Timeout, matches) {
		u.t.Fatalf("file %s: got %q (error: %v), want the lines %q", name, text, err, want)
	}
}
