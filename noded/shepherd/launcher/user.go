package launcher

import (
	"errors"
	"fmt"
	"math"
	"os"
	"unsafe"

	"muster/internal/keyring"
	"muster/noded/shepherd"

	"golang.org/x/sys/unix"
)

// impersonate gives the calling thread the user's file identity: groups, effective IDs and
// umask. It also clears all effective capabilities; with CAP_SYS_PTRACE, for example, the thread
// could inspect other users' processes.
//
// File system IDs alone are not enough, because FUSE, cgroup v1 and /proc/sys look at the effective
// UID. The real and saved IDs and the permitted capabilities stay root's, so that the user cannot
// signal, trace or renice the thread.
func (t *thread) impersonate(s *shepherd.Spec) error {
	unix.Umask(int(s.Umask) & 0o777)
	if !t.root {
		if int(s.UID) != os.Geteuid() {
			return fmt.Errorf("the node daemon runs unprivileged as uid %d and cannot start a job for uid %d", os.Geteuid(), s.UID)
		}
		return nil
	}
	if err := keyring.NewSession(); err != nil { // network file systems look for credentials there
		return err
	}
	if err := setGroups(s.Groups); err != nil {
		return fmt.Errorf("set the groups of uid %d: %w", s.UID, err)
	}
	if err := setEffectiveID(unix.SYS_SETRESGID, s.GID); err != nil {
		return fmt.Errorf("set the effective gid to %d: %w", s.GID, err)
	}
	if err := setEffectiveID(unix.SYS_SETRESUID, s.UID); err != nil {
		return fmt.Errorf("set the effective uid to %d: %w", s.UID, err)
	}
	return setCapabilities(s.UID == 0)
}

// regainRoot restores the thread's root IDs and its capabilities.
func (t *thread) regainRoot() {
	if !t.root {
		return
	}
	if err := setCapabilities(true); err != nil {
		panic(err) // cannot happen: they are in the permitted set
	}
	if err := errors.Join(setEffectiveID(unix.SYS_SETRESUID, 0), setEffectiveID(unix.SYS_SETRESGID, 0)); err != nil {
		panic(fmt.Sprintf("become root again: %v", err)) // cannot happen: the real UID is 0
	}
}

// enterNamespace moves a thread that is impersonating the user into the job's mount namespace.
func (t *thread) enterNamespace(s *shepherd.Spec, e *entrance) error {
	t.regainRoot()
	if err := e.enter(); err != nil {
		return err
	}
	return t.impersonate(s)
}

// setCapabilities makes either all or none of the calling thread's permitted capabilities
// effective.
func setCapabilities(effective bool) error {
	if effective {
		return limitCapabilities(math.MaxUint64)
	}
	return limitCapabilities(0)
}

// limitCapabilities makes those of the calling thread's permitted capabilities effective that have a bit in mask.
func limitCapabilities(mask uint64) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return os.NewSyscallError("capget", err)
	}
	for i := range sets {
		sets[i].Effective = sets[i].Permitted & uint32(mask>>(32*i))
	}
	return os.NewSyscallError("capset", unix.Capset(&header, &sets[0]))
}

// resetIdentity undoes impersonate and leaves the job's working directory.
func (t *thread) resetIdentity() {
	t.regainRoot()
	if t.root {
		if err := setGroups(nil); err != nil {
			panic(fmt.Sprintf("drop a user's groups: %v", err)) // cannot happen as root
		}
	}
	unix.Umask(0o022)
	if err := unix.Chdir("/"); err != nil {
		panic(fmt.Sprintf("leave a job's directory: %v", err))
	}
}

// setEffectiveID sets an effective ID, and with it the file system ID, of the calling thread only.
// call is SYS_SETRESUID or SYS_SETRESGID.
func setEffectiveID(call uintptr, id uint32) error {
	const unchanged = math.MaxUint32
	if id == unchanged {
		return unix.EINVAL
	}
	if _, _, errno := unix.RawSyscall(call, unchanged, uintptr(id), unchanged); errno != 0 {
		return errno
	}
	return nil
}

// setGroups sets the supplementary groups of the calling thread only. syscall.Setgroups would
// change all threads.
func setGroups(groups []uint32) error {
	var p unsafe.Pointer
	if len(groups) > 0 {
		p = unsafe.Pointer(&groups[0])
	}
	if _, _, errno := unix.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(groups)), uintptr(p), 0); errno != 0 {
		return errno
	}
	return nil
}
