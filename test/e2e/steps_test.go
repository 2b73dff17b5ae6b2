package e2e

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/test/cluster"
)

// stamp is what differs from run to run in srun's messages.
var stamp = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:]{8}|\[\d+\]|StepId=\d+\.\d+|STEP \d+\.\d+`)

// srun runs srun, or a shell with it, and returns both streams and the exit code.
func (s *site) srun(words ...string) (stdout, stderr string, code int) {
	s.t.Helper()
	if words[0] == "srun" || words[0] == "salloc" {
		words[0] = filepath.Join(s.Bin, words[0])
	}
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir = s.dir
	cmd.Env = s.Env()
	var out, errs bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &errs
	cmd.Run()
	text := stamp.ReplaceAllStringFunc(errs.String(), func(m string) string {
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

// TestMessages: what srun says of tasks that end badly, as srun 26.05 does.
func TestMessages(t *testing.T) {
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "8", "--mem", "4000"), t: t, dir: t.TempDir()}
	const aborted = "srun: Job step aborted: Waiting up to 32 seconds for job step to finish.\n"
	const killed = "slurmstepd: error: *** STEP J.S ON n1 CANCELLED AT TIME DUE to SIGNAL Killed ***\n"
	for _, c := range []struct {
		name, command, want string
		code                int
	}{
		{"an exit code", "srun -n2 sh -c 'exit $SLURM_PROCID'",
			"srun: error: n1: task 1: Exited with exit code 1\n", 1},
		{"a signal", "srun -n1 sh -c 'kill -SEGV $$'", "srun: error: n1: task 0: Segmentation fault\n", 139},
		{"SIGTERM", "srun -n1 sh -c 'kill -TERM $$'", "srun: error: n1: task 0: Terminated\nsrun: Force Terminated StepId=J.S\n", 143},
		{"-K", "srun -K -n2 sh -c 'if [ $SLURM_PROCID = 1 ]; then exit 3; fi; exec sleep 100'",
			"srun: error: n1: task 1: Exited with exit code 3\nsrun: Terminating StepId=J.S\n" +
				"slurmstepd: error: *** STEP J.S ON n1 CANCELLED AT TIME DUE TO TASK FAILURE ***\n" +
				"srun: error: n1: task 0: Terminated\nsrun: Force Terminated StepId=J.S\n", 143},
		{"-W", "srun -W 1 -n2 sh -c 'if [ $SLURM_PROCID = 1 ]; then exit 0; fi; exec sleep 100'",
			"srun: First task exited 1s ago\nsrun: StepId=J.S task 0: running\nsrun: StepId=J.S task 1: exited\n" +
				"srun: Terminating StepId=J.S\n" + aborted + killed + "srun: error: n1: task 0: Killed\n", 137},
		{"-v", "srun -v -n1 sh -c 'exit 1'",
			"srun: jobid 6: nodes(1):`n1', cpu counts: 1(x1)\nsrun: CpuBindType=(null type)\n" +
				"srun: launching StepId=J.S on host n1, 1 tasks: 0\nsrun: Node n1, 1 tasks started\n" +
				"srun: Received task exit notification for 1 task of StepId=J.S (status=0x0100).\n" +
				"srun: error: n1: task 0: Exited with exit code 1\n", 1},
		{"scancel of the step", "srun -n1 sh -c 'scancel $SLURM_JOB_ID.$SLURM_STEP_ID; exec sleep 100'",
			aborted + killed + "srun: error: n1: task 0: Killed\n", 137},
	} {
		_, stderr, code := s.srun("sh", "-c", c.command)
		if stderr != c.want || code != c.code {
			t.Errorf("%s: exit code %d, want %d; it said\n%swant\n%s", c.name, code, c.code, stderr, c.want)
		}
	}
}

// TestProgramsAroundSteps: srun's own prolog and epilog run on its host, before and
// after the tasks, with the command line of the step.
func TestProgramsAroundSteps(t *testing.T) {
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	say := s.script("say.sh", "#!/bin/sh\necho $SLURM_SCRIPT_CONTEXT $SLURM_JOB_ID.$SLURM_STEP_ID \"$@\"\n")
	bad := s.script("bad.sh", "#!/bin/sh\nexit 3\n")
	none := filepath.Join(s.dir, "none.sh")
	for _, c := range []struct {
		name, options, stdout, stderr string
		code                          int
	}{
		{"both", "--prolog=" + say + " --epilog=" + say, "prolog_srun 1.0 echo hello\nhello\nepilog_srun 1.0 echo hello\n", "", 0},
		{"a prolog that fails", "--prolog=" + bad + " --epilog=" + say, "epilog_srun 2.0 echo hello\n", "srun: error: srun prolog failed rc = 3. Aborting step.\n", 1},
		{"an epilog that fails", "--epilog=" + bad, "hello\n", "srun: error: srun epilog failed status=3\n", 0},
		{"no such file", "--prolog=" + none, "hello\n", "srun: Access denied for " + none + ": No such file or directory\n", 0},
		{"none", "--prolog=none --epilog=none", "hello\n", "", 0},
	} {
		stdout, stderr, code := s.srun("sh", "-c", "srun -n1 "+c.options+" echo hello")
		if stdout != c.stdout || stderr != c.stderr || code != c.code {
			t.Errorf("%s: exit code %d, want %d; output\n%swant\n%sit said\n%swant\n%s", c.name, code, c.code, stdout, c.stdout, stderr, c.stderr)
		}
	}
}

// TestProgramsAroundTasks: the site's task prolog, then that of the step, may change
// what a task finds and say something; epilogs run after it, as its user.
func TestProgramsAroundTasks(t *testing.T) {
	dir := t.TempDir()
	s := &site{t: t, dir: dir}
	log := filepath.Join(dir, "log")
	site := s.script("site.sh", "#!/bin/sh\necho export A=site\necho export B=site\necho unset GONE\necho print site $SLURM_PROCID\n")
	epilog := s.script("epilog.sh", "#!/bin/sh\necho site $SLURM_SCRIPT_CONTEXT $SLURM_JOB_ID >>"+log+"\n")
	s.Cluster = cluster.Up(t, "--conf",
		s.script("cluster.toml", fmt.Sprintf("[programs]\ntask_prolog = %q\ntask_epilog = %q\nsrun_prolog = %q\n[[node]]\nnames = \"n1\"\ncpus = 4\nmemory = 4000\n[[partition]]\nname = \"debug\"\nnodes = \"n1\"\ndefault = true\n", site, epilog,
			s.script("srun.sh", "#!/bin/sh\necho before $1\n"))))
	own := s.script("own.sh", "#!/bin/sh\necho export B=own:$B\n[ $SLURM_TASK_PID != $$ ] && echo export TASK=$SLURM_TASK_PID\n")
	after := s.script("after.sh", "#!/bin/sh\necho own $SLURM_SCRIPT_CONTEXT $SLURM_PROCID >>"+log+"\nkill -9 $$\n")
	bad := s.script("bad.sh", "#!/bin/sh\nexit 7\n")
	for _, c := range []struct {
		name, command, stdout, stderr, log string
		code                               int
	}{
		{"all", "GONE=1 srun -n1 --task-prolog=" + own + " --task-epilog=" + after + ` sh -c 'echo $A $B ${GONE-gone}; [ $TASK = $$ ] && echo same'`,
			"before sh\nsite 0\nsite own:site gone\nsame\n", "slurmstepd: error: TaskEpilog failed status=9\n",
			"own epilog_task 0\nsite epilog_task 1\n", 0},
		{"a prolog that fails", "srun -n1 --prolog=none --task-prolog=" + bad + " echo hello",
			"site 0\n", "slurmstepd: error: --task-prolog failed status=7\nsrun: error: n1: task 0: Exited with exit code 7\n", "site epilog_task 2\n", 7},
		{"no such program", "srun -n1 --prolog=none nosuch", "site 0\n",
			"slurmstepd: error: execve(): nosuch: No such file or directory\nsrun: error: n1: task 0: Exited with exit code 2\n", "site epilog_task 3\n", 2},
		{"a batch script", "sbatch -W -Q -o out --wrap 'echo $A'; cat out", "site 0\nsite\n", "", "site epilog_task 4\n", 0},
	} {
		os.Remove(log)
		stdout, stderr, code := s.srun("sh", "-c", "PATH="+s.Bin+":$PATH; "+c.command)
		if stdout != c.stdout || stderr != c.stderr || code != c.code {
			t.Errorf("%s: exit code %d, want %d; output\n%swant\n%sit said\n%swant\n%s", c.name, code, c.code, stdout, c.stdout, stderr, c.stderr)
		}
		if got, _ := os.ReadFile(log); string(got) != c.log {
			t.Errorf("%s: the epilogs wrote\n%swant\n%s", c.name, got, c.log)
		}
	}
}

// TestStepsAreEnclosed: what a task leaves behind ends with its step, also where it made
// a session of its own, and a step with less memory than its job is held to it.
func TestStepsAreEnclosed(t *testing.T) {
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	pid := filepath.Join(s.dir, "pid")
	// The shells of a double fork are gone, and so is the session's first process.
	left := s.script("left.sh", "#!/bin/sh\ntrap '' TERM HUP\n(setsid sh -c '(sleep 1000 & echo $! >"+pid+"; wait) & sleep 0.1' &)\nwhile [ ! -s "+pid+" ]; do sleep 0.01; done\n")
	stdout, stderr, code := s.srun("sh", "-c", "salloc -Q -n1 sh -c 'srun "+left+" && ! grep -q . /proc/$(cat "+pid+")/cmdline && echo it is gone'")
	if stdout != "it is gone\n" {
		t.Errorf("exit code %d; output %q; it said %q", code, stdout, stderr)
	}
	if os.Getuid() != 0 {
		return // without control groups the memory of a step has no limit of its own
	}
	eat := s.script("eat.sh", "#!/bin/sh\ndd if=/dev/zero of=/dev/null bs=200M count=1 status=none && echo fits\n")
	stdout, stderr, code = s.srun("salloc", "-Q", "-n1", "--mem=1500", "sh", "-c", "srun --mem=100 "+eat+"; echo $?; srun "+eat)
	want := "slurmstepd: error: Detected 1 oom_kill event in StepId=J.S. Some of the step tasks have been OOM Killed.\nsrun: error: n1: task 0: Out Of Memory\n"
	if stdout != "253\nfits\n" || code != 0 {
		t.Errorf("exit code %d; output %q; it said\n%swant\n%s", code, stdout, stderr, want)
	}
	stderr = strings.Replace(stderr, "Killed\n", "", 1) // the shell's own word, before or after
	if stderr != want {
		t.Errorf("it said\n%swant\n%s", stderr, want)
	}
	state := s.Good(s.dir, "sacct", "-n", "-P", "-j", "2.0", "-o", "State,ExitCode")
	if strings.TrimSpace(state) != "OUT_OF_MEMORY|0:125" {
		t.Errorf("the step is recorded as %s", state)
	}
}

// TestUseOfRunningSteps: sstat says which task has how much memory, and of the script what
// its steps do not use.
func TestUseOfRunningSteps(t *testing.T) {
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	// A shell that holds 20 MB in a variable, and one that does not.
	stdout, stderr, code := s.srun("sh", "-c", `mkfifo fifo && sbatch --parsable -N2 -n2 -o out --wrap 'srun sh -c "
		[ \$SLURM_PROCID = 0 ] || x=\$(head -c 20000000 /dev/zero | tr \"\\0\" x); echo ready; exec 3<>fifo; read y <&3"' &&
		until [ "$(grep -c ready out 2>/dev/null)" = 2 ]; do sleep 0.05; done
		sstat -a -n -P -j 1 -o JobID,NTasks,MaxRSSNode,MaxRSSTask && sstat -n -P -j 1.0 -o MaxRSS --noconvert; scancel 1`)
	lines := strings.Split(strings.TrimSpace(stdout), "\n")
	if code != 0 || len(lines) != 4 || lines[1] != "1.batch|1|n1|0" || lines[2] != "1.0|2|n2|1" {
		t.Fatalf("exit code %d, sstat says\n%s%s", code, stdout, stderr)
	}
	if kb, err := strconv.Atoi(strings.TrimSuffix(lines[3], "K")); err != nil || kb < 19_000 || kb > 80_000 {
		t.Errorf("a shell with 20 MB in a variable has %s", lines[3])
	}
}

// TestComponents: commands separated by colons are one application.
func TestComponents(t *testing.T) {
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "3", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	const show = `sh -c 'echo $0 $SLURM_JOB_ID.$SLURM_STEP_ID rank $SLURM_PROCID of $SLURM_NTASKS, node $SLURM_NODEID' `
	for _, c := range []struct{ name, command, want string }{
		{"without an allocation", "srun -n1 " + show + "a : -n2 " + show + "b",
			"a 1.0 rank 0 of 3, node 0\nb 1.0 rank 1 of 3, node 1\nb 1.0 rank 2 of 3, node 1\n"},
		{"in a heterogeneous job", `salloc -Q -n1 : -n1 sh -c "srun true; srun ` + strings.ReplaceAll(strings.ReplaceAll(show, "$", `\$`), `"`, `\"`) + `a : ` +
			strings.ReplaceAll(show, "$", `\$`) + `b"`, "a 3.1 rank 0 of 2, node 0\nb 3.1 rank 1 of 2, node 1\n"},
		{"in an ordinary job: nodes of their own", `salloc -Q -N3 sh -c 'srun -n1 printenv SLURMD_NODENAME : -n1 printenv SLURMD_NODENAME'`, "n1\nn2\n"},
	} {
		stdout, stderr, _ := s.srun("sh", "-c", c.command+" | sort")
		if stdout != c.want {
			t.Errorf("%s: got\n%s%swant\n%s", c.name, stdout, stderr, c.want)
		}
	}
	_, stderr, code := s.srun("sh", "-c", "salloc -Q -N1 srun true : true")
	if want := "srun: error: Allocation failure of 1 nodes: job size of 1, already allocated 1 nodes to previous components.\n"; code != 1 || stderr != want {
		t.Errorf("more components than nodes: exit code %d, %q, want %q", code, stderr, want)
	}
}

// TestBinding: each task has the CPU that it was given, on a node that is the
// machine.
func TestBinding(t *testing.T) {
	c := realCluster(t, t.TempDir())
	s := &site{Cluster: c, t: t, dir: t.TempDir()}
	for _, b := range []struct{ bind, want string }{
		{"", "0 1"}, {"cores", "0 1"}, {"none", "0-1 0-1"}, {"map_cpu:1,0", "1 0"}, {"mask_cpu:3,2", "0-1 1"}, {"sockets", "0-1 0-1"},
	} {
		args := []string{"srun", "-l", "-n2"}
		if b.bind != "" {
			args = append(args, "--cpu-bind="+b.bind)
		}
		stdout, stderr, _ := s.srun(append(args, "grep", "Cpus_allowed_list", "/proc/self/status")...)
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
	stdout, stderr, _ := s.srun("srun", "-n1", "--mem-bind=verbose,map_mem:0", "head", "-n1", "/proc/self/numa_maps")
	if want := "mem-bind=MAP - n1, task  0  0 [PID]: mask 0x1 set\n"; stderr != want || !strings.Contains(stdout, " bind:0 ") {
		t.Errorf("--mem-bind=map_mem:0: %q, want %q; the pages are %s", stderr, want, stdout)
	}
	_, stderr, _ = s.srun("srun", "-n1", "--cpu-bind=verbose,map_cpu:1", "-c2", "true")
	if want := "cpu-bind=MAP - n1, task  0  0 [PID]: mask 0x2 set\n"; stderr != want {
		t.Errorf("--cpu-bind=verbose: %q, want %q", stderr, want)
	}
}

// TestWaysToLaunch: a program that is copied to its nodes first, a step that goes on
// without its srun, and one that says which other it waits for.
func TestWaysToLaunch(t *testing.T) {
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	s.script("tell", "#!/bin/sh\necho $0 $SLURMD_NODENAME\n")
	s.script("wait", "#!/bin/sh\ntrap 'echo USR1; exit 0' USR1\n: >waits\nsleep 60 &\nwait\n")
	for _, c := range []struct{ name, command, stdout, stderr string }{
		{"to a file", "srun --bcast=copies/told ./tell | sort", "./copies/told n1\n./copies/told n2\n", ""},
		{"to a directory", "srun --bcast=copies/ ./tell | sort", "./copies/slurm_bcast_2.0_n1 n1\n./copies/slurm_bcast_2.0_n2 n2\n", ""},
		{"with its libraries", "srun --bcast=copies/env --send-libs --bcast-exclude=NONE env | grep ^LD_LIBRARY_PATH | cut -d: -f1; ls copies/env_libs | grep -c libc.so",
			"LD_LIBRARY_PATH=./copies/env_libs\nLD_LIBRARY_PATH=./copies/env_libs\n1\n", ""},
		{"and signalled", "srun --bcast=copies/wait -n1 -N1 ./wait & until [ -e waits ]; do sleep 0.05; done; kill -USR1 $!; wait $!; echo $?", "USR1\n0\n", ""},
		{"without srun", `srun --async --parsable sh -c "sleep 1; ./tell"; swait --timeout=0; sort slurm-5.0.out`, "5.0\n./tell n1\n./tell n2\n", ""},
		{"without srun, from such a step", `srun --async -N1 -n1 sh -c "srun --async --overlap -N1 -n1 echo within; sleep 1"; swait --timeout=0; cat slurm-6.0.out slurm-6.1.out`,
			"Submitted step 6.0\nSubmitted step 6.1\nwithin\n", ""},
		{"one after the other", "srun sh -c 'echo begun; until [ -e go ]; do sleep 0.05; done' & until squeue -h -s | grep -q sh; do sleep 0.05; done; (sleep 0.3; touch go) & srun echo next; wait",
			"begun\nbegun\nnext\nnext\n", "srun: Step created for StepId=J.S\n"},
	} {
		stdout, stderr, _ := s.srun("salloc", "-Q", "-N2", "-n2", "sh", "-c", "mkdir -p copies; "+c.command)
		if got := strings.ReplaceAll(stdout, s.dir, "."); got != c.stdout || stderr != c.stderr {
			t.Errorf("%s: output\n%swant\n%sit said\n%swant\n%s", c.name, got, c.stdout, stderr, c.stderr)
		}
	}
}

// TestStepsOutliveTheirDaemons: the daemons of a step's nodes are killed, or stopped, and
// started again while it runs, also that through which srun speaks. Its tasks go on, and no byte
// of their output or input is lost or comes twice, nor is an exit code.
func TestStepsOutliveTheirDaemons(t *testing.T) {
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	counted := s.counting()
	id := s.submit("-N2", "-n2", "-o", "out", "--wrap", "srun ./count.sh < input; echo $? > code")
	// Beside it a step with a terminal, which goes on as well.
	s.script("shown.sh", `test -t 1; echo $?; i=0; last=
		while [ ! -s code ]; do
			i=$((i+1)); sleep 0.02; last="at $i"; echo $last
		done; echo last $i`)
	s.submit("-N1", "-n1", "-w", "n2", "-o", "shown", "--wrap", "script -qec 'srun --pty sh ./shown.sh' /dev/null; echo $? > shown.code")
	s.begun(2)
	s.await("the step with a terminal", func() bool { return s.written("shown") > 0 }) // one of which its srun has heard nothing fails
	s.crash("n2")
	s.crash("n1") // by which srun speaks
	before := s.written("out")
	s.stopDaemon("n1")
	s.Start("noded/n1")
	s.more("out", before)
	s.srun("sh", "-c", "until [ -s code ]; do sleep 0.05; done")
	s.srun("sh", "-c", "until [ -s shown.code ]; do sleep 0.05; done")
	shown := strings.Fields(strings.ReplaceAll(s.read("shown"), "^@", "")) // the terminal may show that script's own input has ended
	if n := len(shown); n < 5 || shown[0] != "0" || shown[n-2] != "last" || shown[n-1] != strconv.Itoa((n-3)/2) || s.read("shown.code") != "0\n" {
		t.Errorf("the step with a terminal ended with %q and showed %d words: %q", s.read("shown.code"), n, s.read("shown"))
	}
	counted(2)
	if code, _ := os.ReadFile(filepath.Join(s.dir, "code")); string(code) != "4\n" {
		t.Errorf("srun ended with %q, want 4", code)
	}
	if step := strings.TrimSpace(s.Good(s.dir, "sacct", "-n", "-P", "-j", id+".0", "-o", "State,ExitCode")); step != "FAILED|4:0" {
		t.Errorf("the step is recorded as %s", step)
	}
}

// TestDaemonsKilledUnderAFlood has tasks copy input to output as fast as they can while their node's
// daemon is killed again and again. Each must have had every line once and in order, and so must srun.
func TestDaemonsKilledUnderAFlood(t *testing.T) {
	const tasks, lines = 8, 150_000
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "8", "--mem", "4000"), t: t, dir: t.TempDir()}
	var input strings.Builder
	for i := range lines {
		fmt.Fprintf(&input, "%d %s\n", i, strings.Repeat("x", i%100))
	}
	if err := os.WriteFile(filepath.Join(s.dir, "input"), []byte(input.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	ended := make(chan string, 1)
	go func() {
		_, stderr, code := s.srun("sh", "-c", fmt.Sprintf("exec srun -n%d -l cat <input >out", tasks))
		ended <- fmt.Sprint(code, " ", stderr)
	}()
	s.more("out", 0)
	kills, text := 0, ""
	for text == "" {
		s.Kill("noded/n1")
		s.Start("noded/n1")
		kills++
		for before := s.written("out"); text == "" && s.written("out") <= before+1<<20; { // it goes on, or is over
			select {
			case text = <-ended:
			case <-time.After(10 * time.Millisecond):
			}
		}
	}
	if !strings.HasPrefix(text, "0 ") || kills < 2 {
		t.Errorf("after %d kills srun ends with %s", kills, text)
	}
	want := strings.Split(strings.TrimSuffix(input.String(), "\n"), "\n")
	var had [tasks]int
	for line := range strings.Lines(s.read("out")) {
		rank, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		n, err := strconv.Atoi(rank)
		if err != nil || n >= tasks || had[n] >= lines || text != want[had[n]] {
			t.Fatalf("after %v lines came %q", had, line)
		}
		had[n]++
	}
	for n := range had {
		if had[n] != lines {
			t.Errorf("task %d gave back %d lines, want %d", n, had[n], lines)
		}
	}
}

// TestThroughOtherNodes: a node of a large step is reached through another. Its tasks have the same
// input and output, and both go on when the daemon between them and srun is killed.
func TestThroughOtherNodes(t *testing.T) {
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "4", "--cpus", "2", "--mem", "4000"), t: t, dir: t.TempDir()}
	counted := s.counting()
	ended := make(chan string, 1)
	go func() {
		_, stderr, code := s.srun("sh", "-c", "exec srun --treewidth=1 -N4 -n4 ./count.sh <input >out")
		ended <- fmt.Sprint(code, " ", stderr)
	}()
	s.begun(4)
	s.crash("n2") // n3 and n4 are behind it
	s.crash("n1") // all others are
	if text := <-ended; !strings.HasPrefix(text, "6 ") {
		t.Errorf("srun ends with %s", text)
	}
	counted(4)
}

// counting makes a program that says its rank, the first line of its input and many numbers, then
// the sum of the rest of its input, and ends with its rank and three more; and that input. counted
// says what of it is not in the file out once.
func (s *site) counting() (counted func(tasks int)) {
	s.t.Helper()
	const lines = 4000
	s.script("count.sh", fmt.Sprintf(`#!/bin/sh
read first
i=0
while [ $i -lt %d ]; do
	echo "$SLURM_PROCID $first $i"; i=$((i+1)); [ $((i %% 20)) = 0 ] && sleep 0.01
done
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
					s.t.Fatalf("line %q came %d times", line, seen[line])
				}
			}
		}
		if sum := fmt.Sprintf("%x  -", md5.Sum([]byte(input[3:]))); seen[sum] != tasks {
			s.t.Errorf("the sum %s of the input came %d times, want %d", sum, seen[sum], tasks)
		}
	}
}

// begun waits until each task has said something.
func (s *site) begun(tasks int) {
	s.t.Helper()
	s.await("all tasks have begun", func() bool {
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

// crash kills a node's daemon and starts it again, and waits until the step goes on.
func (s *site) crash(node string) {
	s.t.Helper()
	before := s.written("out")
	s.Kill("noded/" + node)
	s.Start("noded/" + node)
	s.more("out", before)
}

// stopDaemon ends a node's daemon as a service manager does, and waits until it is gone.
func (s *site) stopDaemon(node string) {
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
			s.t.Fatalf("the daemon of %s does not end", node)
		}
	}
}

// written is how long a file is that a job writes.
func (s *site) written(name string) int64 {
	st, err := os.Stat(filepath.Join(s.dir, name))
	if err != nil {
		return 0
	}
	return st.Size()
}

// more waits until a job has written more into a file.
func (s *site) more(name string, than int64) {
	s.t.Helper()
	for end := time.Now().Add(time.Minute); s.written(name) <= than+1000; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("%s stays at %d bytes", name, than)
		}
	}
}
