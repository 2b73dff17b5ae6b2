package mpi

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// library describes an MPI implementation under test.
type library struct {
	name     string // suffix of its mpicc and mpirun commands
	packages string // Debian packages that provide it
	option   string // srun option that selects its PMI protocol
	// spawnError is the message expected from MPI_Comm_spawn. Debian's MPICH
	// fails without sending the request.
	spawnError string
}

func libraries() []library {
	return []library{
		{"mpich", "mpich libmpich-dev", "--mpi=pmi2", "Error in spawn call"},
		{"openmpi", "openmpi-bin libopenmpi-dev", "--mpi=pmix", "error: MPI_Comm_spawn is not supported"},
	}
}

// session is a test cluster and a working directory that all of its nodes can access.
type session struct {
	*cluster.Cluster
	dir string
}

// shell runs a shell command line in s.dir with the cluster's commands on PATH.
func (s *session) shell(line string) (stdout, stderr string, code int) {
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir = s.dir
	cmd.Env = append(s.Env(),
		// There are more ranks than CPUs, so ranks must yield while they wait.
		"MPIR_CVAR_POLLS_BEFORE_YIELD=1", "OMPI_MCA_mpi_yield_when_idle=1",
		// All nodes share one machine, where only the loopback interface is sure to exist.
		"OMPI_MCA_pml=ob1", "OMPI_MCA_btl=self,vader,tcp", "OMPI_MCA_btl_tcp_if_include=lo",
		// hwloc probes the host's X displays, which may be another test's, and prints their refusals.
		"HWLOC_COMPONENTS=-gl",
		"OMPI_ALLOW_RUN_AS_ROOT=1", "OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1")
	var out, errs bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &errs
	cmd.Run()
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// compile builds a C program and returns its path. It skips the test if the compiler or a header
// is missing.
func (s *session) compile(t *testing.T, source, packages, compiler string, extraArgs ...string) string {
	t.Helper()
	program := filepath.Join(s.dir, compiler+"-"+strings.TrimSuffix(filepath.Base(source), ".c"))
	out, err := exec.Command(compiler, append([]string{"-o", program, source}, extraArgs...)...).CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) || strings.Contains(string(out), ".h: No such file") {
		t.Skip("needs the packages " + packages + ", which make test-full installs as root")
	}
	if err != nil {
		t.Fatalf("%s: %v\n%s", compiler, err, out)
	}
	return program
}

// ringOutput returns the sorted output of testdata/ring.c for size ranks. The program passes a
// token around the ring and sums a value from every rank.
func ringOutput(size int) string {
	var b strings.Builder
	for rank := range size {
		n := rank + 1 // the token has summed the numbers 1 to n
		if rank == 0 {
			n = size
		}
		fmt.Fprintf(&b, "rank %d of %d ring %d sum %d\n", rank, size, n*(n+1)/2, size*(size-1)/2)
	}
	return b.String()
}

// pmi2Config is a cluster.toml that makes PMI-2 the default for srun --mpi.
const pmi2Config = `
[programs]
mpi = "pmi2"
ports = "12000-12002"
[[node]]
names = "n[1-4]"
cpus = 4
memory = 4000
[[partition]]
name = "debug"
nodes = "n[1-4]"
default = true
`

// TestMPI_Srun checks that ranks find each other on one node, on four nodes and across the
// components of a heterogeneous step, and that MPI_Abort terminates them all.
func TestMPI_Srun(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "cluster.toml")
	if err := os.WriteFile(file, []byte(pmi2Config), 0o644); err != nil {
		t.Fatal(err)
	}
	if os.Getuid() == 0 {
		shareMounts(t)
	}
	s := &session{cluster.Up(t, "--conf", file), dir}
	t.Run("reserved ports", func(t *testing.T) {
		// The second step finds all ports taken, the third gets them after their release, and the
		// last requests too many.
		stdout, stderr, _ := s.shell(`mkfifo end; salloc -N1 -n2 sh -c '
srun -n1 --resv-ports=3 sh -c "printenv SLURM_STEP_RESV_PORTS; cat end" | (grep -m1 . || exit; srun -I --overlap --resv-ports=1 true; echo $?; : >end)
srun --resv-ports printenv SLURM_STEP_RESV_PORTS; srun --resv-ports=4 true; echo $?'`)
		if want := "12000-12002\n1\n12000-12002\n12000-12002\n1\n"; stdout != want {
			t.Errorf("got %q, want %q\n%s", stdout, want, stderr)
		}
	})
	for _, l := range libraries() {
		t.Run(l.name, func(t *testing.T) {
			if _, err := os.Stat(filepath.Join(s.Bin, "muster-pmix")); err != nil && l.option == "--mpi=pmix" {
				t.Skip("needs muster-pmix; make build needs a C compiler, pkg-config and libpmix-dev to build it")
			}
			program := s.compile(t, "testdata/ring.c", l.packages, "mpicc."+l.name)
			run := "srun " + l.option + " "
			for _, c := range []struct {
				line string
				size int
			}{
				{run + "-N1 -n2 " + program, 2},
				{run + "-N4 -n4 " + program, 4},
				{"salloc -Q -N3 -n3 " + run + "-N1 -n1 " + program + " : -N2 -n2 " + program, 3},
			} {
				stdout, stderr, _ := s.shell(c.line + " | sort")
				if want := ringOutput(c.size); stdout != want {
					t.Errorf("%s:\n%s%swant\n%s", c.line, stdout, stderr, want)
				}
			}
			if stdout, stderr, code := s.shell(run + "-N2 -n2 " + program + " abort"); code == 0 || stdout != "" {
				t.Errorf("MPI_Abort: srun exited with %d, want a failure and no stdout:\n%s%s", code, stdout, stderr)
			}
			if stdout, stderr, code := s.shell("timeout 60 " + run + "-n2 /none"); code != 2 || stdout != "" || !strings.Contains(stderr, "No such file or directory") {
				t.Errorf("missing program: srun exited with %d, want 2 and an ENOENT message:\n%s%s", code, stdout, stderr)
			}
			if stdout, stderr, code := s.shell(run + "-n1 -e /dev/null/%t true"); code != 1 || strings.Contains(stderr, "Node failure") {
				t.Errorf("unopenable error file: srun exited with %d, want 1 and no node failure:\n%s%s", code, stdout, stderr)
			}
			if stdout, stderr, code := s.shell(run + "-n2 " + program + " spawn"); code == 0 || stdout != "" || !strings.Contains(stderr, l.spawnError) {
				t.Errorf("MPI_Comm_spawn: srun exited with %d, want a failure with the spawn error:\n%s%s", code, stdout, stderr)
			}
			checkTaskFailure(t, s, l, program)
			checkMpirunInBatchJob(t, s, l, program)
			checkGracefulCancel(t, s, l)
			checkNameLookup(t, s, l)
		})
	}
	t.Run("spawn", func(t *testing.T) {
		program := s.compile(t, "testdata/spawn.c", "gcc", "cc")
		stdout, stderr, code := s.shell("srun -N2 -n1 " + program + " | sort")
		const found = ", two words : cmd=get_result rc=0 msg=success value=tag#0$x\n"
		if want := "0 of 2" + found + "1 of 2" + found + "starts others: cmd=spawn_result rc=0\n"; stdout != want {
			t.Errorf("spawn: exit code %d, got\n%s%swant\n%s", code, stdout, stderr, want)
		}
		if stdout, stderr, code := s.shell("srun -n1 " + program + " " + filepath.Base(program)); code != 0 || strings.Count(stdout, found) != 2 {
			t.Errorf("spawn of a program in the working directory: exit code %d:\n%s%s", code, stdout, stderr)
		}
		if stdout, stderr, code := s.shell("timeout 60 srun -n1 " + program + " /none"); code != 2 {
			t.Errorf("spawn of a missing program: exit code %d, want 2:\n%s%s", code, stdout, stderr)
		}
	})
	t.Run("libpmi2", func(t *testing.T) {
		program := s.compile(t, "../../../noded/steps/pmi/testdata/client.c", "gcc libpmi2-0-dev", "cc", "-lpmi2")
		stdout, stderr, _ := s.shell("srun -N4 -n4 " + program + " | sort")
		var want strings.Builder
		for rank := range 4 {
			next := (rank + 1) % 4
			fmt.Fprintf(&want, "rank %d of 4: next has 2=%d; node has made by %d; map (vector,(0,4,1)) port port 7\n", rank, next*next, rank)
		}
		if stdout != want.String() {
			t.Errorf("%s%swant\n%s", stdout, stderr, want.String())
		}
	})
}

// shareMounts moves the calling goroutine and the processes it starts into a new mount namespace
// with shared propagation, as systemd sets up on a host. A temporary cluster needs this to make
// its node names resolve.
func shareMounts(t *testing.T) {
	runtime.LockOSThread() // never unlocked: the thread exits with the test
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""); err != nil {
		t.Fatal(err)
	}
}

// checkTaskFailure checks that a failed task terminates the others only if it was inside the MPI program.
func checkTaskFailure(t *testing.T, s *session, l library, program string) {
	run := "timeout 60 srun -N2 -n2 " + l.option + " "
	for _, first := range []string{"true", program + " >/dev/null"} {
		script := first + `; [ $SLURM_PROCID = 0 ] && exit 7; sleep 1; echo saved`
		if stdout, stderr, code := s.shell(run + "sh -c '" + script + "'"); stdout != "saved\n" || code != 7 {
			t.Errorf("%s: srun exited with %d, want 7 after the other task has saved:\n%s%s", script, code, stdout, stderr)
		}
	}
	if stdout, stderr, code := s.shell(run + program + " crash"); code != 143 {
		t.Errorf("crash of a rank: srun exited with %d, want 143:\n%s%s", code, stdout, stderr)
	}
}

// checkMpirunInBatchJob checks that mpirun in a batch script starts its daemons on all nodes
// through srun, and that they connect back to it by node name.
func checkMpirunInBatchJob(t *testing.T, s *session, l library, program string) {
	if os.Getuid() != 0 {
		t.Log("skipping mpirun: node names resolve only in a cluster started by root")
		return
	}
	stdout, stderr, code := s.shell("timeout 60 sbatch -W -N4 -n4 -o mpirun.out --wrap 'mpirun." + l.name + " " + program + "' && sort mpirun.out")
	if _, out, _ := strings.Cut(stdout, "\n"); out != ringOutput(4) || code != 0 {
		t.Errorf("mpirun in a batch script: sbatch exited with %d, got\n%s%swant\n%s", code, stdout, stderr, ringOutput(4))
	}
}

// checkNameLookup checks that a rank can look up a name that another rank has published, and
// connect to that rank.
func checkNameLookup(t *testing.T, s *session, l library) {
	program := s.compile(t, "testdata/names.c", l.packages, "mpicc."+l.name)
	for arg, want := range map[string]string{"": "found 0\n", "connect": "found 2\n"} {
		if arg != "" && l.name == "mpich" {
			continue // Debian's MPICH supports no ports under any launcher
		}
		if stdout, stderr, code := s.shell("timeout 60 srun " + l.option + " -N3 -n3 " + program + " " + arg); stdout != want || code != 0 {
			t.Errorf("name lookup %q: srun exited with %d, got\n%s%swant\n%s", arg, code, stdout, stderr, want)
		}
	}
}

// checkGracefulCancel checks that the ranks of a canceled step have time to save their state, that
// the exit of the first rank does not disturb the second, and that the PMI server leaves no
// temporary files behind.
func checkGracefulCancel(t *testing.T, s *session, l library) {
	tmpDir := filepath.Join(s.dir, l.name)
	if err := os.Mkdir(tmpDir, 0o755); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(filepath.Join(s.dir, "up.0"))
	stdout, stderr, _ := s.shell("TMPDIR=" + tmpDir + ` srun ` + l.option + ` -J ` + l.name + ` -n2 sh -c '
		trap "echo told; sleep 1.$((5 * SLURM_PROCID)); echo saved; exit 1" TERM
		: > up.$SLURM_PROCID
		[ $SLURM_PROCID = 0 ] || { until [ -e up.0 ]; do sleep 0.01; done; scancel -n ` + l.name + `; }
		while :; do sleep 0.01; done'`)
	if strings.Count(stdout, "told\n") != 2 || strings.ReplaceAll(stdout, "told\n", "") != "saved\nsaved\n" {
		t.Errorf("want both canceled ranks to get SIGTERM and save, got\n%s%s", stdout, stderr)
	}
	if left, err := os.ReadDir(tmpDir); err != nil || len(left) > 0 {
		t.Errorf("TMPDIR contains %v (error: %v), want it empty", left, err)
	}
}

// TestPMI_SurvivesDaemonRestarts repeatedly kills and restarts the daemons between srun and the
// ranks while the ranks run one fence after another. No fence may be lost.
func TestPMI_SurvivesDaemonRestarts(t *testing.T) {
	t.Parallel()
	s := &session{cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t.TempDir()}
	program := s.compile(t, "../../../noded/steps/pmi/testdata/client.c", "gcc libpmi2-0-dev", "cc", "-lpmi2")
	stopFile := filepath.Join(s.dir, "until")
	if _, stderr, code := s.shell("salloc -Q --no-shell -N2 -n2 -J held"); code != 0 {
		t.Fatal(stderr)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", "exec srun --mpi=pmi2 --jobid=$(squeue -h -n held -o %i) "+program)
	cmd.Dir = s.dir
	cmd.Env = append(s.Env(), "UNTIL="+stopFile)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	for _, daemon := range []string{"login", "noded/n1", "noded/n2", "login", "noded/n1"} {
		if !lines.Scan() || lines.Text() != "met" {
			t.Fatalf("got line %q, want another completed fence", lines.Text())
		}
		s.Kill(daemon)
		s.Start(daemon)
	}
	if err := os.WriteFile(stopFile, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	ended := 0
	for lines.Scan() {
		if strings.HasPrefix(lines.Text(), "rank ") {
			ended++
		}
	}
	if err := cmd.Wait(); err != nil || ended != 2 {
		t.Errorf("%d of 2 ranks finished; srun error: %v", ended, err)
	}
}

// TestMPI_SurvivesNodedRestart checks that a program finishes although the noded through which one
// node communicates with the other is killed and restarted.
func TestMPI_SurvivesNodedRestart(t *testing.T) {
	t.Parallel()
	s := &session{cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t.TempDir()}
	for _, l := range libraries() {
		t.Run(l.name, func(t *testing.T) {
			if _, err := os.Stat(filepath.Join(s.Bin, "muster-pmix")); err != nil && l.option == "--mpi=pmix" {
				t.Skip("needs muster-pmix")
			}
			program := s.compile(t, "testdata/wait.c", l.packages, "mpicc."+l.name)
			stopFile := filepath.Join(s.dir, l.name+".until")
			outFile := filepath.Join(s.dir, l.name+".said")
			ended := make(chan string, 1)
			go func() {
				stdout, stderr, code := s.shell("timeout 60 srun " + l.option + " -N2 -n4 " + program + " " + stopFile + " | tee " + outFile)
				ended <- fmt.Sprint(stdout, stderr, code)
			}()
			for b := []byte(nil); len(b) == 0; b, _ = os.ReadFile(outFile) {
				select {
				case text := <-ended:
					t.Fatal(text)
				case <-time.After(10 * time.Millisecond):
				}
			}
			s.Kill("noded/n1")
			s.Start("noded/n1")
			if err := os.WriteFile(stopFile, nil, 0o644); err != nil {
				t.Fatal(err)
			}
			if text := <-ended; text != "up\n4\n0" {
				t.Errorf("unexpected output and exit code: %s", text)
			}
		})
	}
}

// TestPMI_StoppedServer checks that ranks still receive signals and exit after their user has
// stopped the PMI server with SIGSTOP.
func TestPMI_StoppedServer(t *testing.T) {
	t.Parallel()
	s := &session{cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "4", "--mem", "4000"), t.TempDir()}
	for _, server := range []struct{ option, program string }{{"--mpi=pmi2", "muster-shepherd\x00pmi\x00"}, {"--mpi=pmix", "muster-pmix\x00"}} {
		if _, err := os.Stat(filepath.Join(s.Bin, "muster-pmix")); err != nil && server.option == "--mpi=pmix" {
			continue
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, filepath.Join(s.Bin, "srun"), server.option, "-n1", "sh", "-c", `trap "echo got; exit 4" USR1; echo up; while :; do sleep 0.01; done`)
		cmd.Env = append(s.Env(), "OF="+s.dir)
		cmd.Stderr = os.Stderr
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(out)
		lines.Scan()
		if err := syscall.Kill(s.awaitProcess(t, server.program), syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		cmd.Process.Signal(syscall.SIGUSR1)
		lines.Scan()
		if err := cmd.Wait(); lines.Text() != "got" || cmd.ProcessState.ExitCode() != 4 {
			t.Errorf("%s: task printed %q, srun error: %v; want the signal handled and exit code 4", server.option, lines.Text(), err)
		}
	}
}

// awaitProcess returns the PID of a process whose command line ends in program and whose
// environment has OF set to s.dir. It waits, because a step's tasks may start before its PMI server.
func (s *session) awaitProcess(t *testing.T, program string) int {
	t.Helper()
	var found int
	poll.Until(t, fmt.Sprintf("the process %q", program), func() bool {
		all, err := filepath.Glob("/proc/[0-9]*")
		if err != nil {
			t.Fatal(err)
		}
		for _, dir := range all {
			line, _ := os.ReadFile(filepath.Join(dir, "cmdline"))
			env, _ := os.ReadFile(filepath.Join(dir, "environ"))
			if pid, err := strconv.Atoi(filepath.Base(dir)); err == nil && strings.HasSuffix(string(line), program) && strings.Contains(string(env), "OF="+s.dir) {
				found = pid
				return true
			}
		}
		return false
	})
	return found
}

// TestMPI_Mpirun checks that each library's own launcher finds the nodes of an allocation and
// starts its daemons there with srun.
func TestMPI_Mpirun(t *testing.T) {
	t.Parallel()
	s := &session{cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t.TempDir()}
	for _, l := range libraries() {
		t.Run(l.name, func(t *testing.T) {
			program := s.compile(t, "testdata/ring.c", l.packages, "mpicc."+l.name)
			if _, err := exec.LookPath("mpirun." + l.name); err != nil {
				t.Skip("needs the packages " + l.packages)
			}
			for _, nodes := range []string{"1", "2"} {
				stdout, stderr, _ := s.shell("salloc -Q -n2 -N" + nodes + " mpirun." + l.name + " " + program + " | sort")
				if want := ringOutput(2); stdout != want {
					t.Errorf("%s nodes:\n%s%swant\n%s", nodes, stdout, stderr, want)
				}
			}
		})
	}
}
