package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

// checkpointConfig has the nodes n1 to n3 for the drain tests, and a node for each other test.
const checkpointConfig = `
[timers]
kill_wait = "8s"
[policy]
preempt = "partition_prio"
preempt_mode = "REQUEUE"
[[node]]
names = "n[1-7]"
cpus = 1
memory = 1000
[[partition]]
name = "drain"
nodes = "n[1-3]"
[[partition]]
name = "limit"
nodes = "n4"
[[partition]]
name = "grace"
nodes = "n5"
grace_time = "1h"
[[partition]]
name = "nograce"
nodes = "n[6-7]"
[[partition]]
name = "high"
nodes = "n[5-7]"
priority_tier = 2
`

// savingTask finishes at once in a later attempt. In the first, it logs its signals, waits for its
// checkpoint file and for the file "gate", and exits with $1.
const savingTask = `#!/bin/sh
echo "attempt ${SLURM_RESTART_COUNT:-0} on $SLURMD_NODENAME"
[ -z "$SLURM_RESTART_COUNT" ] || exit 0
trap 'echo USR1 >>signals.$SLURM_PROCID' USR1
trap 'echo TERM >>signals.$SLURM_PROCID' TERM
echo $$ >pid.$SLURM_PROCID
: >signals.$SLURM_PROCID
until [ -e "$MUSTER_CHECKPOINT_FILE" ]; do sleep 0.05; done
cp "$MUSTER_CHECKPOINT_FILE" new.$SLURM_PROCID && mv new.$SLURM_PROCID notice.$SLURM_PROCID
until [ -e gate ] || [ -e gate.$SLURM_PROCID ]; do sleep 0.05; done
exit $1
`

type checkpointNotice struct {
	Reason   string
	Deadline int64
	Node     string
}

// startSavingJob submits a job whose tasks run savingTask, and waits for the first of them.
func (s *session) startSavingJob(status string, args ...string) string {
	s.t.Helper()
	command := "srun --kill-on-bad-exit " + s.script("task", savingTask) + " " + status
	id := s.submit(append(args, "--output=out", "--wrap", command)...)
	s.await("the task runs", func() bool { return s.exists("signals.0") })
	return id
}

// awaitNotice returns the checkpoint file that a task has found.
func (s *session) awaitNotice(task string) checkpointNotice {
	s.t.Helper()
	s.await("task "+task+" is warned", func() bool { return s.exists("notice." + task) })
	var notice checkpointNotice
	if err := json.Unmarshal([]byte(s.read("notice."+task)), &notice); err != nil {
		s.t.Fatal(err)
	}
	return notice
}

// wantWarning checks the reason of the first task's warning, and that its deadline is at most limit away.
func (s *session) wantWarning(reason string, limit time.Duration) {
	s.t.Helper()
	notice := s.awaitNotice("0")
	left := time.Until(time.Unix(notice.Deadline, 0))
	if notice.Reason != reason || left > limit || left < limit-30*time.Second {
		s.t.Errorf("got %+v with %s left, want %s within %s", notice, left, reason, limit)
	}
}

// wantAttempts waits until a job has left the queue, and checks the states of its attempts.
func (s *session) wantAttempts(id, want string) {
	s.t.Helper()
	s.await("job "+id+" has left the queue", func() bool { return s.MustRun(s.dir, "squeue", "-h", "-j", id) == "" })
	got := strings.Join(strings.Fields(s.MustRun(s.dir, "sacct", "-DXnP", "-j", id, "-o", "State")), " ")
	if got != want {
		s.t.Errorf("attempts: got %q, want %q; output:\n%s", got, want, s.read("out"))
	}
}

func (s *session) wantSignals(task, want string) {
	s.t.Helper()
	if got := s.read("signals." + task); got != want {
		s.t.Errorf("task %s received %q, want %q", task, got, want)
	}
}

// withAdmin makes the current user an administrator in a cluster file that has a [policy] table.
func withAdmin(t *testing.T, config string) string {
	return strings.Replace(config, "\n[policy]\n", adminPolicy(t), 1)
}

func TestCheckpoint(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(config, []byte(withAdmin(t, checkpointConfig)), 0o644); err != nil {
		t.Fatal(err)
	}
	c := cluster.Up(t, "--controllers", "1", "--conf", config)
	for name, test := range map[string]func(*session){
		"time limit":                    testCheckpointAtTimeLimit,
		"finished in the grace time":    testCheckpointFinishedInGrace,
		"preemption without grace time": testCheckpointWithoutGrace,
		"drain":                         testCheckpointOnDrain,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(&session{Cluster: c, t: t, dir: t.TempDir()})
		})
	}
}

func testCheckpointAtTimeLimit(s *session) {
	id := s.startSavingJob("75", "-p", "limit", "--time=1", "--checkpoint-signal=none@59")
	s.wantWarning("time_limit", 59*time.Second)
	s.script("gate", "")
	s.wantAttempts(id, "REQUEUED COMPLETED")
	s.wantSignals("0", "")
	if out := s.read("out"); !strings.Contains(out, "attempt 0") || !strings.Contains(out, "attempt 1") {
		s.t.Errorf("the output lacks an attempt:\n%s", out)
	}
}

func testCheckpointFinishedInGrace(s *session) {
	id := s.startSavingJob("0", "-p", "grace", "--checkpoint-signal=none")
	s.submit("-p", "high", "-w", "n5", "--wrap", "true")
	s.wantWarning("preemption", time.Hour)
	s.script("gate", "")
	s.wantAttempts(id, "COMPLETED")
	s.wantSignals("0", "")
}

func testCheckpointWithoutGrace(s *session) {
	id := s.startSavingJob("75", "-p", "nograce", "-N2", "--checkpoint-signal=none")
	s.await("the second task runs", func() bool { return s.exists("signals.1") })
	s.submit("-p", "high", "-w", "n6", "--wrap", "true")
	s.wantWarning("preemption", 8*time.Second)
	s.script("gate", "")
	s.wantAttempts(id, "PREEMPTED COMPLETED")
	s.wantSignals("1", "")
}

// Each task gets one signal although its noded restarts before or after the warning, and a task that has
// saved does not end the other.
func testCheckpointOnDrain(s *session) {
	id := s.startSavingJob("75", "-p", "drain", "-N2", "--checkpoint-signal=USR1", "--on-node-fail=restart-job")
	s.await("the second task runs", func() bool { return s.exists("signals.1") })
	s.Kill("noded/n1")
	s.Start("noded/n1")
	s.MustRun(s.dir, "scontrol", "update", "nodename=n2", "state=drain", "reason=test")
	for _, task := range []string{"0", "1"} {
		if got, want := s.awaitNotice(task), (checkpointNotice{Reason: "drain", Node: "n2"}); got != want {
			s.t.Errorf("task %s got %+v, want %+v", task, got, want)
		}
		s.await("task "+task+" is signaled", func() bool { return s.read("signals."+task) != "" })
	}
	s.script("gate.0", "")
	s.await("the first task has exited", func() bool {
		_, err := os.Stat("/proc/" + strings.TrimSpace(s.read("pid.0")))
		return err != nil
	})
	s.Kill("noded/n2")
	s.Start("noded/n2")
	s.await("the node accepts a signal", func() bool { return s.Run(s.t.Context(), s.dir, "", "scancel", "-s", "URG", id).Code == 0 })
	s.script("gate", "")
	s.wantAttempts(id, "REQUEUED COMPLETED")
	s.wantSignals("0", "USR1\n")
	s.wantSignals("1", "USR1\n")
	if out := s.read("out"); !strings.Contains(out, "attempt 1 on n1") || !strings.Contains(out, "attempt 1 on n3") {
		s.t.Errorf("the job did not restart on n1 and n3:\n%s", out)
	}
}

// A borrower that ignores its warning is killed after kill_wait, which replaces the missing grace time.
func TestCheckpoint_QuotaReclaim(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", s.script("cluster.toml", withAdmin(t, `
[timers]
kill_wait = "2s"
[policy]
reclaim_min_run_time = "0s"
reclaim_grace_time = "0s"
[[node]]
names = "n1"
cpus = 1
memory = 1000
`)))
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	s.MustRun(s.dir, "sacctmgr", "-i", "add", "account", "owner", "GuaranteedTRES=cpu=1")
	s.MustRun(s.dir, "sacctmgr", "-i", "add", "account", "guest")
	s.MustRun(s.dir, "sacctmgr", "-i", "add", "user", me.Username, "Account=owner,guest")
	id := s.startSavingJob("75", "-A", "guest", "--checkpoint-signal=USR1")
	s.submit("-A", "owner", "--wrap", "true")
	s.wantWarning("quota_reclaim", 2*time.Second)
	s.wantAttempts(id, "PREEMPTED COMPLETED")
	if got := s.read("signals.0"); strings.Count(got, "USR1") != 1 {
		t.Errorf("the task received %q, want one USR1", got)
	}
}

// A covered job that is moved to free a node is warned, and restarts on the other node while the owner runs.
func TestCheckpoint_MovedForOwner(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", s.script("cluster.toml", withAdmin(t, `
[policy]
def_mem_per_cpu = "100M"
reclaim_min_run_time = "0s"
reclaim_grace_time = "2s"
[[node]]
names = "n[1-2]"
cpus = 2
memory = 1000
`)))
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	s.MustRun(s.dir, "sacctmgr", "-i", "add", "account", "owner,other", "GuaranteedTRES=cpu=2")
	s.MustRun(s.dir, "sacctmgr", "-i", "add", "user", me.Username, "Account=owner,other")
	id := s.startSavingJob("75", "-A", "other", "--checkpoint-signal=USR1")
	node := strings.TrimSpace(s.MustRun(s.dir, "squeue", "-h", "-j", id, "-o", "%N"))
	owner := s.submit("-A", "owner", "-c", "2", "-w", node, "--wrap", "sleep 600")
	s.wantWarning("quota_reclaim", 2*time.Second)
	s.wantAttempts(id, "PREEMPTED COMPLETED")
	if got := strings.TrimSpace(s.MustRun(s.dir, "squeue", "-h", "-j", owner, "-o", "%T")); got != "RUNNING" {
		t.Errorf("the owner's job is %q, want RUNNING", got)
	}
}

// handlingProgram logs each SIGUSR1, and saves once the file "gate" exists. It installs its
// handler when the file "ready" exists, and finishes at once in a later attempt.
const handlingProgram = `#!/usr/bin/perl
exit if $ENV{SLURM_RESTART_COUNT};
sub await { select(undef, undef, undef, 0.05) until -e $_[0] }
sub append { open(my $f, ">>", $_[0]); print $f $_[1] }
append("started", "");
await("ready");
$SIG{USR1} = sub { append("signals.0", "USR1\n") };
await("signals.0");
await("gate");
print "x" x 100, "\n" for 1 .. $ARGV[0];
append("events", "saved\n");
`

func TestCheckpoint_ReachesProgram(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/usr/bin/perl"); err != nil {
		t.Skip("needs Perl")
	}
	const trap = `trap 'echo trap >>events; kill -USR1 $! 2>/dev/null' USR1; `
	tests := []struct{ name, script, events string }{
		{"without srun", "./program | tee log", "saved\n"},
		{"below a shell", "srun bash -c 'trap true EXIT; ./program; true'", "saved\n"},
		{"trap that ends the script", trap + "./program & wait", "saved\ntrap\n"},
		{"trap in a shell that reads the output", "trap : USR1; while read -r _; do :; done < <(./program 2000)", "saved\n"},
		{"trap above srun", trap + "srun ./program & wait", "saved\ntrap\n"},
	}
	c := cluster.Up(t, "--controllers", "1", "--conf", (&session{t: t, dir: t.TempDir()}).script("cluster.toml", withAdmin(t, `
[policy]
[[node]]
names = "n[1-6]"
cpus = 1
memory = 1000
`)))
	start := func(t *testing.T, node, script string) (*session, string) {
		t.Parallel()
		s := &session{Cluster: c, t: t, dir: t.TempDir()}
		s.script("program", handlingProgram)
		id := s.submit("-w", node, "--time=1", "--checkpoint-signal=USR1@57", "--output=out", s.script("job", "#!/bin/bash\n"+script+"\n"))
		s.await("the program runs", func() bool { return s.exists("started") })
		return s, id
	}
	finish := func(s *session, id, events string) {
		s.script("ready", "")
		s.await("the output names the program", func() bool { return strings.Contains(s.read("out"), "sent SIGUSR1 to program (PID") })
		s.script("gate", "")
		s.wantAttempts(id, "REQUEUED COMPLETED")
		s.wantSignals("0", "USR1\n")
		if got := s.read("events"); got != events {
			s.t.Errorf("got the events %q, want %q", got, events)
		}
	}
	for i, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s, id := start(t, fmt.Sprint("n", i+1), tt.script)
			finish(s, id, tt.events)
		})
	}
	t.Run("late handler", func(t *testing.T) {
		s, id := start(t, "n6", "./program")
		s.await("the output complains", func() bool { return strings.Contains(s.read("out"), "no process on n6 has a handler for SIGUSR1") })
		s.await("muster why complains", func() bool { return strings.Contains(s.MustRun(s.dir, "muster", "why", id), "warning reached nobody") })
		finish(s, id, "saved\n")
	})
}
