// Package process has the operations on Linux processes that daemons and supervisors need, and package os lacks.
package process

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"
)

// SetCloseOnExec marks every open file descriptor other than standard input, output and error as
// close-on-exec. A daemon started from a root shell inherits that shell's open files, which must not reach users' jobs.
func SetCloseOnExec() error {
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return fmt.Errorf("list open file descriptors: %w", err)
	}
	for _, f := range open {
		if fd, err := strconv.Atoi(f.Name()); err == nil && fd > 2 {
			unix.CloseOnExec(fd)
		}
	}
	return nil
}

// Raise sends sig to this process with its default action, bypassing the Go runtime's handler and without
// dumping core, so that a supervisor ends as its child did. It returns only if that action does not end the process.
func Raise(sig unix.Signal) {
	const sigsetBytes = 8
	var defaultAction [4]uint64 // struct sigaction with SIG_DFL
	runtime.LockOSThread()
	unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(&defaultAction)), 0, sigsetBytes, 0, 0)
	unix.Tgkill(os.Getpid(), unix.Gettid(), sig)
}

// HasCapability reports whether the calling thread may use a capability, such as unix.CAP_SYS_ADMIN. Root in a
// container lacks most of them.
func HasCapability(capability int) bool {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	return unix.Capget(&header, &sets[0]) == nil && sets[capability/32].Effective&(1<<(capability%32)) != 0
}
