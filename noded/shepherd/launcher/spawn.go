package launcher

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"muster/internal/rlimit"
	"muster/internal/strerror"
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
// The shepherd therefore has its own fork. Where the kernel cannot give the child an empty
// descriptor table, it falls back to one that has only the second drawback.

// command describes a child to spawn. The child leads a new session.
type command struct {
	spec        *shepherd.Spec
	files       []uintptr         // become descriptors 0, 1, ...
	switchUser  bool              // false keeps the shepherd's credentials
	plainScript bool              // see isPlainScript
	warn        func(text string) // writes to the standard error of the child
}

// callError is the failure of the fork, or of one of the child's system calls.
type callError struct {
	purpose
	errno syscall.Errno
}

func (e *callError) Error() string { return e.text + ": " + e.errno.Error() }
func (e *callError) Unwrap() error { return e.errno }

// isUnsupported reports whether an old kernel, a seccomp filter or a security module prevents an
// isolated launch.
func isUnsupported(err error) bool {
	e, ok := errors.AsType[*callError](err)
	return ok && e.kind == callIsolation && slices.Contains([]syscall.Errno{unix.ENOSYS, unix.EINVAL, unix.E2BIG, unix.EPERM, unix.EACCES}, e.errno)
}

// spawner creates child processes.
type spawner struct {
	log         *slog.Logger
	nofileLimit uint64      // soft RLIMIT_NOFILE before the Go runtime raised it
	fallback    atomic.Bool // isolated launches are unsupported, but others work
}

func newSpawner(log *slog.Logger) (*spawner, error) {
	limit, err := rlimit.Soft(unix.RLIMIT_NOFILE)
	if err != nil {
		return nil, fmt.Errorf("read the limit on open files: %w", err)
	}
	if err := occupyLowDescriptors(); err != nil {
		return nil, fmt.Errorf("reserve descriptors: %w", err)
	}
	return &spawner{log: log, nofileLimit: limit}, nil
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

// spawn starts a child, records it in h, and returns once it has called exec or been killed.
// inheritedKB is the peak RSS that the kernel attributes to the child for having shared this
// process's memory.
func (s *spawner) spawn(cmd *command, h *handle) (inheritedKB uint64, err error) {
	if s.fallback.Load() {
		return s.fork(cmd, h, false)
	}
	inheritedKB, cause := s.fork(cmd, h, true)
	if !isUnsupported(cause) {
		return inheritedKB, cause
	}
	inheritedKB, err = s.fork(cmd, h, false)
	if err == nil && !s.fallback.Swap(true) {
		s.log.Warn("launching without isolation, so a stalled file server can block other launches; "+
			"isolated launches need Linux 5.9 and permission to call clone3 and pidfd_getfd (see kernel.yama.ptrace_scope)", "err", cause)
	}
	return inheritedKB, err
}

// fork implements spawn, with or without isolation. A child cannot format a message, so if an
// optional call fails, fork reports that and starts another child without the call.
func (s *spawner) fork(cmd *command, h *handle, isolated bool) (inheritedKB uint64, err error) {
	p := &childPlan{isolated: isolated, cgroup: -1, calls: make([]childCall, 0, 64)}
	defer p.release()
	if err := p.build(cmd, s.nofileLimit); err != nil {
		return 0, err
	}
	for {
		if errno := p.clone(h); errno != 0 {
			return 0, &callError{purpose{callIsolation, "fork"}, errno}
		}
		i := slices.IndexFunc(p.calls, func(c childCall) bool { return c.errno != 0 })
		if i < 0 {
			return uint64(p.usage.Maxrss), nil
		}
		h.discard()
		failed := p.calls[i]
		if failed.kind != callOptional {
			return 0, &callError{failed.purpose, failed.errno}
		}
		cmd.warn(fmt.Sprintf("slurmstepd: error: %s: %s\n", failed.text, strerror.Text(failed.errno)))
		p.calls = slices.Delete(p.calls, i, i+1)
	}
}

// handle refers to a child that is being launched. It is filled in during the fork, so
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

// envp returns the environment of the process as C strings, without shepherd.PIDVariable. They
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
	return list
}

func envName(entry []byte) []byte {
	name, _, _ := bytes.Cut(entry, []byte("="))
	return name
}
