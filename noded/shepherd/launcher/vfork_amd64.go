package launcher

import (
	"os"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// cloneArgs mirrors struct clone_args of clone3(2).
type cloneArgs struct {
	flags      uintptr
	pidfd      uintptr
	_          uintptr // child_tid
	parentTID  uintptr
	exitSignal uintptr
	_          [5]uintptr // stack, stack_size, tls, set_tid, set_tid_size
	cgroup     uintptr
}

// childCall is a system call that the child makes before its exec. vfork_amd64.s refers to the
// type and its fields by name.
type childCall struct {
	number uintptr
	args   [3]uintptr
	errno  syscall.Errno // set by the child if the call fails
}

// vfork calls clone3 as a blocking system call and returns the child's PID or a negated errno. The
// child runs no Go code: it executes the array of calls, the last of which must be execve, and
// exits if one fails.
func vfork(args *cloneArgs, calls *childCall) int64

// childCalls is a list of system calls together with the pinned memory that their arguments point
// to.
type childCalls struct {
	list   []childCall
	pinned runtime.Pinner
}

func (c *childCalls) add(number, a, b, d uintptr) {
	c.list = append(c.list, childCall{number: number, args: [3]uintptr{a, b, d}})
}

// pin returns the address of *p and keeps it valid until c is unpinned.
func pin[T any](c *childCalls, p *T) uintptr {
	c.pinned.Pin(p)
	return uintptr(unsafe.Pointer(p))
}

// addFileSetup adds the calls that give the child a descriptor table containing only files,
// numbered from 0.
func (c *childCalls) addFileSetup(files []uintptr) {
	parent := uintptr(len(files))
	c.add(unix.SYS_CLOSE_RANGE, 0, 1<<32-1, unix.CLOSE_RANGE_UNSHARE)
	c.add(unix.SYS_PIDFD_OPEN, uintptr(os.Getpid()), 0, 0) // each new descriptor gets the lowest free number
	c.add(unix.SYS_DUP3, 0, parent, unix.O_CLOEXEC)
	c.add(unix.SYS_CLOSE, 0, 0, 0)
	for i, fd := range files {
		c.add(unix.SYS_PIDFD_GETFD, parent, fd, 0)
		c.add(unix.SYS_FCNTL, uintptr(i), unix.F_SETFD, 0)
	}
}

// addJobSetup adds the calls that give the child its own session and credentials and make it stop
// after exec.
func (c *childCalls) addJobSetup(cmd *command, nofile *unix.Rlimit) {
	c.add(unix.SYS_SETSID, 0, 0, 0)
	if u := cmd.user; u != nil {
		c.add(unix.SYS_SETGROUPS, uintptr(len(u.Groups)), pin(c, unsafe.SliceData(u.Groups)), 0)
		c.add(unix.SYS_SETGID, uintptr(u.Gid), 0, 0)
		c.add(unix.SYS_SETUID, uintptr(u.Uid), 0, 0)
	}
	if cmd.terminal {
		c.add(unix.SYS_IOCTL, 0, unix.TIOCSCTTY, 1)
	}
	c.add(unix.SYS_SETRLIMIT, unix.RLIMIT_NOFILE, pin(c, nofile), 0)
	c.add(unix.SYS_PTRACE, unix.PTRACE_TRACEME, 0, 0)
}

// addExec adds the final execve call. It returns EINVAL if a string contains a NUL byte.
func (c *childCalls) addExec(cmd *command) error {
	argv, err := syscall.SlicePtrFromStrings(append([]string{cmd.path}, cmd.args...))
	if err != nil {
		return err
	}
	env := append(cmd.env, nil)
	c.add(unix.SYS_EXECVE, pin(c, argv[0]), pin(c, &argv[1]), pin(c, &env[0]))
	return nil
}

// forkIsolated spawns a child without the drawbacks of forkExec (see spawn.go). It returns an
// unsupportedError if the caller should fall back to forkExec.
func (s *spawner) forkIsolated(cmd *command, h *handle) (inheritedKB uint64, err error) {
	c := &childCalls{list: make([]childCall, 0, 24)}
	defer c.pinned.Unpin()
	usage := new(unix.Rusage)
	limit := s.childNofileLimit()
	c.addFileSetup(cmd.files)
	numFileCalls := len(c.list) // the calls so far need a recent kernel or special permission
	c.addJobSetup(cmd, &limit)
	c.add(unix.SYS_GETRUSAGE, unix.RUSAGE_SELF, pin(c, usage), 0)
	if err := c.addExec(cmd); err != nil {
		return 0, err
	}
	// CLONE_VFORK also keeps the OOM killer away from a child that shares our memory, which would
	// kill the shepherd too.
	args := &cloneArgs{
		flags: unix.CLONE_VM | unix.CLONE_VFORK | unix.CLONE_FILES | unix.CLONE_CLEAR_SIGHAND | unix.CLONE_PIDFD | unix.CLONE_PARENT_SETTID,
		pidfd: pin(c, &h.pidfd), parentTID: pin(c, &h.pid), exitSignal: uintptr(unix.SIGCHLD),
	}
	if cmd.cgroup >= 0 {
		args.flags |= unix.CLONE_INTO_CGROUP
		args.cgroup = uintptr(cmd.cgroup)
	}
	if r := vfork(args, &c.list[0]); r < 0 {
		return 0, wrapIfUnsupported(syscall.Errno(-r))
	}
	for i, call := range c.list {
		if call.errno == 0 {
			continue
		}
		h.discard()
		if i < numFileCalls {
			return 0, wrapIfUnsupported(call.errno)
		}
		return 0, call.errno
	}
	return uint64(usage.Maxrss), nil
}

// wrapIfUnsupported wraps errors that indicate an old kernel, a seccomp filter or a security
// module in an unsupportedError.
func wrapIfUnsupported(errno syscall.Errno) error {
	switch errno {
	case unix.ENOSYS, unix.EINVAL, unix.E2BIG, unix.EPERM, unix.EACCES:
		return unsupportedError{errno}
	}
	return errno
}

// childNofileLimit returns the RLIMIT_NOFILE for a child. It rereads the hard limit, which
// prlimit(1) may have changed.
func (s *spawner) childNofileLimit() (limit unix.Rlimit) {
	unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) // cannot fail
	limit.Cur = min(s.nofileLimit, limit.Max)
	return limit
}
