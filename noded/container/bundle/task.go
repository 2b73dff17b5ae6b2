package bundle

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"muster/internal/strerror"
	"muster/internal/wire"
	"muster/noded/container"
)

// Descriptors that the task and init inherit.
const (
	taskPMIFD  = 3
	initConnFD = 3
	initPMIFD  = 4
)

// task is the first message from Run to init. Signal numbers follow it, one byte each, and init replies with a
// result. It includes the process attributes that runc would not preserve.
type task struct {
	Args         []string `wire:"1"`
	Env          []string `wire:"2"`
	CPUs         []int    `wire:"3"`
	OpenFiles    uint64   `wire:"4"` // soft limit
	MaxOpenFiles uint64   `wire:"5"` // hard limit
	Umask        int      `wire:"6"`
	HasPMI       bool     `wire:"7"` // descriptor taskPMIFD is open
	Terminal     bool     `wire:"8"` // standard input is the controlling terminal
}

// result reports the end of a task.
type result struct {
	Status unix.WaitStatus `wire:"1"`
}

// newTask returns a task with the attributes of this process.
func newTask(args, env []string) (*task, error) {
	t := &task{Args: args, Env: env}
	var cpus unix.CPUSet
	if err := unix.SchedGetaffinity(0, &cpus); err != nil {
		return nil, os.NewSyscallError("sched_getaffinity", err)
	}
	for cpu := 0; len(t.CPUs) < cpus.Count(); cpu++ {
		if cpus.IsSet(cpu) {
			t.CPUs = append(t.CPUs, cpu)
		}
	}
	// Go raises the limit on open files at startup. Only Exec restores it, even if it then fails.
	syscall.Exec("", nil, nil)
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return nil, os.NewSyscallError("getrlimit", err)
	}
	t.OpenFiles, t.MaxOpenFiles = limit.Cur, limit.Max
	t.Umask = unix.Umask(0o022)
	flags, err := unix.FcntlInt(taskPMIFD, unix.F_GETFD, 0)
	t.HasPMI = err == nil && flags&unix.FD_CLOEXEC == 0
	session, err := unix.IoctlGetUint32(0, unix.TIOCGSID)
	t.Terminal = err == nil && int(session) == os.Getpid()
	return t, nil
}

// releaseTerminal detaches this session from its terminal, so that the task can acquire it.
func releaseTerminal() error {
	signal.Ignore(unix.SIGHUP) // the kernel sends it when the session's leader detaches
	return os.NewSyscallError("release terminal", unix.IoctlSetInt(0, unix.TIOCNOTTY, 0))
}

// runInit is the container's first process. It starts the task, delivers the signals that Run forwards,
// reaps orphans and reports the task's wait status.
func runInit() error {
	// Direct signals are dropped, because Run receives and forwards them too. Ignoring them would make
	// the task ignore them as well.
	signal.Notify(make(chan os.Signal, 1))
	unix.CloseOnExec(initConnFD)
	conn := os.NewFile(initConnFD, "host")
	var t task
	if err := wire.ReadFrame(conn, &t, container.MaxTaskBytes); err != nil {
		return fmt.Errorf("receive the task: %w", err)
	}
	pid, err := t.start()
	if err != nil {
		// Slurm's message and exit code for a program that cannot be executed.
		errno := unix.ENOENT
		errors.As(err, &errno)
		fmt.Fprintf(os.Stderr, "slurmstepd: error: execve(): %s: %s\n", t.Args[0], strerror.Text(errno))
		os.Exit(int(errno))
	}
	go func() {
		var sig uint8
		for binary.Read(conn, binary.BigEndian, &sig) == nil {
			unix.Kill(pid, unix.Signal(sig))
		}
		unix.Kill(-pid, unix.SIGKILL) // Run was killed
	}()
	status, err := waitFor(-1, pid)
	if err != nil {
		return err
	}
	conn.Write(wire.AppendFrame(nil, &result{status})) // fails only if Run was killed
	return nil
}

// start starts the task in a new session and returns its process ID.
func (t *task) start() (int, error) {
	runtime.LockOSThread() // the task inherits this thread's CPU affinity
	var cpus unix.CPUSet
	for _, cpu := range t.CPUs {
		cpus.Set(cpu)
	}
	if err := unix.SchedSetaffinity(0, &cpus); err != nil {
		return 0, err
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: t.OpenFiles, Max: t.MaxOpenFiles}); err != nil {
		return 0, err
	}
	unix.Umask(t.Umask)
	files := []uintptr{0, 1, 2}
	if t.HasPMI {
		unix.CloseOnExec(initPMIFD)
		defer unix.Close(initPMIFD)
		files = append(files, initPMIFD)
	}
	for _, entry := range t.Env {
		if path, ok := strings.CutPrefix(entry, "PATH="); ok {
			os.Setenv("PATH", path)
		}
	}
	program, err := exec.LookPath(t.Args[0])
	if err != nil && !errors.Is(err, exec.ErrDot) {
		return 0, err
	}
	return syscall.ForkExec(program, t.Args, &syscall.ProcAttr{
		Env:   t.Env,
		Files: files,
		Sys:   &syscall.SysProcAttr{Setsid: true, Setctty: t.Terminal},
	})
}

// waitFor reaps the children that selector matches, as in wait4(2), until pid exits.
func waitFor(selector, pid int) (unix.WaitStatus, error) {
	for {
		var status unix.WaitStatus
		exited, err := unix.Wait4(selector, &status, 0, nil)
		if exited == pid {
			return status, nil
		}
		if err != nil && !errors.Is(err, unix.EINTR) {
			return 0, os.NewSyscallError("wait4", err)
		}
	}
}
