package e2e

import (
	"bytes"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// volatilePattern matches the parts of srun's messages that vary between runs: timestamps, PIDs
// and step IDs.
var volatilePattern = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:]{8}|\[\d+\]|StepId=\d+\.\d+|STEP \d+\.\d+`)

// runCommand runs a command, usually srun, salloc or a shell that calls them, and returns its
// output and exit code. Matches of volatilePattern in stderr are replaced by placeholders.
func (s *session) runCommand(args ...string) (stdout, stderr string, code int) {
	s.t.Helper()
	if args[0] == "srun" || args[0] == "salloc" {
		args[0] = filepath.Join(s.Bin, args[0])
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = s.dir
	cmd.Env = s.Env()
	var out, errs bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &errs
	cmd.Run()
	text := volatilePattern.ReplaceAllStringFunc(errs.String(), func(m string) string {
		switch {
		case strings.HasPrefix(m, "StepId"):
			return "StepId=J.S"
		case strings.HasPrefix(m, "STEP"):
			return "STEP J.S"
		case m[0] == '[':
			return "[PID]"
		}
		return "TIME"
	})
	if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok {
		code = status.ExitStatus()
	}
	return out.String(), text, code
}

// srun reports failed tasks with the same messages as in Slurm 26.05.
//
// Verifies: srun option kill-on-bad-exit wait
func TestSrun_FailureMessages(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "8", "--mem", "4000"), t: t, dir: t.TempDir()}
	const aborted = "srun: Job step aborted: Waiting up to 32 seconds for job step to finish.\n"
	const killed = "slurmstepd: error: *** STEP J.S ON n1 CANCELLED AT TIME DUE to SIGNAL Killed ***\n"
	for _, c := range []struct {
		name, command, want string
		code                int
	}{
		{"exit code", "srun -n2 sh -c 'exit $SLURM_PROCID'",
			"srun: error: n1: task 1: Exited with exit code 1\n", 1},
		{"signal", "srun -n1 sh -c 'kill -SEGV $$'", "srun: error: n1: task 0: Segmentation fault\n", 139},
		{"SIGTERM", "srun -n1 sh -c 'kill -TERM $$'", "srun: error: n1: task 0: Terminated\nsrun: Force Terminated StepId=J.S\n", 143},
		{"-K", "srun -K -n2 sh -c 'if [ $SLURM_PROCID = 1 ]; then exit 3; fi; exec sleep 100'",
			"srun: error: n1: task 1: Exited with exit code 3\nsrun: Terminating StepId=J.S\n" +
				"slurmstepd: error: *** STEP J.S ON n1 CANCELLED AT TIME DUE TO TASK FAILURE ***\n" +
				"srun: error: n1: task 0: Terminated\nsrun: Force Terminated StepId=J.S\n", 143},
		{"-W", "srun -W 1 -n2 sh -c 'if [ $SLURM_PROCID = 1 ]; then exit 0; fi; exec sleep 100'",
			"srun: First task exited 1s ago\nsrun: StepId=J.S task 0: running\nsrun: StepId=J.S task 1: exited\n" +
				"srun: Terminating StepId=J.S\n" + aborted + killed + "srun: error: n1: task 0: Killed\n", 137},
		{"-v", "srun -v -n1 sh -c 'exit 1'",
			"srun: defined options\nsrun: -------------------- --------------------\n" +
				"srun: ntasks              : 1\nsrun: verbose             : 1\n" +
				"srun: -------------------- --------------------\nsrun: end of defined options\n" +
				"srun: jobid 6: nodes(1):`n1', cpu counts: 1(x1)\nsrun: CpuBindType=(null type)\n" +
				"srun: launching StepId=J.S on host n1, 1 tasks: 0\nsrun: Node n1, 1 tasks started\n" +
				"srun: Received task exit notification for 1 task of StepId=J.S (status=0x0100).\n" +
				"srun: error: n1: task 0: Exited with exit code 1\n", 1},
		{"scancel of the step", "srun -n1 sh -c 'scancel $SLURM_JOB_ID.$SLURM_STEP_ID; exec sleep 100'",
			aborted + killed + "srun: error: n1: task 0: Killed\n", 137},
	} {
		_, stderr, code := s.runCommand("sh", "-c", c.command)
		if stderr != c.want || code != c.code {
			t.Errorf("%s: exit code %d, want %d; stderr:\n%swant\n%s", c.name, code, c.code, stderr, c.want)
		}
	}
}

// srun runs its prolog and epilog on its own host, before and after the tasks, and passes them the
// step's command line.
//
// Verifies: srun option prolog epilog
func TestSrun_PrologAndEpilog(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	hook := s.script("say.sh", "#!/bin/sh\necho $SLURM_SCRIPT_CONTEXT $SLURM_JOB_ID.$SLURM_STEP_ID \"$@\"\n")
	bad := s.script("bad.sh", "#!/bin/sh\nexit 3\n")
	none := filepath.Join(s.dir, "none.sh")
	for _, c := range []struct {
		name, options, stdout, stderr string
		code                          int
	}{
		{"both", "--prolog=" + hook + " --epilog=" + hook, "prolog_srun 1.0 echo hello\nhello\nepilog_srun 1.0 echo hello\n", "", 0},
		{"failing prolog", "--prolog=" + bad + " --epilog=" + hook, "epilog_srun 2.0 echo hello\n", "srun: error: srun prolog failed rc = 3. Aborting step.\n", 1},
		{"failing epilog", "--epilog=" + bad, "hello\n", "srun: error: srun epilog failed status=3\n", 0},
		{"no such file", "--prolog=" + none, "hello\n", "srun: Access denied for " + none + ": No such file or directory\n", 0},
		{"none", "--prolog=none --epilog=none", "hello\n", "", 0},
	} {
		stdout, stderr, code := s.runCommand("sh", "-c", "srun -n1 "+c.options+" echo hello")
		if stdout != c.stdout || stderr != c.stderr || code != c.code {
			t.Errorf("%s: exit code %d, want %d; stdout:\n%swant\n%sstderr:\n%swant\n%s", c.name, code, c.code, stdout, c.stdout, stderr, c.stderr)
		}
	}
}

// The cluster's task prolog and then the step's may change a task's environment and print to its
// output. Task epilogs run after the task, as its user.
//
// Verifies: srun option task-prolog task-epilog
// Verifies: srun output SLURM_TASK_PID
// Verifies: sbatch option quiet
func TestTask_PrologAndEpilog(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := &session{t: t, dir: dir}
	log := filepath.Join(dir, "log")
	clusterProlog := s.script("site.sh", "#!/bin/sh\necho export A=site\necho export B=site\necho unset GONE\necho print site $SLURM_PROCID\n")
	epilog := s.script("epilog.sh", "#!/bin/sh\necho site $SLURM_SCRIPT_CONTEXT $SLURM_JOB_ID >>"+log+"\n")
	s.Cluster = cluster.Up(t, "--conf",
		s.script("cluster.toml", fmt.Sprintf("[programs]\ntask_prolog = %q\ntask_epilog = %q\nsrun_prolog = %q\n[[node]]\nnames = \"n1\"\ncpus = 4\nmemory = 4000\n[[partition]]\nname = \"debug\"\nnodes = \"n1\"\ndefault = true\n", clusterProlog, epilog,
			s.script("srun.sh", "#!/bin/sh\necho before $1\n"))))
	stepProlog := s.script("own.sh", "#!/bin/sh\necho export B=own:$B\n[ $SLURM_TASK_PID != $$ ] && echo export TASK=$SLURM_TASK_PID\n")
	stepEpilog := s.script("after.sh", "#!/bin/sh\necho own $SLURM_SCRIPT_CONTEXT $SLURM_PROCID >>"+log+"\nkill -9 $$\n")
	bad := s.script("bad.sh", "#!/bin/sh\nexit 7\n")
	for _, c := range []struct {
		name, command, stdout, stderr, log string
		code                               int
	}{
		{"all", "GONE=1 srun -n1 --task-prolog=" + stepProlog + " --task-epilog=" + stepEpilog + ` sh -c 'echo $A $B ${GONE-gone}; [ $TASK = $$ ] && echo same'`,
			"before sh\nsite 0\nsite own:site gone\nsame\n", "slurmstepd: error: TaskEpilog failed status=9\n",
			"own epilog_task 0\nsite epilog_task 1\n", 0},
		{"failing prolog", "srun -n1 --prolog=none --task-prolog=" + bad + " echo hello",
			"site 0\n", "slurmstepd: error: --task-prolog failed status=7\nsrun: error: n1: task 0: Exited with exit code 7\n", "site epilog_task 2\n", 7},
		{"no such program", "srun -n1 --prolog=none nosuch", "site 0\n",
			"slurmstepd: error: execve(): nosuch: No such file or directory\nsrun: error: n1: task 0: Exited with exit code 2\n", "site epilog_task 3\n", 2},
		{"batch script", "sbatch -W -Q -o out --wrap 'echo $A'; cat out", "site 0\nsite\n", "", "site epilog_task 4\n", 0},
	} {
		os.Remove(log)
		stdout, stderr, code := s.runCommand("sh", "-c", "PATH="+s.Bin+":$PATH; "+c.command)
		if stdout != c.stdout || stderr != c.stderr || code != c.code {
			t.Errorf("%s: exit code %d, want %d; stdout:\n%swant\n%sstderr:\n%swant\n%s", c.name, code, c.code, stdout, c.stdout, stderr, c.stderr)
		}
		if got, _ := os.ReadFile(log); string(got) != c.log {
			t.Errorf("%s: the epilogs wrote\n%swant\n%s", c.name, got, c.log)
		}
	}
}

// Processes that a task leaves behind are killed with the step, even in a new session, and a step
// with less memory than its job is held to its own limit.
func TestStep_ConfinesTasks(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	pid := filepath.Join(s.dir, "pid")
	// The orphan is double-forked, and its session leader has exited too.
	orphanScript := s.script("left.sh", "#!/bin/sh\ntrap '' TERM HUP\n(setsid sh -c '(sleep 1000 & echo $! >"+pid+"; wait) & sleep 0.1' &)\nwhile [ ! -s "+pid+" ]; do sleep 0.01; done\n")
	stdout, stderr, code := s.runCommand("sh", "-c", "salloc -Q -n1 sh -c 'srun "+orphanScript+" && ! grep -q . /proc/$(cat "+pid+")/cmdline && echo it is gone'")
	if stdout != "it is gone\n" {
		t.Errorf("orphan outlived its step: exit code %d, stdout %q, stderr %q", code, stdout, stderr)
	}
	if os.Getuid() != 0 {
		return // without cgroups a step has no memory limit of its own
	}
	allocScript := s.script("eat.sh", "#!/bin/sh\ndd if=/dev/zero of=/dev/null bs=200M count=1 status=none && echo fits\n")
	stdout, stderr, code = s.runCommand("salloc", "-Q", "-n1", "--mem=1500", "sh", "-c", "srun --mem=100 "+allocScript+"; echo $?; srun "+allocScript)
	want := "slurmstepd: error: Detected 1 oom_kill event in StepId=J.S. Some of the step tasks have been OOM Killed.\nsrun: error: n1: task 0: Out Of Memory\n"
	if stdout != "1\nfits\n" || code != 0 {
		t.Errorf("exit code %d, stdout %q, stderr:\n%swant\n%s", code, stdout, stderr, want)
	}
	stderr = strings.Replace(stderr, "Killed\n", "", 1) // printed by the shell, in no fixed order
	if stderr != want {
		t.Errorf("stderr:\n%swant\n%s", stderr, want)
	}
	state := s.MustRun(s.dir, "sacct", "-n", "-P", "-j", "2.0", "-o", "State,ExitCode")
	if strings.TrimSpace(state) != "OUT_OF_MEMORY|0:125" {
		t.Errorf("step is recorded as %s, want OUT_OF_MEMORY|0:125", state)
	}
}

// sstat reports which task uses the most memory, and the batch step's usage separately from that
// of other steps.
//
// Verifies: sstat option allsteps jobs format noheader parsable2
// Verifies: sstat field JobID NTasks MaxRSS MaxRSSNode MaxRSSTask
func TestSstat_RunningSteps(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	// Task 1 holds 20 MB in a shell variable; task 0 does not.
	stdout, stderr, code := s.runCommand("sh", "-c", `mkfifo fifo && sbatch --parsable -N2 -n2 -o out --wrap 'srun sh -c "
		[ \$SLURM_PROCID = 0 ] || x=\$(head -c 20000000 /dev/zero | tr \"\\0\" x); echo ready; exec 3<>fifo; read y <&3"' &&
		until [ "$(grep -c ready out 2>/dev/null)" = 2 ]; do sleep 0.05; done
		sstat -a -n -P -j 1 -o JobID,NTasks,MaxRSSNode,MaxRSSTask && sstat -n -P -j 1.0 -o MaxRSS --noconvert; scancel 1`)
	lines := strings.Split(strings.TrimSpace(stdout), "\n")
	if code != 0 || len(lines) != 4 || lines[1] != "1.batch|1|n1|0" || lines[2] != "1.0|2|n2|1" {
		t.Fatalf("exit code %d, unexpected sstat output:\n%s%s", code, stdout, stderr)
	}
	if rss, err := strconv.Atoi(lines[3]); err != nil || rss < 19_000<<10 || rss > 80_000<<10 {
		t.Errorf("got MaxRSS %s for a shell that holds 20 MB", lines[3])
	}
}

// Commands separated by colons run as one application.
//
// Verifies: srun output SLURM_JOB_ID SLURM_STEP_ID SLURM_PROCID SLURM_NTASKS SLURM_NODEID SLURMD_NODENAME
// Verifies: salloc option quiet
func TestStep_Heterogeneous(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "3", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	const show = `sh -c 'echo $0 $SLURM_JOB_ID.$SLURM_STEP_ID rank $SLURM_PROCID of $SLURM_NTASKS, node $SLURM_NODEID' `
	for _, c := range []struct{ name, command, want string }{
		{"without an allocation", "srun -n1 " + show + "a : -n2 " + show + "b",
			"a 1.0 rank 0 of 3, node 0\nb 1.0 rank 1 of 3, node 1\nb 1.0 rank 2 of 3, node 1\n"},
		{"in a heterogeneous job", `salloc -Q -n1 : -n1 sh -c "srun true; srun ` + strings.ReplaceAll(strings.ReplaceAll(show, "$", `\$`), `"`, `\"`) + `a : ` +
			strings.ReplaceAll(show, "$", `\$`) + `b"`, "a 3.1 rank 0 of 2, node 0\nb 3.1 rank 1 of 2, node 1\n"},
		{"on separate nodes of a regular job", `salloc -Q -N3 sh -c 'srun -n1 printenv SLURMD_NODENAME : -n1 printenv SLURMD_NODENAME'`, "n1\nn2\n"},
	} {
		stdout, stderr, _ := s.runCommand("sh", "-c", c.command+" | sort")
		if stdout != c.want {
			t.Errorf("%s: got\n%s%swant\n%s", c.name, stdout, stderr, c.want)
		}
	}
	_, stderr, code := s.runCommand("sh", "-c", "salloc -Q -N1 srun true : true")
	if want := "srun: error: Allocation failure of 1 nodes: job size of 1, already allocated 1 nodes to previous components.\n"; code != 1 || stderr != want {
		t.Errorf("more components than nodes: exit code %d, %q, want %q", code, stderr, want)
	}
}

// On a node with real CPUs, each task is bound to the CPUs that --cpu-bind selects.
//
// Verifies: srun option cpu-bind mem-bind
func TestStep_CPUBinding(t *testing.T) {
	t.Parallel()
	c := startRealNodeCluster(t, t.TempDir())
	s := &session{Cluster: c, t: t, dir: t.TempDir()}
	for _, b := range []struct{ bind, want string }{
		{"", "0 1"}, {"cores", "0 1"}, {"none", "0-1 0-1"}, {"map_cpu:1,0", "1 0"}, {"mask_cpu:3,2", "0-1 1"}, {"sockets", "0-1 0-1"},
	} {
		args := []string{"srun", "-l", "-n2"}
		if b.bind != "" {
			args = append(args, "--cpu-bind="+b.bind)
		}
		stdout, stderr, _ := s.runCommand(append(args, "grep", "Cpus_allowed_list", "/proc/self/status")...)
		var got [2]string
		for line := range strings.Lines(stdout) {
			rank, rest, _ := strings.Cut(line, ":")
			if n, err := strconv.Atoi(rank); err == nil && n < 2 {
				_, got[n], _ = strings.Cut(strings.TrimSpace(rest), "\t")
			}
		}
		if text := got[0] + " " + got[1]; text != b.want {
			t.Errorf("--cpu-bind=%s: CPUs %s, want %s\n%s", b.bind, text, b.want, stderr)
		}
	}
	stdout, stderr, _ := s.runCommand("srun", "-n1", "--mem-bind=verbose,map_mem:0", "head", "-n1", "/proc/self/numa_maps")
	if want := "mem-bind=MAP - n1, task  0  0 [PID]: mask 0x1 set\n"; stderr != want || !strings.Contains(stdout, " bind:0 ") {
		t.Errorf("--mem-bind=map_mem:0: got %q, want %q; numa_maps: %s", stderr, want, stdout)
	}
	_, stderr, _ = s.runCommand("srun", "-n1", "--cpu-bind=verbose,map_cpu:1", "-c2", "true")
	if want := "cpu-bind=MAP - n1, task  0  0 [PID]: mask 0x2 set\n"; stderr != want {
		t.Errorf("--cpu-bind=verbose: %q, want %q", stderr, want)
	}
}

// TestSrun_LaunchModes covers --bcast, --async, and a step that waits for the resources of
// another.
//
// Verifies: srun option bcast bcast-exclude send-libs async parsable
func TestSrun_LaunchModes(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	s.script("tell", "#!/bin/sh\necho $0 $SLURMD_NODENAME\n")
	s.script("wait", "#!/bin/sh\ntrap 'echo USR1; exit 0' USR1\n: >waits\nsleep 60 &\nwait\n")
	for _, c := range []struct{ name, command, stdout, stderr string }{
		{"bcast to a file", "srun --bcast=copies/told ./tell | sort", "./copies/told n1\n./copies/told n2\n", ""},
		{"bcast to a directory", "srun --bcast=copies/ ./tell | sort", "./copies/slurm_bcast_2.0_n1 n1\n./copies/slurm_bcast_2.0_n2 n2\n", ""},
		{"bcast with libraries", "srun --bcast=copies/env --send-libs --bcast-exclude=NONE env | grep ^LD_LIBRARY_PATH | cut -d: -f1; ls copies/env_libs | grep -c libc.so",
			"LD_LIBRARY_PATH=./copies/env_libs\nLD_LIBRARY_PATH=./copies/env_libs\n1\n", ""},
		{"bcast program receives signals", "srun --bcast=copies/wait -n1 -N1 ./wait & until [ -e waits ]; do sleep 0.05; done; kill -USR1 $!; wait $!; echo $?", "USR1\n0\n", ""},
		{"async", `srun --async --parsable sh -c "sleep 1; ./tell"; swait --timeout=0; sort slurm-5.0.out`, "5.0\n./tell n1\n./tell n2\n", ""},
		{"nested async", `srun --async -N1 -n1 sh -c "srun --async --overlap -N1 -n1 echo within; sleep 1"; swait --timeout=0; cat slurm-6.0.out slurm-6.1.out`,
			"Submitted step 6.0\nSubmitted step 6.1\nwithin\n", ""},
		{"oversubscribed step does not wait", "mkfifo up end; srun -n1 -N1 -r0 sh -c ': >up; cat end' & cat up; srun -n1 -N1 -r0 --oversubscribe sh -c 'echo next >end'; wait",
			"next\n", ""},
		{"step waits for resources", "srun sh -c 'echo begun; until [ -e go ]; do sleep 0.05; done' & until squeue -h -s | grep -q sh; do sleep 0.05; done; (sleep 0.3; touch go) & srun echo next; wait",
			"begun\nbegun\nnext\nnext\n", "srun: Step created for StepId=J.S\n"},
		{"bcast without libraries leaves their directory to nobody else", "srun --bcast=copies/ --send-libs -n1 -N1 sh -c 'stat -c %a ${LD_LIBRARY_PATH%%:*}'", "700\n", ""},
	} {
		stdout, stderr, _ := s.runCommand("salloc", "-Q", "-N2", "-n2", "sh", "-c", "mkdir -p copies; "+c.command)
		if got := strings.ReplaceAll(stdout, s.dir, "."); got != c.stdout || stderr != c.stderr {
			t.Errorf("%s: stdout:\n%swant\n%sstderr:\n%swant\n%s", c.name, got, c.stdout, stderr, c.stderr)
		}
	}
}

// TestStep_SurvivesNodedRestart kills or stops, and then restarts, the node daemons of a running
// step, including the one that srun is connected to. The tasks must continue, and no input, output
// or exit code may be lost or duplicated.
func TestStep_SurvivesNodedRestart(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	checkOutput := s.setUpCounter()
	id := s.submit("-N2", "-n2", "-o", "out", "--wrap", "srun ./count.sh < input; echo $? > code")
	// A concurrent step with a pseudo-terminal must survive too.
	s.script("shown.sh", `test -t 1; echo $?; i=0; last=
		while [ ! -s code ]; do
			i=$((i+1)); sleep 0.02; last="at $i"; echo $last
		done; echo last $i`)
	s.submit("-N1", "-n1", "-w", "n2", "-o", "shown", "--wrap", "script -qec 'srun --pty sh ./shown.sh' /dev/null; echo $? > shown.code")
	s.awaitCounterStart(2)
	// Wait for output: a step fails if noded dies before srun has received anything from it.
	s.await("the pty step prints output", func() bool { return s.fileSize("shown") > 0 })
	s.crashNoded("n2")
	s.crashNoded("n1") // srun is connected to this node
	before := s.fileSize("out")
	s.stopNoded("n1")
	s.Start("noded/n1")
	s.awaitGrowth("out", before)
	s.runCommand("touch", "finish")
	s.runCommand("sh", "-c", "until [ -s code ]; do sleep 0.05; done")
	s.runCommand("sh", "-c", "until [ -s shown.code ]; do sleep 0.05; done")
	shown := strings.Fields(strings.ReplaceAll(s.read("shown"), "^@", "")) // The terminal may echo the EOF on script's own stdin as ^@.
	if n := len(shown); n < 5 || shown[0] != "0" || shown[n-2] != "last" || shown[n-1] != strconv.Itoa((n-3)/2) || s.read("shown.code") != "0\n" {
		t.Errorf("pty step exited with %q and printed %d words: %q", s.read("shown.code"), n, s.read("shown"))
	}
	checkOutput(2)
	if code, _ := os.ReadFile(filepath.Join(s.dir, "code")); string(code) != "4\n" {
		t.Errorf("srun ended with %q, want 4", code)
	}
	if step := strings.TrimSpace(s.MustRun(s.dir, "sacct", "-n", "-P", "-j", id+".0", "-o", "State,ExitCode")); step != "FAILED|4:0" {
		t.Errorf("step is recorded as %s, want FAILED|4:0", step)
	}
}

// slowlyEndingTask runs until SIGTERM. It then saves its work, which takes as long as the file "busy" exists.
const slowlyEndingTask = `trap 'touch terminated; while [ -e busy ]; do sleep 0.05; done; echo saved; exit 3' TERM
echo ready; while :; do sleep 0.05; done`

// jobEnds are the ways in which a job, started by launcher, ends while a step of it runs.
var jobEnds = []struct {
	name          string
	launcher, end []string
}{
	{"allocation is canceled", []string{"salloc", "sh"}, []string{"scancel", "2"}},
	{"batch job is canceled", []string{"sbatch", "--wait"}, []string{"scancel", "2"}},
	{"script exits", []string{"sbatch", "--wait"}, []string{"sh", "-c", "touch exit; until [ -e exiting ]; do sleep 0.05; done"}},
}

// startSavingStep starts job 2 on a new cluster, with slowlyEndingTask as a step in the background. The file "pid" names its srun.
func startSavingStep(t *testing.T, launcher []string) *session {
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1"), t: t, dir: t.TempDir()}
	s.script("task.sh", slowlyEndingTask)
	// With the socket of the node, srun itself has to reconnect, so a test can hold it up.
	socket := strings.TrimSpace(s.MustRun(s.dir, "srun", "printenv", "MUSTER_SOCKET"))
	s.startBackgroundStep(launcher, "MUSTER_SOCKET="+socket+" srun bash task.sh")
	return s
}

// startBackgroundStep starts a job that runs the command srun in the background, and waits for output in the file "out".
// The file "pid" names srun. The job goes on until there is a file "exit".
func (s *session) startBackgroundStep(launcher []string, srun string) {
	t := s.t
	script := s.script("job.sh", "#!/bin/sh\n"+srun+` >out 2>&1 &
echo $! >pid; until [ -e exit ] || [ ! -e pid ]; do sleep 0.05; done; touch exiting`)
	cmd := exec.CommandContext(t.Context(), filepath.Join(s.Bin, launcher[0]), launcher[1], script)
	cmd.Dir = s.dir
	cmd.Env = s.Env()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.script("exit", "") // the shell of salloc outlives a canceled job
		cmd.Wait()           // it has been killed
	})
	s.await("the task runs", func() bool { return s.fileSize("pid") > 0 && s.fileSize("out") > 0 })
}

// mustRunCommand runs one of the cluster's commands, or sh.
func (s *session) mustRunCommand(args ...string) {
	s.t.Helper()
	if args[0] != "sh" {
		s.MustRun(s.dir, args[0], args[1:]...)
	} else if _, stderr, code := s.runCommand(args...); code != 0 {
		s.t.Fatalf("%q exited with %d: %s", args, code, stderr)
	}
}

// checkStepSaved checks that slowlyEndingTask got its time, and that srun has told why and how it ended.
func (s *session) checkStepSaved() {
	s.t.Helper()
	s.await("the job leaves the queue", func() bool { return s.MustRun(s.dir, "squeue", "-h") == "" })
	s.await("srun reports the end", func() bool { return strings.Contains(s.read("out"), "srun: error:") })
	out := s.read("out")
	for _, want := range []string{"STEP 2.0 ON n1 CANCELLED AT", "saved", "task 0: Exited with exit code 3"} {
		if strings.Count(out, want) != 1 {
			s.t.Errorf("the output of srun must contain %q once:\n%s", want, out)
		}
	}
}

// A job can end before its srun has reconnected to a restarted node daemon. That is no failure of the node.
func TestStep_JobEndsBeforeSrunReconnects(t *testing.T) {
	t.Parallel()
	for _, tt := range jobEnds {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := startSavingStep(t, tt.launcher)
			s.mustRunCommand("sh", "-c", "kill -STOP $(cat pid)")
			s.stopNoded("n1")
			s.mustRunCommand(tt.end...)
			s.Start("noded/n1")
			s.await("the task is terminated", func() bool { return s.exists("terminated") })
			s.mustRunCommand("sh", "-c", "kill -CONT $(cat pid)")
			s.checkStepSaved()
		})
	}
}

func TestStep_KeepsKillWaitWhenNodedStops(t *testing.T) {
	t.Parallel()
	for _, tt := range jobEnds {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := startSavingStep(t, tt.launcher)
			s.script("busy", "")
			s.mustRunCommand(tt.end...)
			s.await("the task is terminated", func() bool { return s.exists("terminated") && strings.Contains(s.read("out"), "CANCELLED") })
			s.stopNoded("n1")
			s.Start("noded/n1")
			s.mustRunCommand("sh", "-c", "rm busy")
			s.checkStepSaved()
		})
	}
}

// longKillWait is a setting with which KillWait does not pass during a test.
const longKillWait = "[timers]\nkill_wait = '1h'"

// The kill is repeated as soon as the step is resumed, which is before the new daemon has taken over the tasks.
func TestStep_AbortedWhileNodedIsDown(t *testing.T) {
	t.Parallel()
	for name, launcher := range map[string][]string{
		"srun runs on the node":     {"sbatch", "--wait"},
		"srun runs on a login host": {"salloc", "sh"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startWithSettings(t, longKillWait)
			s.startBackgroundStep(launcher, "srun sh -c 'echo ready; exec sleep 1000'")
			node := strings.TrimSpace(s.MustRun(s.dir, "squeue", "-h", "-o", "%N"))
			s.stopNoded(node)
			// Nothing shows when srun has sent its kill, which follows SIGTERM by 0.2 s. A later one must work as well.
			s.mustRunCommand("sh", "-c", "kill $(cat pid); sleep 1")
			s.Start("noded/" + node)
			s.await("the task is killed", func() bool { return strings.Contains(s.read("out"), "task 0: Killed") })
		})
	}
}

// After a task has failed, --kill-on-bad-exit gives the others KillWait, even if srun has to reconnect in that time.
func TestStep_KeepsKillWaitAfterFailureWhenNodedStops(t *testing.T) {
	t.Parallel()
	s := startWithSettings(t, longKillWait)
	s.script("task.sh", `
if [ $SLURM_PROCID = 0 ]; then
	until [ -e ready ]; do sleep 0.05; done
	exit 3
fi
trap 'touch terminated' TERM
trap 'echo saved; exit' USR1
touch ready
while :; do sleep 0.05; done`)
	// A batch job's srun uses the agent of its node, so it has to reconnect. Only then does it forward SIGUSR1.
	id := s.submit("-n2", "-wn1", "-o", "out", "--wrap", "srun --kill-on-bad-exit bash task.sh & echo $! >pid; wait $!")
	s.await("the other task is terminated", func() bool { return s.exists("terminated") && s.fileSize("pid") > 0 })
	s.stopNoded("n1")
	s.Start("noded/n1")
	s.await("the job ends", func() bool {
		s.runCommand("sh", "-c", "kill -USR1 $(cat pid)") // fails once srun has exited
		return s.MustRun(s.dir, "squeue", "-h", "-j", id) == ""
	})
	if out := s.read("out"); !strings.Contains(out, "saved") {
		t.Errorf("the task was killed before KillWait had passed:\n%s", out)
	}
}

// The daemon's port is an ephemeral one, which any program can get while the daemon is down.
func TestStep_FollowsNodedToAnotherPort(t *testing.T) {
	t.Parallel()
	for name, launcher := range map[string][]string{
		"srun runs on the node":     {"sbatch", "--wait"},
		"srun runs on a login host": {"salloc", "sh"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startWithSettings(t, longKillWait)
			s.startBackgroundStep(launcher, "srun sh -c 'echo ready; until [ -e finish ]; do sleep 0.05; done; echo finished'")
			node := strings.TrimSpace(s.MustRun(s.dir, "squeue", "-h", "-o", "%N"))
			port, err := os.ReadFile(filepath.Join(s.Dir, "noded", node, "data", "steps.port"))
			if err != nil {
				t.Fatal(err)
			}
			s.stopNoded(node)
			// If this fails, another program has the port, which serves the test as well.
			if other, err := net.Listen("tcp", ":"+string(port)); err == nil {
				server := &http.Server{}
				go server.Serve(other)
				defer server.Close()
			}
			s.Start("noded/" + node)
			s.script("finish", "")
			s.await("the task's output arrives", func() bool { return strings.Contains(s.read("out"), "finished") })
		})
	}
}

// TestStep_NodedKilledUnderLoad kills noded repeatedly while tasks copy input to output at full
// speed. Every task, and srun, must receive each line exactly once and in order.
func TestStep_NodedKilledUnderLoad(t *testing.T) {
	t.Parallel()
	const tasks, lines = 8, 150_000
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "8", "--mem", "4000"), t: t, dir: t.TempDir()}
	var input strings.Builder
	for i := range lines {
		fmt.Fprintf(&input, "%d %s\n", i, strings.Repeat("x", i%100))
	}
	if err := os.WriteFile(filepath.Join(s.dir, "input"), []byte(input.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	ended := make(chan string, 1)
	go func() {
		_, stderr, code := s.runCommand("sh", "-c", fmt.Sprintf("exec srun -n%d -l cat <input >out", tasks))
		ended <- fmt.Sprint(code, " ", stderr)
	}()
	s.awaitGrowth("out", 0)
	kills, text := 0, ""
	for text == "" {
		s.Kill("noded/n1")
		s.Start("noded/n1")
		kills++
		before := s.fileSize("out")
		poll.Until(t, "the step to make progress or end", func() bool {
			select {
			case text = <-ended:
				return true
			default:
				return s.fileSize("out") > before+1<<20
			}
		})
	}
	if !strings.HasPrefix(text, "0 ") || kills < 2 {
		t.Errorf("after %d kills (want at least 2) srun exited with %s", kills, text)
	}
	want := strings.Split(strings.TrimSuffix(input.String(), "\n"), "\n")
	var received [tasks]int
	for line := range strings.Lines(s.read("out")) {
		rank, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		n, err := strconv.Atoi(rank)
		if err != nil || n >= tasks || received[n] >= lines || text != want[received[n]] {
			t.Fatalf("after line counts %v, got unexpected line %q", received, line)
		}
		received[n]++
	}
	for n := range received {
		if received[n] != lines {
			t.Errorf("task %d echoed %d lines, want %d", n, received[n], lines)
		}
	}
}

// Input and output are complete although the daemons of two nodes are killed in turn.
func TestStep_SurvivesCrashesOfSeveralNodeds(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "4", "--cpus", "2", "--mem", "4000"), t: t, dir: t.TempDir()}
	checkOutput := s.setUpCounter()
	ended := make(chan string, 1)
	go func() {
		_, stderr, code := s.runCommand("sh", "-c", "exec srun -N4 -n4 ./count.sh <input >out")
		ended <- fmt.Sprint(code, " ", stderr)
	}()
	s.awaitCounterStart(4)
	s.crashNoded("n2")
	s.crashNoded("n1")
	s.runCommand("touch", "finish")
	if text := <-ended; !strings.HasPrefix(text, "6 ") {
		t.Errorf("srun exited with %s, want 6", text)
	}
	checkOutput(4)
}

// setUpCounter writes the files count.sh and input. Each task of count.sh prints many numbered
// lines with its rank and the first input line, then the MD5 sum of the remaining input, and exits
// with its rank plus 3. The returned function checks that the file "out" has each task's lines
// exactly once.
// The tasks keep printing until the file finish exists.
func (s *session) setUpCounter() (checkOutput func(tasks int)) {
	s.t.Helper()
	const lines = 4000
	s.script("count.sh", fmt.Sprintf(`#!/bin/sh
read first
i=0
while [ $i -lt %d ]; do
	echo "$SLURM_PROCID $first $i"; i=$((i+1)); [ $((i %% 20)) = 0 ] && sleep 0.01
done
until [ -e finish ]; do echo waiting; sleep 0.02; done
cat | md5sum
exit $((SLURM_PROCID + 3))
`, lines))
	input := "go\n" + strings.Repeat("some input\n", 20_000)
	if err := os.WriteFile(filepath.Join(s.dir, "input"), []byte(input), 0o644); err != nil {
		s.t.Fatal(err)
	}
	return func(tasks int) {
		s.t.Helper()
		seen := map[string]int{}
		for line := range strings.Lines(s.read("out")) {
			seen[strings.TrimSpace(line)]++
		}
		for rank := range tasks {
			for i := range lines {
				if line := fmt.Sprintf("%d go %d", rank, i); seen[line] != 1 {
					s.t.Fatalf("line %q appears %d times, want once", line, seen[line])
				}
			}
		}
		if sum := fmt.Sprintf("%x  -", md5.Sum([]byte(input[3:]))); seen[sum] != tasks {
			s.t.Errorf("input checksum %s appears %d times, want %d", sum, seen[sum], tasks)
		}
	}
}

// awaitCounterStart waits until every task of count.sh has printed its first line.
func (s *session) awaitCounterStart(tasks int) {
	s.t.Helper()
	s.await("all tasks have started", func() bool {
		if !s.exists("out") {
			return false
		}
		out := s.read("out")
		for rank := range tasks {
			if !strings.Contains(out, fmt.Sprintf("%d go 0\n", rank)) {
				return false
			}
		}
		return true
	})
}

// crashNoded kills and restarts a node's daemon, then waits until the step produces more output.
func (s *session) crashNoded(node string) {
	s.t.Helper()
	before := s.fileSize("out")
	s.Kill("noded/" + node)
	s.Start("noded/" + node)
	s.awaitGrowth("out", before)
}

// stopNoded sends SIGTERM to a node's daemon, as a service manager would, and waits for it to
// exit.
func (s *session) stopNoded(node string) {
	s.t.Helper()
	pid := s.PID(node)
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); len(line) == 0 {
			return
		}
		if time.Now().After(end) {
			s.t.Fatalf("noded on %s did not exit", node)
		}
	}
}

// fileSize returns the size of the named file, or 0 if it does not exist.
func (s *session) fileSize(name string) int64 {
	st, err := os.Stat(filepath.Join(s.dir, name))
	if err != nil {
		return 0
	}
	return st.Size()
}

// awaitGrowth waits until the named file is more than 1000 bytes larger than size.
func (s *session) awaitGrowth(name string, size int64) {
	s.t.Helper()
	if !poll.Happens(poll.Timeout, func() bool { return s.fileSize(name) > size+1000 }) {
		s.t.Fatalf("%s did not grow from %d bytes", name, size)
	}
}

// An srun that is behind with its output learns late of a restart of noded. It meanwhile sends as much input as
// the previous noded had agreed to buffer.
func TestStep_WideInputWindowSurvivesRestart(t *testing.T) {
	t.Parallel()
	const script = `
until [ -e read ]; do sleep 0.05; done
head -c 4000000 >/dev/null
yes | head -c 100000
trap '' USR1
exec 3<&0
cat <&3 &
trap 'echo >connected' USR1
echo >>ready
until wait; do :; done`
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "2", "--mem", "4000"), t: t, dir: t.TempDir()}
	srun := exec.CommandContext(t.Context(), filepath.Join(s.Bin, "srun"), "-n2", "sh", "-c", script)
	srun.Dir = s.dir
	srun.Env = s.Env()
	stdin, err1 := srun.StdinPipe()
	stdout, err2 := srun.StdoutPipe()
	if err := errors.Join(err1, err2, srun.Start()); err != nil {
		t.Fatal(err)
	}
	defer time.AfterFunc(2*poll.Timeout, func() { srun.Process.Kill() }).Stop()
	write := func(size int) {
		t.Helper()
		if _, err := stdin.Write(bytes.Repeat([]byte("123456789\n"), size/10)); err != nil {
			t.Fatalf("srun stopped reading its input: %v", err)
		}
	}

	write(4_000_000) // nobody reads, so this takes the wide window
	if err := os.WriteFile(filepath.Join(s.dir, "read"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "both tasks to be ready", func() bool { return s.fileSize("ready") == 2 })
	s.Kill("noded/n1")
	s.Start("noded/n1")
	poll.Until(t, "a signal to reach the tasks", func() bool {
		return srun.Process.Signal(syscall.SIGUSR1) == nil && s.fileSize("connected") > 0
	})
	write(20_000_000)
	stdin.Close()
	size, err := io.Copy(io.Discard, stdout)
	if err := errors.Join(err, srun.Wait()); err != nil || size != 2*20_100_000 {
		t.Errorf("srun wrote %d bytes, and ended with %v", size, err)
	}
}
