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

	"muster/test/cluster"
)

// library is one of those that programs are built with.
type library struct {
	name, packages, option string
	refuses                string // what its programs are told that start others; Debian's MPICH does not ask
}

func libraries() []library {
	return []library{{"mpich", "mpich libmpich-dev", "--mpi=pmi2", "Error in spawn call"}, {"openmpi", "openmpi-bin libopenmpi-dev", "--mpi=pmix", "error: MPI_Comm_spawn is not supported"}}
}

// site is a cluster and a directory that its nodes see.
type site struct {
	*cluster.Cluster
	dir string
}

// shell runs a command line whose programs are those under test.
func (s *site) shell(line string) (stdout, stderr string, code int) {
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir, cmd.Env = s.dir, append(s.Env(),
		// The processes are more than the CPUs: they give them away while they wait.
		"MPIR_CVAR_POLLS_BEFORE_YIELD=1", "OMPI_MCA_mpi_yield_when_idle=1",
		// The nodes are one machine, and the one network that it is sure to have is its own.
		"OMPI_MCA_pml=ob1", "OMPI_MCA_btl=self,vader,tcp", "OMPI_MCA_btl_tcp_if_include=lo",
		"OMPI_ALLOW_RUN_AS_ROOT=1", "OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1")
	var out, errs bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &errs
	cmd.Run()
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// compile compiles a program, or skips the test where what it needs is missing.
func (s *site) compile(t *testing.T, source, packages, compiler string, more ...string) string {
	t.Helper()
	program := filepath.Join(s.dir, compiler+"-"+strings.TrimSuffix(filepath.Base(source), ".c"))
	out, err := exec.Command(compiler, append([]string{"-o", program, source}, more...)...).CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) || strings.Contains(string(out), ".h: No such file") {
		t.Skip("needs the packages " + packages + ", which make test-full installs as root")
	}
	if err != nil {
		t.Fatalf("%s: %v\n%s", compiler, err, out)
	}
	return program
}

// said is what the processes of testdata/ring.c print: a token was passed round, and each
// has heard from each.
func said(size int) string {
	var b strings.Builder
	for rank := range size {
		at := rank + 1 // numbers that the token has summed up
		if rank == 0 {
			at = size
		}
		fmt.Fprintf(&b, "rank %d of %d ring %d sum %d\n", rank, size, at*(at+1)/2, size*(size-1)/2)
	}
	return b.String()
}

// settings are those of a cluster whose steps speak PMI-2 where srun has no --mpi.
const settings = `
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

// TestUnderSrun: the processes of a program find each other on one node, over four and over
// the components of a step, and all end when one calls for it.
func TestUnderSrun(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "cluster.toml")
	if err := os.WriteFile(file, []byte(settings), 0o644); err != nil {
		t.Fatal(err)
	}
	if os.Getuid() == 0 {
		shareMounts(t)
	}
	s := &site{cluster.Up(t, "--conf", file), dir}
	t.Run("reserved ports", func(t *testing.T) {
		// The second step finds all ports held, the third has them again, and the last asks for too many.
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
				t.Skip("needs muster-pmix, for which make build needs a C compiler, pkg-config and libpmix-dev")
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
				if want := said(c.size); stdout != want {
					t.Errorf("%s:\n%s%swant\n%s", c.line, stdout, stderr, want)
				}
			}
			if stdout, stderr, code := s.shell(run + "-N2 -n2 " + program + " abort"); code == 0 || stdout != "" {
				t.Errorf("after MPI_Abort srun ends with %d and says\n%s%s", code, stdout, stderr)
			}
			if stdout, stderr, code := s.shell("timeout 60 " + run + "-n2 /none"); code != 2 || stdout != "" || !strings.Contains(stderr, "No such file or directory") {
				t.Errorf("of a program that is not there srun says with %d\n%s%s", code, stdout, stderr)
			}
			if stdout, stderr, code := s.shell(run + "-n1 -e /dev/null/%t true"); code != 1 || strings.Contains(stderr, "Node failure") {
				t.Errorf("with a file for errors that can't be opened srun ends with %d and says\n%s%s", code, stdout, stderr)
			}
			if stdout, stderr, code := s.shell(run + "-n2 " + program + " spawn"); code == 0 || stdout != "" || !strings.Contains(stderr, l.refuses) {
				t.Errorf("after MPI_Comm_spawn srun ends with %d and says\n%s%s", code, stdout, stderr)
			}
			byItsOwnLauncher(t, s, l, program)
			savesWhenCancelled(t, s, l)
			findEachOther(t, s, l)
		})
	}
	t.Run("spawn", func(t *testing.T) {
		program := s.compile(t, "testdata/spawn.c", "gcc", "cc")
		stdout, stderr, code := s.shell("srun -N2 -n1 " + program + " | sort")
		const found = ", two words: cmd=get_result rc=0 msg=success value=tag#0$x\n"
		if want := "0 of 2" + found + "1 of 2" + found + "starts others: cmd=spawn_result rc=0\n"; stdout != want {
			t.Errorf("a program that starts another ends with %d and says\n%s%swant\n%s", code, stdout, stderr, want)
		}
		if stdout, stderr, code := s.shell("timeout 60 srun -n1 " + program + " /none"); code != 2 {
			t.Errorf("a program that starts one that is not there ends with %d and says\n%s%s", code, stdout, stderr)
		}
	})
	t.Run("libpmi2", func(t *testing.T) {
		program := s.compile(t, "../../noded/pmi/testdata/client.c", "gcc libpmi2-0-dev", "cc", "-lpmi2")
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

// shareMounts takes the calling goroutine, and what it starts, into a mount name space as systemd
// makes that of a host: there a throw-away cluster has its nodes' names resolved.
func shareMounts(t *testing.T) {
	runtime.LockOSThread() // the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""); err != nil {
		t.Fatal(err)
	}
}

// byItsOwnLauncher: mpirun in a batch script starts its daemons on all nodes by srun, and these
// find it by its node's name.
func byItsOwnLauncher(t *testing.T, s *site, l library, program string) {
	if os.Getuid() != 0 {
		t.Log("mpirun is left out: the nodes' names are known to their processes only where root started the cluster")
		return
	}
	stdout, stderr, code := s.shell("timeout 60 sbatch -W -N4 -n4 -o mpirun.out --wrap 'mpirun." + l.name + " " + program + "' && sort mpirun.out")
	if _, out, _ := strings.Cut(stdout, "\n"); out != said(4) || code != 0 {
		t.Errorf("mpirun in a batch script: sbatch ends with %d and says\n%s%swant\n%s", code, stdout, stderr, said(4))
	}
}

// findEachOther: a process finds another by the name that this has published, and connects to it.
func findEachOther(t *testing.T, s *site, l library) {
	program := s.compile(t, "testdata/names.c", l.packages, "mpicc."+l.name)
	for arg, want := range map[string]string{"": "found 0\n", "connect": "found 2\n"} {
		if arg != "" && l.name == "mpich" {
			continue // Debian's has no ports, under no launcher
		}
		if stdout, stderr, code := s.shell("timeout 60 srun " + l.option + " -N3 -n3 " + program + " " + arg); stdout != want || code != 0 {
			t.Errorf("names, %s: srun ends with %d and says\n%s%swant\n%s", arg, code, stdout, stderr, want)
		}
	}
}

// savesWhenCancelled: processes that are told to end have time to save what they have, as
// long as they need what serves them, and nothing of that is left. The end of the first does not disturb the other.
func savesWhenCancelled(t *testing.T, s *site, l library) {
	files := filepath.Join(s.dir, l.name)
	if err := os.Mkdir(files, 0o755); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(filepath.Join(s.dir, "up.0"))
	stdout, stderr, _ := s.shell("TMPDIR=" + files + ` srun ` + l.option + ` -J ` + l.name + ` -n2 sh -c '
		trap "echo told; sleep 1.$((5 * SLURM_PROCID)); echo saved; exit 1" TERM
		: > up.$SLURM_PROCID
		[ $SLURM_PROCID = 0 ] || { until [ -e up.0 ]; do sleep 0.01; done; scancel -n ` + l.name + `; }
		while :; do sleep 0.01; done'`)
	if strings.Count(stdout, "told\n") != 2 || strings.ReplaceAll(stdout, "told\n", "") != "saved\nsaved\n" {
		t.Errorf("a program that was cancelled says\n%s%s", stdout, stderr)
	}
	if left, err := os.ReadDir(files); err != nil || len(left) > 0 {
		t.Errorf("it leaves %v, %v in its directory for temporary files", left, err)
	}
}

// TestLostConnections: the daemons through which srun speaks with the processes of a program are
// killed and started again while these meet all the time. No meeting is lost.
func TestLostConnections(t *testing.T) {
	s := &site{cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t.TempDir()}
	program := s.compile(t, "../../noded/pmi/testdata/client.c", "gcc libpmi2-0-dev", "cc", "-lpmi2")
	until := filepath.Join(s.dir, "until")
	if _, stderr, code := s.shell("salloc -Q --no-shell -N2 -n2 -J held"); code != 0 {
		t.Fatal(stderr)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", "exec srun --mpi=pmi2 --jobid=$(squeue -h -n held -o %i) "+program)
	cmd.Dir = s.dir
	cmd.Env = append(s.Env(), "UNTIL="+until)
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
			t.Fatalf("the processes say %q and do not meet any more", lines.Text())
		}
		s.Kill(daemon)
		s.Start(daemon)
	}
	if err := os.WriteFile(until, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	ended := 0
	for lines.Scan() {
		if strings.HasPrefix(lines.Text(), "rank ") {
			ended++
		}
	}
	if err := cmd.Wait(); err != nil || ended != 2 {
		t.Errorf("%d of 2 processes came to their end, srun with %v", ended, err)
	}
}

// TestNodeStartedAnew: a program comes to its end although the daemon of a node, by which that
// spoke with the others, was killed and started again.
func TestNodeStartedAnew(t *testing.T) {
	s := &site{cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t.TempDir()}
	for _, l := range libraries() {
		t.Run(l.name, func(t *testing.T) {
			if _, err := os.Stat(filepath.Join(s.Bin, "muster-pmix")); err != nil && l.option == "--mpi=pmix" {
				t.Skip("needs muster-pmix")
			}
			program := s.compile(t, "testdata/wait.c", l.packages, "mpicc."+l.name)
			until := filepath.Join(s.dir, l.name+".until")
			said := filepath.Join(s.dir, l.name+".said")
			ended := make(chan string, 1)
			go func() {
				stdout, stderr, code := s.shell("timeout 60 srun " + l.option + " -N2 -n4 " + program + " " + until + " | tee " + said)
				ended <- fmt.Sprint(stdout, stderr, code)
			}()
			for b := []byte(nil); len(b) == 0; b, _ = os.ReadFile(said) {
				select {
				case text := <-ended:
					t.Fatal(text)
				case <-time.After(10 * time.Millisecond):
				}
			}
			s.Kill("noded/n1")
			s.Start("noded/n1")
			if err := os.WriteFile(until, nil, 0o644); err != nil {
				t.Fatal(err)
			}
			if text := <-ended; text != "up\n4\n0" {
				t.Errorf("the program says %s", text)
			}
		})
	}
}

// TestAStoppedServer: the processes of a program get their signals, and end, although their user
// has stopped the program that serves them.
func TestAStoppedServer(t *testing.T) {
	s := &site{cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "4", "--mem", "4000"), t.TempDir()}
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
		if err := syscall.Kill(s.process(t, server.program), syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		cmd.Process.Signal(syscall.SIGUSR1)
		lines.Scan()
		if err := cmd.Wait(); lines.Text() != "got" || cmd.ProcessState.ExitCode() != 4 {
			t.Errorf("%s: the process says %q and srun ends with %v", server.option, lines.Text(), err)
		}
	}
}

// process finds a process with OF in its environment by how its command line ends.
func (s *site) process(t *testing.T, program string) int {
	t.Helper()
	all, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range all {
		line, _ := os.ReadFile(filepath.Join(dir, "cmdline"))
		env, _ := os.ReadFile(filepath.Join(dir, "environ"))
		if pid, err := strconv.Atoi(filepath.Base(dir)); err == nil && strings.HasSuffix(string(line), program) && strings.Contains(string(env), "OF="+s.dir) {
			return pid
		}
	}
	t.Fatalf("there is no process %q", program)
	return 0
}

// TestMpirun: the launchers that come with the libraries find the nodes of an allocation,
// and start their daemons there with srun.
func TestMpirun(t *testing.T) {
	s := &site{cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "4", "--mem", "4000"), t.TempDir()}
	for _, l := range libraries() {
		t.Run(l.name, func(t *testing.T) {
			program := s.compile(t, "testdata/ring.c", l.packages, "mpicc."+l.name)
			if _, err := exec.LookPath("mpirun." + l.name); err != nil {
				t.Skip("needs the packages " + l.packages)
			}
			for _, nodes := range []string{"1", "2"} {
				stdout, stderr, _ := s.shell("salloc -Q -n2 -N" + nodes + " mpirun." + l.name + " " + program + " | sort")
				if want := said(2); stdout != want {
					t.Errorf("%s nodes:\n%s%swant\n%s", nodes, stdout, stderr, want)
				}
			}
		})
	}
}
