package shepherd

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// With syscall.ForkExec one job's stalled file server holds up other jobs in three ways:
//
//   - Until the exec is through, the Go runtime takes the thread for running. It keeps its
//     processor, and the next garbage collection stops the whole process to wait for it.
//   - The child gets copies of the files that other launches have open, and closes them at its exec.
//     On NFS and FUSE close(2) waits for the server.
//   - While its exec hangs it holds the pipes of other jobs, whose readers see no end.
//
// So the shepherd has a fork of its own (forkIsolated), and uses ForkExec only where that can't work.

// command is what a child is started with. It leads a new session, and is traced by the calling thread.
type command struct {
	path      string
	args, env []string
	files     []uintptr           // become its descriptors 0, 1, …
	user      *syscall.Credential // nil: ours
	cgroup    int                 // open directory of the v2 group that it is born in; -1: ours
	terminal  bool                // its standard input becomes its controlling terminal
}

// unsupported is why forkIsolated does not work on this machine.
type unsupported struct{ error }

// spawner starts children.
type spawner struct {
	log       *slog.Logger
	openFiles uint64      // soft limit that this process had before the Go runtime raised it
	fallback  atomic.Bool // forkIsolated has failed where forkExec worked
}

func newSpawner(log *slog.Logger) (*spawner, error) {
	if err := hideInherited(); err != nil {
		return nil, fmt.Errorf("list open descriptors: %w", err)
	}
	limit, err := originalOpenFiles()
	if err != nil {
		return nil, fmt.Errorf("start a traced process, as for each job: %w", err)
	}
	if err := occupyLowDescriptors(); err != nil {
		return nil, fmt.Errorf("reserve descriptors: %w", err)
	}
	return &spawner{log: log, openFiles: limit}, nil
}

// hideInherited keeps descriptors that whoever started the daemon left open from the children of forkExec.
func hideInherited() error {
	list, err := os.ReadDir("/proc/self/fd")
	for _, e := range list {
		if fd, _ := strconv.Atoi(e.Name()); fd > unix.Stderr {
			unix.CloseOnExec(fd)
		}
	}
	return err
}

// originalOpenFiles asks a child that never runs: the Go runtime tells the limit to nobody else.
func originalOpenFiles() (uint64, error) {
	runtime.LockOSThread() // the tracer is a thread
	defer runtime.UnlockOSThread()
	var h handle
	if err := forkExec(&command{path: "/proc/self/exe", args: []string{"muster-shepherd"}, cgroup: -1}, &h); err != nil {
		return 0, err
	}
	defer h.discard()
	var limit unix.Rlimit
	err := unix.Prlimit(int(h.pid.Load()), unix.RLIMIT_NOFILE, nil, &limit)
	return limit.Cur, err
}

// occupyLowDescriptors keeps the files of jobs out of the descriptors that the kernel copies and closes
// even for a child that asks for an empty table (NR_OPEN_DEFAULT, fs/file.c).
func occupyLowDescriptors() error {
	const alwaysCopied = 64
	for {
		fd, err := unix.Open("/", unix.O_PATH|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		if fd >= alwaysCopied {
			return unix.Close(fd)
		}
	}
}

// spawn starts a child as h, and returns after its exec or its death; the error is a syscall.Errno.
// inheritedKB is the peak memory that the kernel ascribes to it for having been part of this process,
// 0 if unknown.
func (s *spawner) spawn(cmd *command, h *handle) (inheritedKB uint64, err error) {
	if s.fallback.Load() {
		return 0, forkExec(cmd, h)
	}
	inheritedKB, err = s.forkIsolated(cmd, h)
	why, is := errors.AsType[unsupported](err)
	if !is {
		return inheritedKB, err
	}
	if err = forkExec(cmd, h); err == nil && !s.fallback.Swap(true) {
		s.log.Warn("a file server that stalls during a launch can hold up other launches: "+
			"preventing that takes x86-64, Linux 5.9 and the right to call clone3 and pidfd_getfd", "err", why)
	}
	return 0, err
}

// forkExec is spawn by the standard library.
func forkExec(cmd *command, h *handle) error {
	pidfd := -1
	sys := &syscall.SysProcAttr{Setsid: true, PidFD: &pidfd, Ptrace: true, Setctty: cmd.terminal,
		Credential: cmd.user, UseCgroupFD: cmd.cgroup >= 0, CgroupFD: cmd.cgroup}
	pid, err := syscall.ForkExec(cmd.path, cmd.args, &syscall.ProcAttr{Env: cmd.env, Files: cmd.files, Sys: sys})
	h.pidfd.Store(int32(pidfd))
	h.pid.Store(int32(pid))
	return err
}

// handle names a child that is being launched. The kernel fills it in at the fork, so others can
// kill a child for whose exec the launching thread still waits.
type handle struct {
	mu    sync.Mutex   // keeps pidfd open
	pid   atomic.Int32 // 0: there is no child, and pidfd means nothing
	pidfd atomic.Int32
}

// kill kills the child, if there is one.
func (h *handle) kill() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pid.Load() != 0 {
		unix.PidfdSendSignal(int(h.pidfd.Load()), unix.SIGKILL, nil, 0)
	}
}

// discard kills and reaps the child, unless that was done, and empties the handle.
func (h *handle) discard() {
	h.kill()
	var info unix.Siginfo
	for unix.Waitid(unix.P_PIDFD, int(h.pidfd.Load()), &info, unix.WEXITED, nil) == unix.EINTR {
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pid.Store(0)
	unix.Close(int(h.pidfd.Load()))
}
