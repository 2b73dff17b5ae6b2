//go:build full

package e2e

import (
	"strconv"
	"strings"
	"syscall"
	"testing"

	"muster/test/framework/cluster"
)

// signalObserver logs the signals that it receives in the file $1. A call with more arguments runs
// them as its child.
const signalObserver = `#!/bin/sh
log=$1
shift
for name in USR1 USR2 TERM; do trap "echo $name >>$log" $name; done
trap "echo mark >>$log" URG
[ $# = 0 ] || "$@" &
echo $$ >$log.pid
: >>$log
sleep 1000 &
while :; do wait $!; done
`

// No signal is lost or repeated, or reaches a child, when noded restarts between the warning, the
// start of the grace time and the termination of a job. Run by an ordinary user, the test covers
// nodes without cgroups.
func TestSignals_SurviveNodedRestarts(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", s.script("cluster.toml", `
[timers]
kill_wait = "1h"
[policy]
preempt = "partition_prio"
preempt_mode = "CANCEL"
[[node]]
names = "n1"
cpus = 1
memory = 1000
[[partition]]
name = "low"
grace_time = "1h"
[[partition]]
name = "high"
priority_tier = 2
`))
	observer := s.script("observer", signalObserver)
	id := s.submit("-t600", "--signal=USR1@7200", "--wrap", strings.ReplaceAll("@ child & exec @ shell srun @ task @ worker", "@", observer))
	s.await("the observers run", func() bool { return s.exists("shell") && s.exists("child") && s.exists("task") && s.exists("worker") })
	want := map[string]string{"shell": "", "child": "", "task": "", "worker": ""}
	kill := func(name string, sig syscall.Signal) {
		t.Helper()
		pid, err := strconv.Atoi(strings.TrimSpace(s.read(name + ".pid")))
		if err == nil {
			err = syscall.Kill(pid, sig)
		}
		if err != nil {
			t.Fatalf("signal %s: %v", name, err)
		}
	}
	// check waits for the expected signals. A mark then shows that each observer has logged
	// everything that was sent before it.
	check := func(event string) {
		t.Helper()
		for name := range want {
			s.await(name+" is signaled on "+event, func() bool { return len(s.read(name)) >= len(want[name]) })
		}
		for name := range want {
			kill(name, syscall.SIGURG)
			want[name] += "mark\n"
			s.await(name+" logs the mark", func() bool { return strings.Count(s.read(name), "mark") == strings.Count(want[name], "mark") })
			if got := s.read(name); got != want[name] {
				t.Fatalf("after %s, %s has received %q, want %q", event, name, got, want[name])
			}
		}
	}
	restart := func() {
		t.Helper()
		s.Kill("noded/n1")
		s.Start("noded/n1")
		s.await("the node accepts a signal", func() bool { return s.Run(t.Context(), s.dir, "", "scancel", "-s", "USR2", id).Code == 0 })
		want["task"] += "USR2\n"
		check("a restart")
	}

	s.MustRun(s.dir, "scontrol", "update", "job="+id, "timelimit=120")
	want["task"] += "USR1\n"
	check("the warning")
	s.MustRun(s.dir, "scontrol", "update", "job="+id, "timelimit=119")
	restart()

	s.submit("-p", "high", "--wrap", "true")
	want["task"] += "TERM\n"
	check("preemption")
	restart()

	s.MustRun(s.dir, "scancel", id)
	want["task"] += "TERM\n"
	want["shell"] += "TERM\n"
	check("scancel")
	kill("shell", syscall.SIGKILL)
	kill("task", syscall.SIGKILL)
	s.await("the job ends before KillWait has passed", func() bool { return s.MustRun(s.dir, "squeue", "-h", "-j", id) == "" })
}

// scancel must not retry because of a node that hangs, and that node must not affect steps elsewhere.
func TestSignals_ArriveOnceWhileOneNodeHangs(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	s.Cluster = cluster.Up(t, "--controllers", "1", "--nodes", "2")
	observer := s.script("observer", signalObserver)
	id := s.submit("-N2", "--wrap", "srun -N1 -w n1 "+observer+" task")
	s.await("the observer runs", func() bool { return s.exists("task") })
	noded := s.PID("n2")
	if err := syscall.Kill(noded, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer syscall.Kill(noded, syscall.SIGCONT)

	o := s.Run(t.Context(), s.dir, "", "scancel", "-s", "USR1", id)
	if o.Code == 0 || !strings.Contains(o.Stderr, "node n2 has not confirmed the signal") {
		t.Errorf("scancel: exit code %d: %s", o.Code, o.Stderr)
	}
	s.MustRun(s.dir, "scancel", "-s", "USR2", id+".0")
	s.await("the step is signaled", func() bool { return strings.Contains(s.read("task"), "USR2") })
	if got := s.read("task"); got != "USR1\nUSR2\n" {
		t.Errorf("the task has received %q, want each signal once", got)
	}
}
