package launcher

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"muster/internal/process"
	"muster/noded/shepherd"
)

// With syscall.ForkExec, one job's stalled file server blocks other jobs in three ways:
//
//   - Until the exec completes, the Go runtime considers the thread running. It keeps its P, and
//     the next garbage collection stops the whole process to wait for it.
//   - The child inherits the files that other launches have open and closes them on exec. On NFS
//     and FUSE, close(2) waits for the server.
//   - While its exec hangs, the child holds other jobs' pipes open, so their readers never see
//     EOF.
//
// The shepherd therefore has its own fork (forkIsolated) and uses ForkExec only as a fallback.

// command describes a child to spawn. The child leads a new session and is traced by the calling
// thread.
type command struct {
	path     string
	args     []string
	env      []*byte             // NUL-terminated entries
	files    []uintptr           // become descriptors 0, 1, ...
	user     *syscall.Credential // nil keeps the shepherd's credentials
	cgroup   int                 // open v2 cgroup directory to start in, or -1; forkExec ignores it
	terminal bool                // make stdin the controlling terminal
}

// unsupportedError means that forkIsolated does not work on this machine.
type unsupportedError struct{ err error }

func (u unsupportedError) Error() string { return u.err.Error() }

// spawner creates child processes.
type spawner struct {
	log         *slog.Logger
	nofileLimit uint64      // soft RLIMIT_NOFILE before the Go runtime raised it
	fallback    atomic.Bool // forkIsolated is unsupported but forkExec works
}

func newSpawner(log *slog.Logger) (*spawner, error) {
	// Children of forkExec must not inherit descriptors left open by noded's parent process.
	if err := process.SetCloseOnExec(); err != nil {
		return nil, err
	}
	limit, err := originalNofileLimit()
	if err != nil {
		return nil, fmt.Errorf("start a traced test process: %w", err)
	}
	if err := occupyLowDescriptors(); err != nil {
		return nil, fmt.Errorf("reserve descriptors: %w", err)
	}
	return &spawner{log: log, nofileLimit: limit}, nil
}

// originalNofileLimit returns the soft RLIMIT_NOFILE that this process started with. The Go
// runtime reveals it only by restoring it in children, so it is read from a child that never runs.
func originalNofileLimit() (uint64, error) {
	runtime.LockOSThread() // ptrace is per thread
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

// occupyLowDescriptors fills the lowest descriptors so that no job file lands there. The kernel
// copies and closes those even for a child that asks for an empty table (NR_OPEN_DEFAULT in
// fs/file.c).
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

// spawn starts a child, records it in h, and returns once it has called exec or died. Errors are
// of type syscall.Errno. inheritedKB is the peak RSS that the kernel attributes to the child for
// having shared this process's memory, or 0 if unknown.
func (s *spawner) spawn(cmd *command, h *handle) (inheritedKB uint64, err error) {
	if s.fallback.Load() {
		return 0, forkExec(cmd, h)
	}
	inheritedKB, err = s.forkIsolated(cmd, h)
	cause, isUnsupported := errors.AsType[unsupportedError](err)
	if !isUnsupported {
		return inheritedKB, err
	}
	err = forkExec(cmd, h)
	if err == nil && !s.fallback.Swap(true) {
		s.log.Warn("falling back to the standard fork, so a stalled file server can block other launches; "+
			"isolated launches need x86-64, Linux 5.9 and permission to call clone3 and pidfd_getfd", "err", cause)
	}
	return 0, err
}

// forkExec spawns a child with syscall.ForkExec. The caller must move it into its v2 cgroup, because starting it
// there needs clone3.
func forkExec(cmd *command, h *handle) error {
	pidfd := -1
	sys := &syscall.SysProcAttr{Setsid: true, PidFD: &pidfd, Ptrace: true, Setctty: cmd.terminal, Credential: cmd.user}
	env := make([]string, len(cmd.env))
	for i, entry := range cmd.env {
		env[i] = unix.BytePtrToString(entry)
	}
	pid, err := syscall.ForkExec(cmd.path, cmd.args, &syscall.ProcAttr{Env: env, Files: cmd.files, Sys: sys})
	h.pidfd.Store(int32(pidfd))
	h.pid.Store(int32(pid))
	return err
}

// handle refers to a child that is being launched. The kernel fills it in during the fork, so
// other goroutines can kill the child while the launch thread still waits for its exec.
type handle struct {
	mu    sync.Mutex   // keeps pidfd open
	pid   atomic.Int32 // 0 means there is no child and pidfd is invalid
	pidfd atomic.Int32
}

// kill kills the child, if there is one.
func (h *handle) kill() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if pid := h.pid.Load(); pid != 0 && unix.PidfdSendSignal(int(h.pidfd.Load()), unix.SIGKILL, nil, 0) != nil && h.pidfd.Load() < 0 {
		unix.Kill(int(pid), unix.SIGKILL) // a kernel without pidfds; the child has not been reaped
	}
}

// discard kills and reaps the child, if that has not happened yet, and resets the handle.
func (h *handle) discard() {
	h.kill()
	var info unix.Siginfo
	err := unix.Waitid(unix.P_PIDFD, int(h.pidfd.Load()), &info, unix.WEXITED, nil)
	for err == unix.EINTR {
		err = unix.Waitid(unix.P_PIDFD, int(h.pidfd.Load()), &info, unix.WEXITED, nil)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if pid := h.pid.Swap(0); pid != 0 && (err == unix.EINVAL || err == unix.EBADF) { // before Linux 5.4
		go unix.Wait4(int(pid), nil, 0, nil)
	}
	unix.Close(int(h.pidfd.Load()))
}

// stepEnv returns the environment that the process shares with its step, or nil.
func stepEnv(s *shepherd.Spec) []byte {
	if s.Step == nil {
		return nil
	}
	return s.Step.Env
}

// argv returns the complete argument list of the process.
func argv(s *shepherd.Spec) []string {
	if !s.StepArgs {
		return s.Args
	}
	return slices.Concat(s.Args, s.Step.Args)
}

// envp returns the complete environment of the process as C strings, ending with pidEnvEntry. They
// point into the step's environment instead of copying it.
func envp(s *shepherd.Spec) []*byte {
	own := shepherd.TerminateEnv(s.Env)
	overridden := map[string]bool{shepherd.PIDVariable: true}
	if s.Step != nil {
		for _, name := range s.Unset {
			overridden[name] = true
		}
		for entry := range bytes.SplitSeq(own, []byte{0}) {
			overridden[string(envName(entry))] = true
		}
	}
	var list []*byte
	for entry := range bytes.SplitSeq(stepEnv(s), []byte{0}) {
		if len(entry) > 0 && !overridden[string(envName(entry))] {
			list = append(list, &entry[0])
		}
	}
	for entry := range bytes.SplitSeq(own, []byte{0}) {
		if len(entry) > 0 {
			list = append(list, &entry[0])
		}
	}
	pidEntry := []byte(pidEnvEntry + "\x00")
	return append(list, &pidEntry[0])
}

func envName(entry []byte) []byte {
	name, _, _ := bytes.Cut(entry, []byte("="))
	return name
}
