package launcher

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
	"unsafe"

	"muster/noded/shepherd"
	"muster/test/framework/executable"

	"golang.org/x/sys/unix"
)

// withBothForks runs a test against a server with isolated launches, and one without. Everybody may write to dir.
func withBothForks(t *testing.T, test func(t *testing.T, c *shepherd.Client, dir string)) {
	for _, name := range []string{"isolated", "fallback"} {
		t.Run(name, func(t *testing.T) {
			c, dir := serve(t, func(s *Server) { s.threads.spawner.fallback.Store(name == "fallback") })
			must(t, errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o777)))
			test(t, c, dir)
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// programSpec describes a program that runs without a shell, and not as root.
func programSpec(dir string, args ...string) *shepherd.Spec {
	s := newSpec(dir, 1, "")
	s.Path, s.Args, s.SearchPath = args[0], args, true
	s.Env = []byte("PATH=" + dir + ":/usr/bin:/bin")
	if s.UID == 0 {
		s.UID, s.GID, s.Groups = 65534, 65533, []uint32{7, 8}
	}
	return s
}

// expectOutput launches s and compares its output with want, in which $$ stands for its PID.
// It returns the failure of the launch, if any.
func expectOutput(t *testing.T, c *shepherd.Client, s *shepherd.Spec, want string) *shepherd.Failure {
	t.Helper()
	c.Launch(s)
	defer c.Ack(s.Key)
	for {
		e, err := c.Next()
		must(t, err)
		if e.Started != nil {
			want = strings.ReplaceAll(want, "$$", strconv.Itoa(e.Started.PID))
			continue
		}
		if got, err := os.ReadFile(s.Stdout); err != nil || string(got) != want {
			t.Errorf("%q printed %q (%v), want %q; exit: %+v; failure: %v", s.Args, got, err, want, e.Exited, e.Failed)
		}
		return e.Failed
	}
}

// install copies a program of the host to path.
func install(t *testing.T, program, path string, mode uint32) {
	t.Helper()
	source, err := exec.LookPath(program)
	must(t, err)
	data, err := os.ReadFile(source)
	must(t, errors.Join(err, executable.Write(path, data), unix.Chmod(path, mode)))
}

func TestSpawn_GrantsThePrivilegesOfTheFile(t *testing.T) {
	var fs unix.Statfs_t
	must(t, unix.Statfs(os.TempDir(), &fs))
	if os.Getuid() != 0 || fs.Flags&unix.ST_NOSUID != 0 {
		t.Skip("needs root, and a temporary directory without nosuid")
	}
	withBothForks(t, func(t *testing.T, c *shepherd.Client, dir string) {
		expectOutput(t, c, programSpec(dir, "grep", "-E", "^([UG]id|Groups|CapPrm)", "/proc/self/status"),
			"Uid:\t65534\t65534\t65534\t65534\nGid:\t65533\t65533\t65533\t65533\nGroups:\t7 8 \nCapPrm:\t0000000000000000\n")

		install(t, "id", dir+"/setuid", 0o4755)
		expectOutput(t, c, programSpec(dir, "setuid", "-u"), "0\n")

		install(t, "id", dir+"/setgid", 0o2755)
		expectOutput(t, c, programSpec(dir, "setgid", "-g"), "0\n")

		install(t, "grep", dir+"/capable", 0o755)
		const revision2, effective = 0x02000000, 1 // struct vfs_cap_data in linux/capability.h
		capabilities, err := binary.Append(nil, binary.LittleEndian, [5]uint32{revision2 | effective, 1 << unix.CAP_KILL})
		must(t, errors.Join(err, unix.Setxattr(dir+"/capable", "security.capability", capabilities, 0)))
		expectOutput(t, c, programSpec(dir, "capable", "CapEff", "/proc/self/status"), "CapEff:\t0000000000000020\n")
	})
}

func TestSpawn_SearchSkipsWhatTheUserCannotExecute(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	withBothForks(t, func(t *testing.T, c *shepherd.Client, dir string) {
		install(t, "false", dir+"/echo", 0o700)
		expectOutput(t, c, programSpec(dir, "echo", "found"), "found\n")
	})
}

func TestSpawn_SetsUpAnExecuteOnlyProgram(t *testing.T) {
	var allowed unix.CPUSet
	must(t, unix.SchedGetaffinity(0, &allowed))
	cpu := 0
	for !allowed.IsSet(cpu) {
		cpu++
	}
	withBothForks(t, func(t *testing.T, c *shepherd.Client, dir string) {
		install(t, "sh", dir+"/secret", 0o111)
		s := programSpec(dir, "secret", "-c", `echo $SLURM_TASK_PID; ulimit -Sn; test $(ulimit -Sc) = $(ulimit -Hc) && echo clamped
			grep Cpus_allowed_list /proc/self/status`)
		s.Banner = shepherd.PIDPlaceholder + " and " + shepherd.PIDPlaceholder + "\n"
		s.Limits = []shepherd.Limit{{Resource: unix.RLIMIT_NOFILE, Value: 77}, {Resource: unix.RLIMIT_CORE, Value: unix.RLIM_INFINITY}}
		s.CPUs = []uint32{uint32(cpu)}
		expectOutput(t, c, s, fmt.Sprintf("$$ and $$\n$$\n77\nclamped\nCpus_allowed_list:\t%d\n", cpu))
	})
}

func TestSpawn_SetsTheMemoryPolicy(t *testing.T) {
	if _, _, errno := unix.Syscall6(unix.SYS_GET_MEMPOLICY, 0, 0, 0, 0, 0, 0); errno != 0 {
		t.Skipf("needs permission to set NUMA policies: %v", errno)
	}
	withBothForks(t, func(t *testing.T, c *shepherd.Client, dir string) {
		for _, policy := range []string{"bind:0", "prefer:0"} {
			s := programSpec(dir, "grep", "-om1", policy, "/proc/self/numa_maps")
			s.Memory = shepherd.MemoryPolicy{Nodes: 1, Prefer: policy == "prefer:0"}
			expectOutput(t, c, s, policy+"\n")
		}
	})
}

func TestSpawn_RunsWithoutOptionalSettings(t *testing.T) {
	withBothForks(t, func(t *testing.T, c *shepherd.Client, dir string) {
		s := programSpec(dir, "sh", "-c", "ulimit -Sn; echo $SLURM_TASK_PID")
		s.Limits = []shepherd.Limit{{Name: "NONE", Resource: 99, Value: 12}, {Name: "NOFILE", Resource: unix.RLIMIT_NOFILE, Value: 99}}
		expectOutput(t, c, s, "slurmstepd: error: Can't propagate RLIMIT_NONE of 12 from submit host: Invalid argument\n99\n$$\n")

		s = programSpec(dir, "echo", "ran")
		s.CPUs = []uint32{1023}
		s.Banner = shepherd.PIDPlaceholder + "\n"
		expectOutput(t, c, s, "slurmstepd: error: binding to CPUs [1023]: Invalid argument\n$$\nran\n")
	})
}

func TestSpawn_NeverRunsOutsideItsCgroup(t *testing.T) {
	withBothForks(t, func(t *testing.T, c *shepherd.Client, dir string) {
		s := programSpec(dir, "echo", "ran")
		s.CgroupsV1 = []string{dir + "/gone"}
		if f := expectOutput(t, c, s, ""); f == nil || f.Fault != shepherd.FaultNode || !strings.Contains(f.Text, "join cgroup "+dir+"/gone") {
			t.Errorf("got %+v, want a node fault that names the cgroup", f)
		}
	})
}

func TestSpawn_InheritsNoDescriptorsOrSignals(t *testing.T) {
	inherited, err := unix.Open(os.DevNull, unix.O_RDONLY, 0)
	must(t, err)
	defer unix.Close(inherited)
	signal.Ignore(unix.SIGHUP, unix.SIGTTOU, unix.Signal(lastSignal))
	defer signal.Reset(unix.SIGHUP, unix.SIGTTOU, unix.Signal(lastSignal))
	withBothForks(t, func(t *testing.T, c *shepherd.Client, dir string) {
		expectOutput(t, c, programSpec(dir, "sh", "-c", "ls /proc/$$/fd; cut -d' ' -f6 /proc/$$/stat"), "0\n1\n2\n$$\n")
		expectOutput(t, c, programSpec(dir, "grep", "-E", "^Sig(Blk|Ign)", "/proc/self/status"), "SigBlk:\t0000000000000000\nSigIgn:\t0000000000000000\n")
	})
}

func TestSpawn_RunsOnlyTextWithTheShell(t *testing.T) {
	withBothForks(t, func(t *testing.T, c *shepherd.Client, dir string) {
		must(t, executable.Write(dir+"/plain", []byte(`echo "$0|$1|$SLURM_TASK_PID"`)))
		must(t, executable.Write(dir+"/foreign", []byte("\x7fELF\x00\necho ran\n")))
		must(t, os.WriteFile(dir+"/data", []byte("echo ran"), 0o644))
		for program, want := range map[string]string{
			"./plain":   "./plain|a b|$$\n",
			"./foreign": "slurmstepd: error: execve(): ./foreign: Exec format error\n",
			"./data":    "slurmstepd: error: execve(): ./data: Permission denied\n",
		} {
			args := []string{program, "a b"}
			expectOutput(t, c, programSpec(dir, args...), want)
			expectOutput(t, c, programSpec(dir, shepherd.TaskPrologArgs("/proc/self/exe", nil, args)...), want)
		}
	})
}

// holdBeforeExec launches s with a banner that overfills a pipe. The child goes on once the banner has been read.
func holdBeforeExec(t *testing.T, c *shepherd.Client, s *shepherd.Spec) (pid int, banner io.Reader) {
	t.Helper()
	s.Stdout = filepath.Join(s.Dir, fmt.Sprint("fifo", s.Key.Job))
	s.Banner = shepherd.PIDPlaceholder + strings.Repeat(" ", 32*os.Getpagesize())
	must(t, unix.Mkfifo(s.Stdout, 0o600))
	c.Launch(s)
	fifo, err := os.Open(s.Stdout)
	must(t, err)
	t.Cleanup(func() { fifo.Close() })
	_, err = fmt.Fscan(fifo, &pid)
	must(t, err)
	return pid, fifo
}

// Death by one of these signals would dump the shepherd's memory, where fs.suid_dumpable allows that.
func TestSpawn_ChildDumpsNoCoreBeforeItsExec(t *testing.T) {
	withBothForks(t, func(t *testing.T, c *shepherd.Client, dir string) {
		for _, name := range strings.Fields("ABRT BUS FPE ILL QUIT SEGV SYS TRAP XCPU XFSZ") {
			number := unix.SignalNum("SIG" + name)
			id := uint32(number)
			pid, banner := holdBeforeExec(t, c, newSpec(dir, id, "true"))
			must(t, unix.Kill(pid, number))
			_, err := io.Copy(io.Discard, banner)
			must(t, err)
			if e := waitExit(t, c, id); e.Signal != 0 || e.Status != 128+uint32(number) {
				t.Errorf("SIG%s: got signal %d and status %d, want only status %d", name, e.Signal, e.Status, 128+number)
			}
		}
		c.Launch(newSpec(dir, 100, "ulimit -c 0; kill -ABRT $$"))
		if e := waitExit(t, c, 100); e.Signal != uint32(unix.SIGABRT) {
			t.Errorf("after the exec: got signal %d and status %d, want SIGABRT", e.Signal, e.Status)
		}
	})
}

// A user can stop a child before its exec.
func TestSpawn_StoppedChildBlocksOnlyItsJob(t *testing.T) {
	withBothForks(t, func(t *testing.T, c *shepherd.Client, dir string) {
		otherR, otherW, err := os.Pipe()
		must(t, err)
		defer otherR.Close()
		s := newSpec(dir, 2, "true")
		pid, _ := holdBeforeExec(t, c, s)
		must(t, unix.Kill(pid, unix.SIGSTOP))

		runtime.GC()
		must(t, errors.Join(otherW.Close(), otherR.SetDeadline(time.Now().Add(30*time.Second))))
		if _, err := io.ReadAll(otherR); err != nil {
			t.Errorf("the child holds another job's pipe open: %v", err)
		}
		expectOutput(t, c, programSpec(dir, "echo", "ran"), "ran\n")
		c.Signal(&shepherd.Signal{Key: s.Key, Number: uint32(unix.SIGKILL)})
		if e := waitExit(t, c, 2); e.Signal != uint32(unix.SIGKILL) {
			t.Errorf("exit record %+v", e)
		}
	})
}

// The exit of a launch thread would kill a program such as bwrap --die-with-parent.
func TestSpawn_KeepsTheParentThread(t *testing.T) {
	var pool *threadPool
	c, dir := serve(t, func(s *Server) { pool = s.threads })
	c.Launch(newSpec(dir, 1, "true"))
	waitExit(t, c, 1)
	var parent *thread
	for ; parent == nil; runtime.Gosched() {
		pool.mu.Lock()
		if len(pool.idle) > 0 {
			parent = pool.idle[0]
		}
		pool.mu.Unlock()
	}
	full := &threadPool{idle: make([]*thread, maxIdleThreads)}
	if _, stay := full.next(parent); !stay {
		t.Error("a thread that has started a process exits")
	}
	if _, stay := full.next(new(thread)); stay {
		t.Error("a spare thread stays")
	}
}

// A launch still works on an old kernel or where tracing is forbidden, simulated here with a seccomp filter.
func TestSpawn_FallsBack(t *testing.T) {
	t.Run("clone3", func(t *testing.T) { testFallsBack(t, unix.SYS_CLONE3, unix.ENOSYS) })
	t.Run("pidfd_getfd", func(t *testing.T) { testFallsBack(t, unix.SYS_PIDFD_GETFD, unix.EPERM) })
}

func testFallsBack(t *testing.T, call uint32, result unix.Errno) {
	var sp *spawner
	serve(t, func(s *Server) { sp = s.threads.spawner })
	runtime.LockOSThread() // never unlocked, so the filter dies with the thread
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // load the system call number
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_PTRACE, Jt: 1},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(result)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program))); errno != 0 {
		t.Skipf("needs seccomp: %v", errno)
	}
	r, w, err := os.Pipe()
	must(t, err)
	defer r.Close()
	var h handle
	_, err = sp.spawn(&command{spec: newSpec("/", 1, "echo ran"), files: []uintptr{r.Fd(), w.Fd(), w.Fd()}}, &h)
	must(t, errors.Join(err, w.Close()))
	defer h.discard()
	if out, err := io.ReadAll(r); string(out) != "ran\n" || !sp.fallback.Load() {
		t.Errorf("output = %q (%v), fallback = %v; want ran, true", out, err, sp.fallback.Load())
	}
}
