//go:build full

package e2e

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// A step ends when the controllers give up on a node that hangs with its connections open.
func TestStep_LosesHungNode(t *testing.T) {
	t.Parallel()
	s := startWithSettings(t, "[timers]\nheartbeat = \"200ms\"\nunresponsive_timeout = 2\nnode_timeout = 2")
	s.script("task", "touch up$SLURM_PROCID; exec sleep 100")
	id := s.submit("-N3", "--no-kill", "-o", "out", "--wrap", "srun sh task; echo srun $?")
	s.await("the tasks run", func() bool { return s.exists("up0") && s.exists("up1") && s.exists("up2") })
	pid := s.PID("n2")
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer syscall.Kill(pid, syscall.SIGCONT)
	s.await("srun exits", func() bool { return strings.Contains(s.read("out"), "\nsrun 1\n") })
	for _, want := range []string{"srun: error: Node failure on n2\n", "n1: task 0: Killed\n", "n3: task 2: Killed\n"} {
		if out := s.read("out"); !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	s.expect("sacct -nP -j "+id+".0 -o state,exitcode", "CANCELLED|0:9\n")
}

// CPU time of a process that no task waits for belongs to its step, not to the batch script.
func TestStep_OwnsCPUTimeOfDetachedProcess(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("cgroups need root")
	}
	s := startWithSettings(t, "")
	s.script("task", `mkfifo spun; (sh -c 'ulimit -t 1; while :; do :; done' >spun &); cat spun`)
	id := s.submit("-o", "/dev/null", "--wrap", "srun sh task")
	s.awaitRecord(id, "COMPLETED|0:0")
	cpuTime := func(step string) string {
		return strings.TrimSpace(s.MustRun(s.dir, "sacct", "-nP", "-j", id+"."+step, "-o", "totalcpu"))
	}
	const half = "00:00.500"
	if batch, step := cpuTime("batch"), cpuTime("0"); batch > half || step < half {
		t.Errorf("the batch script used %s and the step %s, want the second of CPU time in the step", batch, step)
	}
}

// A process in a frozen v1 cgroup survives SIGKILL, like one that is stuck in a driver.
func TestStep_Unkillable(t *testing.T) {
	t.Parallel()
	freezer := filepath.Join("/sys/fs/cgroup/freezer", "unkillable_"+strconv.Itoa(os.Getpid()))
	if _, err := os.Stat("/sys/fs/cgroup/unified"); err != nil {
		t.Skip("needs a v2 hierarchy that keeps track of a process outside its v1 freezer")
	}
	if err := os.Mkdir(freezer, 0o755); err != nil {
		t.Skipf("needs root and the v1 freezer: %v", err)
	}
	defer os.Remove(freezer)
	s := startWithSettings(t, "[timers]\nkill_wait = 0\nunkillable_step_timeout = 1\n[programs]\nunkillable_step_program = \"DIR/program\"")
	s.script("program", "#!/bin/sh\necho $SLURM_JOB_ID $SLURM_STEP_ID >>"+s.dir+"/calls\n")
	s.script("task", "echo $$ >"+freezer+"/tasks; touch up$1; exec sleep 100")
	inStep := s.submit("-w", "n1", "-o", "/dev/null", "--wrap", "srun sh task 1; sleep 100")
	inScript := s.submit("-w", "n2", "-o", "/dev/null", "--wrap", "exec sh task 2")
	s.await("both processes run", func() bool { return s.exists("up1") && s.exists("up2") })
	setState := func(state string) { s.expect("echo "+state+" >"+freezer+"/freezer.state", "") }
	setState("FROZEN")
	defer setState("THAWED")
	s.MustRun(s.dir, "scancel", inStep+".0", inScript)
	want := "n1 Kill task failed (JobId=" + inStep + " StepId=0)\nn2 Kill task failed (JobId=" + inScript + " StepId=batch)\n"
	s.await("both nodes are drained", func() bool { return s.MustRun(s.dir, "sinfo", "-hN", "-t", "drain", "-o", "%N %E") == want })
	s.await("the program has run twice", func() bool { return s.exists("calls") && strings.Count(s.read("calls"), "\n") >= 2 })
	s.expect("squeue -h -o %T -j "+inScript, "COMPLETING\n")
	s.MustRun(s.dir, "scancel", inStep)
	setState("THAWED")
	s.await("the jobs end", func() bool { return s.MustRun(s.dir, "squeue", "-h") == "" })
	s.expect("sort calls", inStep+" 0\n"+inScript+" 4294967291\n")
}
