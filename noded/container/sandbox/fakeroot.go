package sandbox

import (
	"fmt"
	"math"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"muster/noded/container"
)

// Offsets in struct seccomp_data; see seccomp(2).
const (
	seccompNumberOffset = 0
	seccompArchOffset   = 4
	seccompArgOffset    = 16 // the low half of the first argument
)

// identityCalls are the system calls, common to all architectures, that change the identity of a process
// or the owner of a file.
var identityCalls = []uint32{
	unix.SYS_FCHOWN, unix.SYS_FCHOWNAT, unix.SYS_SETGROUPS,
	unix.SYS_SETUID, unix.SYS_SETREUID, unix.SYS_SETRESUID,
	unix.SYS_SETGID, unix.SYS_SETREGID, unix.SYS_SETRESGID,
}

// needsFakeRoot reports whether the container has only one ID, with or without --container-remap-root.
func needsFakeRoot(spec *container.Spec) bool { return spec.User.UID != 0 }

// fakeRoot makes the identityCalls of the calling thread and its children succeed without effect, as
// enroot does. Only one ID exists in the container, so they would fail, and with them package managers,
// tar, and sshd when it assigns a terminal.
func fakeRoot() error {
	calls := slices.Concat(identityCalls, archIdentityCalls)
	load := func(offset uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
	}
	skip := func(value uint32, ifEqual, otherwise int) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: value, Jt: uint8(ifEqual), Jf: uint8(otherwise)}
	}
	allow := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW}
	succeed := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO} // with errno 0

	filter := []unix.SockFilter{load(seccompArchOffset), skip(auditArch, 1, 0), allow, load(seccompNumberOffset)}
	for _, number := range calls {
		filter = append(filter, skip(number, 0, 1), succeed)
	}
	// With the argument -1, these two only return the current ID.
	filter = append(filter, skip(unix.SYS_SETFSUID, 1, 0), skip(unix.SYS_SETFSGID, 0, 3),
		load(seccompArgOffset), skip(math.MaxUint32, 1, 0), succeed, allow)

	// Without SPEC_ALLOW, older kernels slow down filtered processes with speculation barriers.
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	install := func() unix.Errno {
		_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, uintptr(unsafe.Pointer(program)))
		return errno
	}
	errno := install()
	// A thread without capabilities must renounce setuid programs, which have no effect in the container anyway.
	if errno == unix.EACCES && unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == nil {
		errno = install()
	}
	if errno != 0 {
		return fmt.Errorf("install seccomp filter: %w", errno)
	}
	return nil
}
