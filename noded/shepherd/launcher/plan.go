package launcher

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"muster/internal/keyring"
	"muster/noded/shepherd"
)

// childPlan lists the system calls with which a child sets itself up and executes its program.
// Nothing changes the process afterwards: that would take ptrace, under which the kernel ignores
// set-user-ID bits and file capabilities.
type childPlan struct {
	isolated bool // the child never holds the descriptors of other launches
	cgroup   int  // open v2 cgroup directory that an isolated child is created in, or -1
	calls    []childCall
	pinned   runtime.Pinner // the memory that the calls point to

	// The child fills these in.
	pid     *int32
	pidText []byte       // the value of shepherd.PIDVariable, NUL-terminated
	banner  []unix.Iovec // every second part is pidText
	usage   unix.Rusage  // just before the exec
}

// childCall is one system call of a childPlan.
type childCall struct {
	purpose
	number  uintptr
	args    [4]uintptr
	repeats uintptr       // number of further calls, each with the first argument one higher
	ignore  syscall.Errno // an error after which the child continues, or anyErrno
	errno   syscall.Errno // set by the child if it exits because of this call
}

const anyErrno = ^syscall.Errno(0)

// purpose says what the failure of a call means.
type purpose struct {
	kind callKind
	text string // precedes the error in messages
}

type callKind uint8

const (
	callRequired  callKind = iota // the launch fails
	callIsolation                 // the kernel may lack or forbid it
	callOptional                  // as in Slurm, the process runs without it, after a message on its stderr
	callExec                      // the program cannot be executed
)

// add appends a call. The result is valid until the next one is added.
func (p *childPlan) add(why purpose, number uintptr, args ...uintptr) *childCall {
	c := childCall{purpose: why, number: number}
	copy(c.args[:], args)
	p.calls = append(p.calls, c)
	return &p.calls[len(p.calls)-1]
}

// addForRange appends a call for each first argument from first to last. Errors are ignored.
func (p *childPlan) addForRange(number, first, last uintptr, rest ...uintptr) {
	c := p.add(purpose{}, number, first)
	copy(c.args[1:], rest)
	c.repeats = last - first
	c.ignore = anyErrno
}

// pin returns the address of *v and keeps it valid until p is released.
func pin[T any](p *childPlan, v *T) uintptr {
	p.pinned.Pin(v)
	return uintptr(unsafe.Pointer(v))
}

func (p *childPlan) release() {
	p.pinned.Unpin()
	if p.cgroup >= 0 {
		unix.Close(p.cgroup)
	}
}

// The kernel's signals are numbered from 1 to lastSignal, and a set has a bit for each.
const (
	lastSignal  = 64
	sigsetBytes = lastSignal / 8
)

// sigaction mirrors the kernel's struct sigaction. The zero value is the default action.
type sigaction struct{ handler, flags, restorer, mask uint64 }

// Flags of a sigaction.
const (
	saRestorer = 0x04000000
	saOnStack  = 0x08000000
	saRestart  = 0x10000000
)

// build adds all calls for cmd. nofileLimit is the soft RLIMIT_NOFILE unless cmd has its own.
func (p *childPlan) build(cmd *command, nofileLimit uint64) error {
	s := cmd.spec
	pidEntry := []byte(shepherd.PIDVariable + "=2147483647\x00")
	p.pidText = pidEntry[len(shepherd.PIDVariable)+1:]

	if p.isolated {
		p.addIsolatedFiles(cmd.files)
	} else if err := p.addInheritedFiles(cmd.files); err != nil {
		return err
	}
	p.add(purpose{text: "create a session"}, unix.SYS_SETSID)
	if err := p.addCgroups(s, uintptr(len(cmd.files))); err != nil {
		return err
	}
	p.addBindings(s) // after the cgroups, because joining a cpuset changes them
	if cmd.switchUser {
		p.addCredentials(s)
	}
	if s.Terminal {
		p.add(purpose{text: "set the controlling terminal"}, unix.SYS_IOCTL, 0, unix.TIOCSCTTY, 1)
	}
	p.addBanner(s.Banner) // before RLIMIT_FSIZE applies
	p.addLimit(shepherd.Limit{Name: "NOFILE", Resource: unix.RLIMIT_NOFILE, Value: nofileLimit})
	for _, l := range s.Limits {
		p.addLimit(l)
	}
	p.addSignals()
	p.add(purpose{text: "read the resource usage"}, unix.SYS_GETRUSAGE, unix.RUSAGE_SELF, pin(p, &p.usage))

	env := append(envp(s), &pidEntry[0], nil)
	if !cmd.plainScript {
		return p.addExec(s.Path, argv(s), env, 0)
	}
	if err := p.addExec(s.Path, argv(s), env, unix.ENOEXEC); err != nil {
		return err
	}
	return p.addExec(shell, shellArgs(s.Path, argv(s)), env, 0)
}

// addIsolatedFiles gives the child an empty descriptor table, and fetches files into it.
func (p *childPlan) addIsolatedFiles(files []uintptr) {
	why := purpose{callIsolation, "fetch the standard streams"}
	parent := uintptr(len(files))
	p.add(why, unix.SYS_CLOSE_RANGE, 0, 1<<32-1, unix.CLOSE_RANGE_UNSHARE)
	p.add(why, unix.SYS_PIDFD_OPEN, uintptr(os.Getpid())) // each new descriptor gets the lowest free number
	p.add(why, unix.SYS_DUP3, 0, parent)
	p.add(why, unix.SYS_CLOSE, 0)
	for i, fd := range files {
		p.add(why, unix.SYS_PIDFD_GETFD, parent, fd)
		p.add(why, unix.SYS_FCNTL, uintptr(i), unix.F_SETFD, 0)
	}
	p.add(why, unix.SYS_CLOSE, parent)
}

// addInheritedFiles reduces the child's copy of the shepherd's descriptor table to files. It does not
// leave that to exec, before which the child can be frozen or blocked.
func (p *childPlan) addInheritedFiles(files []uintptr) error {
	status, err := readKernelFile("/proc/self/status", make([]byte, 1024))
	if err != nil {
		return err
	}
	var size uintptr
	_, field, _ := bytes.Cut(status, []byte("\nFDSize:"))
	if _, err := fmt.Sscan(string(field), &size); err != nil {
		return fmt.Errorf("read FDSize in /proc/self/status: %w", err)
	}
	for i, fd := range files { // none is overwritten; see occupyLowDescriptors
		p.add(purpose{text: "set the standard streams"}, unix.SYS_DUP3, fd, uintptr(i))
	}
	p.addForRange(unix.SYS_CLOSE, uintptr(len(files)), size-1)
	return nil
}

// addCgroups puts the child into its cgroups. freeFD is its lowest unused descriptor.
//
// A write to cgroup.procs blocks every fork and exit on the machine until all CPUs have passed a
// quiescent state, which takes 10 to 20 ms. Creating the child in its v2 cgroup avoids this, and on
// recent kernels so does a thread that moves only itself, through the file tasks.
func (p *childPlan) addCgroups(s *shepherd.Spec, freeFD uintptr) error {
	join := func(dir, file string) {
		why := purpose{text: "join cgroup " + dir}
		cwd := unix.AT_FDCWD
		p.add(why, unix.SYS_OPENAT, uintptr(cwd), pin(p, unsafe.StringData(dir+"/"+file+"\x00")), unix.O_WRONLY)
		p.add(why, unix.SYS_WRITE, freeFD, pin(p, unsafe.StringData("0")), 1)
		p.add(why, unix.SYS_CLOSE, freeFD)
	}
	switch {
	case s.CgroupV2 == "":
	case p.isolated:
		fd, err := unix.Open(s.CgroupV2, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("open cgroup %s: %w", s.CgroupV2, err)
		}
		p.cgroup = fd
	default:
		join(s.CgroupV2, "cgroup.procs")
	}
	for _, dir := range s.CgroupsV1 {
		join(dir, "tasks")
	}
	return nil
}

// addBindings sets the CPU affinity and the NUMA memory policy.
func (p *childPlan) addBindings(s *shepherd.Spec) {
	set := new(unix.CPUSet)
	for _, cpu := range s.CPUs {
		set.Set(int(cpu))
	}
	action := fmt.Sprintf("binding to CPUs %v", s.CPUs)
	if len(s.CPUs) == 0 { // the daemons may be confined to the reserved cores
		set.Fill()
		action = "resetting the CPU affinity"
	}
	p.add(purpose{callOptional, action}, unix.SYS_SCHED_SETAFFINITY, 0, unsafe.Sizeof(*set), pin(p, set))
	if nodes := s.Memory.Nodes; nodes != 0 {
		mode := uintptr(unix.MPOL_BIND)
		if s.Memory.Prefer {
			mode = unix.MPOL_PREFERRED
		}
		why := purpose{callOptional, fmt.Sprintf("binding to the memory of NUMA nodes 0x%X", nodes)}
		p.add(why, unix.SYS_SET_MEMPOLICY, mode, pin(p, &nodes), 65) // maxnode is the number of bits plus one
	}
}

// addCredentials switches to the user, with a session keyring of the process's own; see package keyring.
func (p *childPlan) addCredentials(s *shepherd.Spec) {
	user, session := unix.KEY_SPEC_USER_KEYRING, unix.KEY_SPEC_SESSION_KEYRING
	if keyring.IsAvailable() {
		p.add(purpose{text: "create a session keyring"}, unix.SYS_KEYCTL, unix.KEYCTL_JOIN_SESSION_KEYRING)
		p.add(purpose{text: "restrict the session keyring"}, unix.SYS_KEYCTL, unix.KEYCTL_SETPERM, uintptr(session), keyring.Permissions)
	}
	why := purpose{text: fmt.Sprintf("switch to uid %d", s.UID)}
	p.add(why, unix.SYS_SETGROUPS, uintptr(len(s.Groups)), pin(p, unsafe.SliceData(s.Groups)))
	p.add(why, unix.SYS_SETGID, uintptr(s.GID))
	p.add(why, unix.SYS_SETUID, uintptr(s.UID))
	p.add(purpose{}, unix.SYS_KEYCTL, unix.KEYCTL_LINK, uintptr(user), uintptr(session)).ignore = anyErrno // as keyring.LinkUser does
}

// coreSignals are the signals whose default action is a core dump (signal(7)).
var coreSignals = []unix.Signal{
	unix.SIGQUIT, unix.SIGILL, unix.SIGTRAP, unix.SIGABRT, unix.SIGBUS,
	unix.SIGFPE, unix.SIGSEGV, unix.SIGXCPU, unix.SIGXFSZ, unix.SIGSYS,
}

// addSignals gives the program the default signal actions and an empty mask. exec would keep the signals
// that are ignored or blocked, for example by nohup.
//
// Until the exec, which its user can delay at will, the child has the shepherd's memory. A core dump would
// reveal other users' environments, and before Linux 5.16 also kill the shepherd. PR_SET_DUMPABLE cannot
// prevent that, because every other launch resets the flag to fs.suid_dumpable. So the child catches
// coreSignals, and the exec restores their default action.
func (p *childPlan) addSignals() {
	p.addForRange(unix.SYS_RT_SIGACTION, 1, lastSignal, pin(p, new(sigaction)), 0, sigsetBytes)
	// The goroutine's stack may have no room for a signal frame. amd64 requires a restorer, even if it is never called.
	exit := pin(p, &sigaction{handler: exitHandler(), flags: saOnStack | saRestorer, mask: ^uint64(0)})
	for _, signal := range coreSignals {
		p.add(purpose{text: "prevent core dumps"}, unix.SYS_RT_SIGACTION, uintptr(signal), exit, 0, sigsetBytes)
	}
	p.add(purpose{text: "unblock signals"}, unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK, pin(p, new(uint64)), 0, sigsetBytes)
}

// addBanner writes text to stderr, with the child's PID in place of shepherd.PIDPlaceholder.
func (p *childPlan) addBanner(text string) {
	if text == "" {
		return
	}
	const maxParts = 512 // half of IOV_MAX
	for i, part := range strings.SplitN(text, shepherd.PIDPlaceholder, maxParts) {
		if i > 0 {
			p.banner = append(p.banner, unix.Iovec{Base: &p.pidText[0]})
		}
		p.banner = append(p.banner, unix.Iovec{Base: unsafe.StringData(part), Len: uint64(len(part))})
	}
	p.add(purpose{}, unix.SYS_WRITEV, 2, pin(p, &p.banner[0]), uintptr(len(p.banner))).ignore = anyErrno
}

// addLimit sets a soft resource limit. As in Slurm, the value is clamped to the hard limit.
func (p *childPlan) addLimit(l shepherd.Limit) {
	limit := new(unix.Rlimit)
	unix.Getrlimit(l.Resource, limit) // fails only for an unknown resource, and then so does the child's call
	limit.Cur = min(l.Value, limit.Max)
	value := "unlimited"
	if l.Value != unix.RLIM_INFINITY {
		value = strconv.FormatUint(l.Value, 10)
	}
	why := purpose{callOptional, "Can't propagate RLIMIT_" + l.Name + " of " + value + " from submit host"}
	p.add(why, unix.SYS_PRLIMIT64, 0, uintptr(l.Resource), pin(p, limit))
}

// addExec executes a program. It returns EINVAL if a string contains a NUL byte.
func (p *childPlan) addExec(path string, args []string, env []*byte, ignore syscall.Errno) error {
	list, err := syscall.SlicePtrFromStrings(append([]string{path}, args...))
	if err != nil {
		return err
	}
	p.add(purpose{callExec, "execve"}, unix.SYS_EXECVE, pin(p, list[0]), pin(p, &list[1]), pin(p, &env[0])).ignore = ignore
	return nil
}
