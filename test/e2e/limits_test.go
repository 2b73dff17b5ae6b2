package e2e

import (
	"fmt"
	"os"
	osuser "os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"muster/test/cluster"
)

// limited is a cluster of one node that holds jobs to the limits of accounts, where who runs
// the test is a user of the account lab.
func limited(t *testing.T, prepare func(dir string), conf string) *site {
	s := &site{t: t, dir: t.TempDir()}
	if err := os.Chmod(s.dir, 0o777); err != nil {
		t.Fatal(err)
	}
	s.Cluster = cluster.UpOn(t, prepare, "--conf", s.script("cluster.toml", `
[[node]]
names = "n1"
cpus = 4
memory = 4000
[[partition]]
name = "main"
default = true
`+administrator(t)+"enforce = [\"limits\"]\n"+conf))
	me, err := osuser.Current()
	if err != nil {
		t.Fatal(err)
	}
	s.Good(s.dir, "sacctmgr", "-i", "add", "account", "lab")
	s.Good(s.dir, "sacctmgr", "-i", "add", "user", me.Username, "account=lab")
	return s
}

// Jobs of an account that has used all that it may are ended, and no others start.
func TestRunningJobsEndAtTheLimitOfTheirAccount(t *testing.T) {
	s := limited(t, func(string) {}, "[priority]\ncalc_period = \"1s\"\n")
	s.Good(s.dir, "sacctmgr", "-i", "modify", "account", "lab", "set", "GrpTRESMins=cpu=1")
	id := s.submit("-Alab", "-n4", "--wrap", "sleep 300") // 60 CPU seconds are over in 15 s
	next := s.submit("-Alab", "--wrap", "true")
	s.awaitRecord(id, "TIMEOUT|0:0")
	ran := strings.TrimSpace(s.Good(s.dir, "sacct", "-nXj", id, "-o", "elapsedraw"))
	if n, err := strconv.Atoi(ran); err != nil || n < 15 {
		t.Errorf("the job ran for %s s, want at least 15", ran)
	}
	s.await("the reason of the next job", func() bool {
		return strings.TrimSpace(s.Good(s.dir, "squeue", "-ho%r", "-j", next)) == "AssocGrpCPUMinutesLimit"
	})
}

// What nodes consume is in the records of jobs and in reports, and limits hold for it.
func TestEnergyIsShownAndLimited(t *testing.T) {
	sys := t.TempDir()
	zone := filepath.Join(sys, "class/powercap/intel-rapl:0")
	if err := os.MkdirAll(zone, 0o755); err != nil {
		t.Fatal(err)
	}
	count := func(microjoules string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(zone, "energy_uj"), []byte(microjoules), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	count("5000000")
	if err := os.WriteFile(filepath.Join(zone, "name"), []byte("package-0\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	s := limited(t, func(dir string) {
		node := filepath.Join(dir, "noded/n1")
		if err := os.MkdirAll(node, 0o700); err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprintf(`{"sockets":1,"cores_per_socket":4,"threads":1,"memory_mb":4000,"counters":%q}`, sys)
		if err := os.WriteFile(filepath.Join(node, "declare.json"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}, "")
	s.Good(s.dir, "sacctmgr", "-i", "modify", "account", "lab", "set", "GrpTRESMins=energy=25") // 1500 J
	id := s.running("job", "-Alab")
	count("1505000000")
	s.open("job")
	s.awaitRecord(id, "FAILED|7:0")
	if got, want := s.Good(s.dir, "sacct", "-nPXj", id, "-o", "consumedenergy,consumedenergyraw,alloctres"), "1.50K|1500|billing=1,cpu=1,energy=1500,mem=4000M,node=1\n"; got != want {
		t.Errorf("sacct: %q, want %q", got, want)
	}
	next := s.submit("-Alab", "--wrap", "true")
	s.await("the reason of the next job", func() bool {
		return strings.TrimSpace(s.Good(s.dir, "squeue", "-ho%r", "-j", next)) == "AssocGrpEnergyMinutes"
	})
	if out := s.Good(s.dir, "sreport", "-nPT", "energy", "-t", "seconds", "cluster", "AccountUtilizationByUser", "start=now-1hour", "end=now+1hour", "accounts=lab"); !strings.Contains(out, "|lab|||energy|1500") {
		t.Errorf("sreport: %q", out)
	}
	if o := s.Run(t.Context(), s.dir, "", "sacctmgr", "-i", "modify", "account", "lab", "set", "GrpTRES=energy=5"); o.Code == 0 || !strings.Contains(o.Stderr+o.Stdout, "only GrpTRESMins") {
		t.Errorf("a limit on energy that nobody can know: %+v", o)
	}
}

// A waiting job that named no time limit has the MaxWall of now, not that of its submit; one
// that named a limit keeps it, and waits if that is too long.
func TestTimeLimitsOfWaitingJobsFollowMaxWall(t *testing.T) {
	s := limited(t, func(string) {}, "")
	set := func(line string) {
		t.Helper()
		s.Good(s.dir, "sacctmgr", append([]string{"-i", "modify"}, strings.Fields(line)...)...)
	}
	set("account lab set maxwall=60")
	none := s.submit("-Alab", "-H", "--wrap", "true")
	own := s.submit("-Alab", "-H", "-t50", "--wrap", "true")
	has := func(want string) {
		t.Helper()
		s.await("the limits "+want, func() bool {
			return strings.Join(strings.Fields(s.Good(s.dir, "squeue", "-hSi", "-j", none+","+own, "-o%l")), " ") == want
		})
	}
	has("1:00:00 50:00")
	set("account lab set maxwall=20")
	has("20:00 50:00")
	s.Good(s.dir, "scontrol", "release", none, own)
	s.awaitRecord(none, "COMPLETED|0:0")
	s.await("the reason of the other one", func() bool {
		return strings.TrimSpace(s.Good(s.dir, "squeue", "-ho%r", "-j", own)) == "AssocMaxWallDurationPerJobLimit"
	})
	set("account lab set maxwall=-1")
	s.awaitRecord(own, "COMPLETED|0:0")
}

// A job that made room for another one does not take the room again, though it was submitted
// before it and comes first in the queue.
func TestADisplacedJobLetsTheOtherRun(t *testing.T) {
	s := limited(t, func(string) {}, "preempt = \"qos\"\n")
	for _, line := range []string{"add qos low", "add qos high preempt=low", "modify account lab set qos+=low,high"} {
		s.Good(s.dir, "sacctmgr", append([]string{"-i"}, strings.Fields(line)...)...)
	}
	low := s.submit("-Alab", "-qlow", "--requeue", "--exclusive", "--wrap", "sleep 300")
	state := func(id string) string { return strings.TrimSpace(s.Good(s.dir, "squeue", "-ho%T", "-j", id)) }
	s.await("the first job runs", func() bool { return state(low) == "RUNNING" })
	high := s.submit("-Alab", "-qhigh", "--exclusive", "--wrap", "true")
	s.awaitRecord(high, "COMPLETED|0:0")
	if got := strings.TrimSpace(s.Good(s.dir, "squeue", "-ho%T|%r", "-j", low)); got != "PENDING|BeginTime" {
		t.Errorf("the job that made room is %s", got)
	}
	if n := strings.TrimSpace(s.Good(s.dir, "sacct", "-nXPD", "-j", low, "-o", "restarts")); strings.Count(n, "\n") != 1 {
		t.Errorf("it was displaced more than once: attempts %q", n)
	}
}
