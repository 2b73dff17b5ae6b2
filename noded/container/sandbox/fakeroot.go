package sandbox

import (
	"fmt"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"muster/noded/container"
)

// Offsets in struct seccomp_data; see seccomp(2).
const (
	seccompNumberOffset = 0
	seccompArchOffset   = 4
)

// identityCalls are the system calls, common to all architectures, that change the identity of a process
// or the owner of a file.
var identityCalls = []uint32{
	unix.SYS_FCHOWN, unix.SYS_FCHOWNAT, unix.SYS_SETGROUPS,
	unix.SYS_SETUID, unix.SYS_SETREUID, unix.SYS_SETRESUID, unix.SYS_SETFSUID,
	unix.SYS_SETGID, unix.SYS_SETREGID, unix.SYS_SETRESGID, unix.SYS_SETFSGID,
}

// needsFakeRoot reports whether the container's root user is really an ordinary user.
func needsFakeRoot(spec *container.Spec, s *settings) bool { return s.RemapRoot && spec.User.UID != 0 }

// fakeRoot makes the identityCalls of the calling thread and its children succeed without effect, as
// enroot does. Only one ID exists in the container, so they would fail, and with them package managers and
// tar.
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
	filter = append(filter, allow)

	// Without SPEC_ALLOW, older kernels slow down filtered processes with speculation barriers.
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, uintptr(unsafe.Pointer(program)))
	if errno != 0 {
		return fmt.Errorf("--container-remap-root: install seccomp filter: %w", errno)
	}
	return nil
}
