package launcher

import (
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

// clone starts a child that carries out p, records it in h, and returns once it has called exec or
// died. The calling goroutine must be locked to its thread.
func (p *childPlan) clone(h *handle) syscall.Errno {
	// The runtime's signal handlers must not run in the child.
	var all, old unix.Sigset_t
	all.Val[0] = ^uint64(0)
	unix.PthreadSigmask(unix.SIG_SETMASK, &all, &old)
	defer unix.PthreadSigmask(unix.SIG_SETMASK, &old, nil)

	// CLONE_VFORK also keeps the OOM killer away from a child that shares our memory, which would
	// kill the shepherd too.
	const flags = unix.CLONE_VM | unix.CLONE_VFORK | unix.CLONE_PIDFD
	h.pidfd.Store(-1) // before Linux 5.2, CLONE_PIDFD is ignored
	p.pid = (*int32)(unsafe.Pointer(&h.pid))
	var result int64
	if p.isolated {
		args := &cloneArgs{
			flags: flags | unix.CLONE_FILES | unix.CLONE_PARENT_SETTID, // the child may be frozen before it can store its PID
			pidfd: pin(p, &h.pidfd), parentTID: pin(p, p.pid), exitSignal: uintptr(unix.SIGCHLD),
		}
		if p.cgroup >= 0 {
			args.flags |= unix.CLONE_INTO_CGROUP
			args.cgroup = uintptr(p.cgroup)
		}
		result = vfork(unix.SYS_CLONE3, pin(p, args), unsafe.Sizeof(*args), 0, p)
	} else {
		result = vfork(unix.SYS_CLONE, flags|uintptr(unix.SIGCHLD), 0, pin(p, &h.pidfd), p)
	}
	if result < 0 {
		return syscall.Errno(-result)
	}
	h.pid.Store(int32(result))
	return 0
}

// vfork makes the blocking system call trap, which is clone or clone3, and returns the child's PID
// or a negated errno. The child calls runChild on the unused part of the goroutine's stack.
func vfork(trap, a1, a2, a3 uintptr, p *childPlan) int64

// exitHandler returns the address of a signal handler for the child. It exits with 128 plus the signal's
// number, which is how shells report a fatal signal.
func exitHandler() uint64

// runChild makes the calls of p until execve succeeds or one fails. It shares the shepherd's memory
// but is unknown to the Go runtime, so it must not allocate, store a pointer, panic or grow the stack.
//
//go:nosplit
//go:norace
//lint:ignore U1000 vfork calls it
func runChild(p *childPlan) {
	p.storePID()
	for i := range p.calls {
		c := &p.calls[i]
		for n := range c.repeats + 1 {
			_, _, errno := syscall.RawSyscall6(c.number, c.args[0]+n, c.args[1], c.args[2], c.args[3], 0, 0)
			if errno != 0 && c.ignore != errno && c.ignore != anyErrno {
				c.errno = errno
				syscall.RawSyscall6(unix.SYS_EXIT, 127, 0, 0, 0, 0, 0)
			}
		}
	}
}

// storePID puts the child's PID into its handle, environment and banner. The rules of runChild apply.
//
//go:nosplit
//go:norace
func (p *childPlan) storePID() {
	pid, _, _ := syscall.RawSyscall6(unix.SYS_GETPID, 0, 0, 0, 0, 0, 0)
	*p.pid = int32(pid)
	digits := 0
	for rest := pid; rest > 0; rest /= 10 {
		digits++
	}
	p.pidText[digits] = 0
	for i := digits - 1; i >= 0; i-- {
		p.pidText[i] = '0' + byte(pid%10)
		pid /= 10
	}
	for i := 1; i < len(p.banner); i += 2 {
		p.banner[i].Len = uint64(digits)
	}
}
