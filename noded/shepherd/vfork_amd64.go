package shepherd

import (
	"os"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// cloneArgs is struct clone_args of clone3(2).
type cloneArgs struct {
	flags, pidfd, childTID, parentTID, exitSignal, stack, stackSize, tls, setTID, setTIDSize, cgroup uintptr
}

// childCall is a system call that a child makes before its exec.
type childCall struct {
	number uintptr
	args   [3]uintptr
	errno  syscall.Errno // set by the child
}

// vfork calls clone3 as a blocking system call, and returns the child's pid or a negated errno. The
// child runs no Go code: it makes the calls, the last of which must be execve, and exits if one fails.
func vfork(args *cloneArgs, calls *childCall) int64

// childCalls is a list of calls with the memory that they point to.
type childCalls struct {
	list   []childCall
	pinned runtime.Pinner
}

func (c *childCalls) add(number, a, b, d uintptr) {
	c.list = append(c.list, childCall{number: number, args: [3]uintptr{a, b, d}})
}

// address keeps *p in its place until c is unpinned.
func address[T any](c *childCalls, p *T) uintptr {
	c.pinned.Pin(p)
	return uintptr(unsafe.Pointer(p))
}

// takeFiles gives the child a descriptor table with nothing but files, numbered from 0.
func (c *childCalls) takeFiles(files []uintptr) {
	parent := uintptr(len(files))
	c.add(unix.SYS_CLOSE_RANGE, 0, 1<<32-1, unix.CLOSE_RANGE_UNSHARE)
	c.add(unix.SYS_PIDFD_OPEN, uintptr(os.Getpid()), 0, 0) // each new descriptor is the lowest free one
	c.add(unix.SYS_DUP3, 0, parent, unix.O_CLOEXEC)
	c.add(unix.SYS_CLOSE, 0, 0, 0)
	for i, fd := range files {
		c.add(unix.SYS_PIDFD_GETFD, parent, fd, 0)
		c.add(unix.SYS_FCNTL, uintptr(i), unix.F_SETFD, 0)
	}
}

// becomeJob gives the child its session and user, and has it stop after its exec.
func (c *childCalls) becomeJob(cmd *command, openFiles *unix.Rlimit) {
	c.add(unix.SYS_SETSID, 0, 0, 0)
	if u := cmd.user; u != nil {
		c.add(unix.SYS_SETGROUPS, uintptr(len(u.Groups)), address(c, unsafe.SliceData(u.Groups)), 0)
		c.add(unix.SYS_SETGID, uintptr(u.Gid), 0, 0)
		c.add(unix.SYS_SETUID, uintptr(u.Uid), 0, 0)
	}
	if cmd.terminal {
		c.add(unix.SYS_IOCTL, 0, unix.TIOCSCTTY, 1)
	}
	c.add(unix.SYS_SETRLIMIT, unix.RLIMIT_NOFILE, address(c, openFiles), 0)
	c.add(unix.SYS_PTRACE, unix.PTRACE_TRACEME, 0, 0)
}

// exec ends the list. The error is EINVAL for a text with a NUL.
func (c *childCalls) exec(cmd *command) error {
	words, err := syscall.SlicePtrFromStrings(append([]string{cmd.path}, cmd.args...))
	if err != nil {
		return err
	}
	env, err := syscall.SlicePtrFromStrings(cmd.env)
	if err != nil {
		return err
	}
	c.add(unix.SYS_EXECVE, address(c, words[0]), address(c, &words[1]), address(c, &env[0]))
	return nil
}

// forkIsolated is spawn without the faults of forkExec. Its error is an unsupported if that has to do.
func (s *spawner) forkIsolated(cmd *command, h *handle) (inheritedKB uint64, err error) {
	c := &childCalls{list: make([]childCall, 0, 24)}
	defer c.pinned.Unpin()
	usage := new(unix.Rusage)
	limit := s.openFileLimit()
	c.takeFiles(cmd.files)
	recent := len(c.list) // so many calls need a recent kernel, or a right
	c.becomeJob(cmd, &limit)
	c.add(unix.SYS_GETRUSAGE, unix.RUSAGE_SELF, address(c, usage), 0)
	if err := c.exec(cmd); err != nil {
		return 0, err
	}
	// CLONE_VFORK also keeps the OOM killer off a child that has our memory, with which we would die.
	args := &cloneArgs{
		flags: unix.CLONE_VM | unix.CLONE_VFORK | unix.CLONE_FILES | unix.CLONE_CLEAR_SIGHAND | unix.CLONE_PIDFD | unix.CLONE_PARENT_SETTID,
		pidfd: address(c, &h.pidfd), parentTID: address(c, &h.pid), exitSignal: uintptr(unix.SIGCHLD),
	}
	if cmd.cgroup >= 0 {
		args.flags = args.flags | unix.CLONE_INTO_CGROUP
		args.cgroup = uintptr(cmd.cgroup)
	}
	if r := vfork(args, &c.list[0]); r < 0 {
		return 0, orUnsupported(syscall.Errno(-r))
	}
	for i, call := range c.list {
		if call.errno == 0 {
			continue
		}
		h.discard()
		if i < recent {
			return 0, orUnsupported(call.errno)
		}
		return 0, call.errno
	}
	return uint64(usage.Maxrss), nil
}

// orUnsupported marks the errors of an old kernel, a seccomp filter or a security module.
func orUnsupported(no syscall.Errno) error {
	switch no {
	case unix.ENOSYS, unix.EINVAL, unix.E2BIG, unix.EPERM, unix.EACCES:
		return unsupported{no}
	}
	return no
}

// openFileLimit is the limit of open files for a child; the hard one may have been changed by prlimit(1).
func (s *spawner) openFileLimit() (limit unix.Rlimit) {
	unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) // it can't fail
	limit.Cur = min(s.openFiles, limit.Max)
	return limit
}
