package e2e

import (
	"fmt"
	"os"
	osuser "os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// newLimitsSession starts a one-node cluster that enforces accounting limits and adds the current
// user to the account "lab". conf is appended to the [policy] table of cluster.toml.
func newLimitsSession(t *testing.T, prepare func(dir string), conf string) *session {
	s := &session{t: t, dir: t.TempDir()}
	if err := os.Chmod(s.dir, 0o777); err != nil {
		t.Fatal(err)
	}
	s.Cluster = cluster.UpWithSetup(t, prepare, "--conf", s.script("cluster.toml", `
[[node]]
names = "n1"
cpus = 4
memory = 4000
[[partition]]
name = "main"
default = true
`+adminPolicy(t)+"enforce = [\"limits\"]\n"+conf))
	me, err := osuser.Current()
	if err != nil {
		t.Fatal(err)
	}
	s.MustRun(s.dir, "sacctmgr", "-i", "add", "account", "lab")
	s.MustRun(s.dir, "sacctmgr", "-i", "add", "user", me.Username, "account=lab")
	return s
}

// Once an account reaches GrpTRESMins, its running jobs are terminated and no others start.
func TestLimits_GrpTRESMinsEndsRunningJobs(t *testing.T) {
	t.Parallel()
	s := newLimitsSession(t, func(string) {}, "[priority]\ncalc_period = \"1s\"\n")
	s.MustRun(s.dir, "sacctmgr", "-i", "modify", "account", "lab", "set", "GrpTRESMins=cpu=1")
	id := s.submit("-Alab", "-n4", "--wrap", "sleep 300") // four CPUs use up 60 CPU seconds in 15 s
	next := s.submit("-Alab", "--wrap", "true")
	s.awaitRecord(id, "TIMEOUT|0:0")
	ran := strings.TrimSpace(s.MustRun(s.dir, "sacct", "-nXj", id, "-o", "elapsedraw"))
	if n, err := strconv.Atoi(ran); err != nil || n < 15 {
		t.Errorf("the job ran for %s s, want at least 15", ran)
	}
	s.await("the next job is pending on the limit", func() bool {
		return strings.TrimSpace(s.MustRun(s.dir, "squeue", "-ho%r", "-j", next)) == "AssocGrpCPUMinutesLimit"
	})
}

// Energy consumption appears in job records and reports, and counts against limits.
func TestEnergy_ReportedAndLimited(t *testing.T) {
	t.Parallel()
	sys := t.TempDir()
	zone := filepath.Join(sys, "class/powercap/intel-rapl:0")
	if err := os.MkdirAll(zone, 0o755); err != nil {
		t.Fatal(err)
	}
	setCounter := func(microjoules string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(zone, "energy_uj"), []byte(microjoules), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	setCounter("5000000")
	if err := os.WriteFile(filepath.Join(zone, "name"), []byte("package-0\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	s := newLimitsSession(t, func(dir string) {
		node := filepath.Join(dir, "noded/n1")
		if err := os.MkdirAll(node, 0o700); err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprintf(`{"sockets":1,"cores_per_socket":4,"threads":1,"memory_mb":4000,"counters":%q}`, sys)
		if err := os.WriteFile(filepath.Join(node, "declare.json"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}, "")
	s.MustRun(s.dir, "sacctmgr", "-i", "modify", "account", "lab", "set", "GrpTRESMins=energy=25") // 1500 J
	id := s.startGatedJob("job", "-Alab")
	setCounter("1505000000")
	s.openGate("job")
	s.awaitRecord(id, "FAILED|7:0")
	if got, want := s.MustRun(s.dir, "sacct", "-nPXj", id, "-o", "consumedenergy,consumedenergyraw,alloctres"), "1.50K|1500|billing=1,cpu=1,energy=1500,mem=950M,node=1\n"; got != want {
		t.Errorf("sacct: %q, want %q", got, want)
	}
	next := s.submit("-Alab", "--wrap", "true")
	s.await("the next job is pending on the limit", func() bool {
		return strings.TrimSpace(s.MustRun(s.dir, "squeue", "-ho%r", "-j", next)) == "AssocGrpEnergyMinutes"
	})
	if out := s.MustRun(s.dir, "sreport", "-nPT", "energy", "-t", "seconds", "cluster", "AccountUtilizationByUser", "start=now-1hour", "end=now+1hour", "accounts=lab"); !strings.Contains(out, "|lab|||energy|1500") {
		t.Errorf("sreport: %q", out)
	}
	if o := s.Run(t.Context(), s.dir, "", "sacctmgr", "-i", "modify", "account", "lab", "set", "GrpTRES=energy=5"); o.Code == 0 || !strings.Contains(o.Stderr+o.Stdout, "only GrpTRESMins") {
		t.Errorf("want GrpTRES=energy to be rejected, got %+v", o)
	}
}

// A pending job without an explicit time limit follows the current MaxWall, not the value at
// submission. A job with an explicit limit keeps it, and stays pending while it exceeds MaxWall.
func TestLimits_PendingJobsFollowMaxWall(t *testing.T) {
	t.Parallel()
	s := newLimitsSession(t, func(string) {}, "")
	set := func(line string) {
		t.Helper()
		s.MustRun(s.dir, "sacctmgr", append([]string{"-i", "modify"}, strings.Fields(line)...)...)
	}
	set("account lab set maxwall=60")
	implicit := s.submit("-Alab", "-H", "--wrap", "true")
	explicit := s.submit("-Alab", "-H", "-t50", "--wrap", "true")
	awaitLimits := func(want string) {
		t.Helper()
		s.await("the time limits are "+want, func() bool {
			return strings.Join(strings.Fields(s.MustRun(s.dir, "squeue", "-hSi", "-j", implicit+","+explicit, "-o%l")), " ") == want
		})
	}
	awaitLimits("1:00:00 50:00")
	set("account lab set maxwall=20")
	awaitLimits("20:00 50:00")
	s.MustRun(s.dir, "scontrol", "release", implicit, explicit)
	s.awaitRecord(implicit, "COMPLETED|0:0")
	s.await("the job with an explicit limit is pending on MaxWall", func() bool {
		return strings.TrimSpace(s.MustRun(s.dir, "squeue", "-ho%r", "-j", explicit)) == "AssocMaxWallDurationPerJobLimit"
	})
	set("account lab set maxwall=-1")
	s.awaitRecord(explicit, "COMPLETED|0:0")
}

// A preempted and requeued job must not take its resources back from the preemptor, although it
// was submitted earlier and is first in the queue.
func TestPreempt_RequeuedJobYields(t *testing.T) {
	t.Parallel()
	s := newLimitsSession(t, func(string) {}, "preempt = \"qos\"\n")
	for _, line := range []string{"add qos low", "add qos high preempt=low", "modify account lab set qos+=low,high"} {
		s.MustRun(s.dir, "sacctmgr", append([]string{"-i"}, strings.Fields(line)...)...)
	}
	low := s.submit("-Alab", "-qlow", "--requeue", "--exclusive", "-olow.out", "--open-mode=append", "--wrap", "echo started; sleep 300")
	state := func(id string) string { return strings.TrimSpace(s.MustRun(s.dir, "squeue", "-ho%T", "-j", id)) }
	s.await("the first job runs", func() bool { return s.fileSize("low.out") > 0 })
	high := s.submit("-Alab", "-qhigh", "--exclusive", "--wrap", "true")
	s.awaitRecord(high, "COMPLETED|0:0")
	s.await("the preempted job runs again", func() bool { return state(low) == "RUNNING" })
	want := "preempted for job " + high
	if got := s.MustRun(s.dir, "sacct", "-nXPD", "-j", low, "-o", "state,systemcomment"); got != "PREEMPTED|"+want+"\nRUNNING|\n" {
		t.Errorf("sacct prints %q, want only the first attempt %s", got, want)
	}
	if got := s.MustRun(s.dir, "scontrol", "show", "job", low); !strings.Contains(got, "PreemptedBy="+high+" ") {
		t.Errorf("scontrol does not name job %s:\n%s", high, got)
	}
	if got := s.read("low.out"); !strings.Contains(got, want) {
		t.Errorf("the job's output is %q, want it to contain %q", got, want)
	}
	if n := strings.TrimSpace(s.MustRun(s.dir, "sacct", "-nXPD", "-j", low, "-o", "restarts")); strings.Count(n, "\n") != 1 {
		t.Errorf("job was not preempted exactly once: attempts %q", n)
	}
}

// A borrower is warned, uses its grace time, gives way to the owner of a guarantee, and runs again.
func TestGuarantee_ReclaimsFromBorrower(t *testing.T) {
	t.Parallel()
	s := newLimitsSession(t, func(string) {}, "reclaim_min_run_time = 0\nreclaim_grace_time = \"2s\"\nsend_user_signal = true\n")
	me, err := osuser.Current()
	if err != nil {
		t.Fatal(err)
	}
	s.MustRun(s.dir, "sacctmgr", "-i", "add", "account", "owner", "GuaranteedTRES=cpu=4")
	s.MustRun(s.dir, "sacctmgr", "-i", "add", "user", me.Username, "account=owner")
	const script = "trap 'echo warned' USR1; echo started; while :; do sleep 300 & wait; done"
	s.submit("-Alab", "-n4", "--signal=B:USR1", "-oborrower.out", "--open-mode=append", "--wrap", script)
	s.await("the borrower runs", func() bool { return s.fileSize("borrower.out") > 0 })

	owner := s.submit("-Aowner", "--wrap", "true")
	s.awaitRecord(owner, "COMPLETED|0:0")
	var output string
	s.await("the borrower runs again", func() bool {
		output = s.read("borrower.out")
		return strings.Count(output, "started") == 2
	})
	for _, want := range []string{"preempted for job " + owner + ", which reclaimed borrowed resources", "warned", "DUE TO PREEMPTION"} {
		if !strings.Contains(output, want) {
			t.Errorf("the borrower's output is %q, want it to contain %q", output, want)
		}
	}
}
